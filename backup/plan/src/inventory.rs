//! A listing of an archive.

use crate::{History, HistoryId, Mark, ObjectName, Scope};
use quorate_types::{ClusterId, GroupId, PluginDigest, TenantName};
use std::collections::{BTreeMap, BTreeSet};

/// The objects of an archive, or of one scope in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The histories, including those that are [empty](History::is_empty).
    pub histories: BTreeMap<HistoryId, History>,
    /// The times of the catalog snapshots.
    pub catalogs: BTreeMap<(ClusterId, Scope), BTreeSet<u64>>,
    /// The backup services, with their retention periods in milliseconds (`None`: forever).
    pub runs: BTreeSet<(ClusterId, Scope, Option<u64>)>,
    /// The plugins.
    pub plugins: BTreeSet<(ClusterId, TenantName, PluginDigest)>,
    /// The prefixes that have a format object.
    pub formats: BTreeSet<(ClusterId, Scope)>,
    /// The creation times of the [successors](Self::successors), which may long precede their first bases.
    pub created_ms: BTreeMap<(ClusterId, GroupId), u64>,
    /// The ranges that a backup service knew but had no base of, each with the time of the service's record.
    pub unarchived: Vec<(ClusterId, UnarchivedRange, u64)>,
}

/// A range of which a backup service has no base.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnarchivedRange {
    /// The ID of its sharded group.
    pub sharded: GroupId,
    /// The range's ID.
    pub group: GroupId,
    /// The time of its creation.
    pub created_ms: u64,
}

impl Inventory {
    /// Records a listed object of `bytes` bytes.
    pub fn add(&mut self, name: ObjectName, bytes: u64) {
        match name {
            ObjectName::Format(cluster, scope) => _ = self.formats.insert((cluster, scope)),
            ObjectName::Catalog(cluster, scope, time) => {
                _ = self.catalogs.entry((cluster, scope)).or_default().insert(time);
            }
            ObjectName::Run(cluster, scope, keep) => _ = self.runs.insert((cluster, scope, keep)),
            ObjectName::Plugin(cluster, tenant, digest) => _ = self.plugins.insert((cluster, tenant, digest)),
            ObjectName::Part(id, part) => {
                self.histories.entry(id).or_insert_with_key(|id| History::new(id.clone())).add(part, bytes);
            }
        }
    }

    /// Records the marks of one run record. The record may outlive a history, so a mark without one is ignored.
    pub fn add_run_marks(&mut self, marks: &[(HistoryId, Mark)]) {
        // Lag is judged within one record, because a stopped service still lists ranges that have since been removed.
        let mut newest = BTreeMap::new();
        for (id, mark) in marks {
            let time_ms = newest.entry(id.whole()).or_insert(mark.time_ms);
            *time_ms = mark.time_ms.max(*time_ms);
        }
        for (id, mark) in marks {
            if let Some(history) = self.histories.get_mut(id).filter(|history| !history.is_empty()) {
                history.marks.insert(*mark);
                let newest_ms = newest[&id.whole()];
                if mark.time_ms < newest_ms {
                    history.lags.insert((mark.time_ms, newest_ms));
                }
            }
        }
    }

    /// The non-empty histories in `scope`, oldest first for each name. A group name with an ID selects only that group.
    pub fn histories_in(&self, scope: &Scope) -> impl Iterator<Item = &History> + use<'_> {
        let scope = scope.clone();
        let group = match &scope {
            Scope::Group(name) if name.range_id().is_none() => name.detached_id(),
            _ => None,
        };
        self.histories.values().filter(move |history| {
            scope.contains(&history.id.name)
                && group.is_none_or(|id| id == history.id.whole())
                && !history.is_empty()
        })
    }
}
