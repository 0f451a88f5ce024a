//! Indexes the object names from a listing of an archive.

use crate::{History, HistoryId, Mark, ObjectName, Scope};
use quorate_types::{ClusterId, GroupId, PluginDigest, TenantName};
use std::collections::{BTreeMap, BTreeSet};

/// The objects of an archive, or of one scope in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The histories, including those that are [empty](History::is_empty).
    pub histories: BTreeMap<HistoryId, History>,
    /// The times of the catalog snapshots of each scope.
    pub catalogs: BTreeMap<(ClusterId, Scope), BTreeSet<u64>>,
    /// The records of backup services, with their retention periods in milliseconds (`None`: forever).
    pub runs: BTreeSet<(ClusterId, Scope, Option<u64>)>,
    /// The archived plugins.
    pub plugins: BTreeSet<(ClusterId, TenantName, PluginDigest)>,
    /// The prefixes that have a format object, whose header identifies their format and encryption key.
    pub formats: BTreeSet<(ClusterId, Scope)>,
    /// The creation times of the [groups that took over a name](Self::successors). These may be much earlier
    /// than their first bases.
    pub created_ms: BTreeMap<(ClusterId, GroupId), u64>,
    /// The ranges for which a backup service had no base yet, each with the time of the service's record.
    pub unarchived: Vec<(ClusterId, UnarchivedRange, u64)>,
}

/// A range of a sharded group for which a backup service has no base yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnarchivedRange {
    /// The ID of its sharded group.
    pub sharded: GroupId,
    /// The range's group ID.
    pub group: GroupId,
    /// The range's creation time.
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
            ObjectName::Run(cluster, scope, retention_ms) => {
                _ = self.runs.insert((cluster, scope, retention_ms));
            }
            ObjectName::Plugin(cluster, tenant, digest) => _ = self.plugins.insert((cluster, tenant, digest)),
            ObjectName::Part(id, part) => {
                self.histories.entry(id).or_insert_with_key(|id| History::new(id.clone())).add(part, bytes);
            }
        }
    }

    /// Adds the progress marks from one backup service record. The record may outlive a history, so marks of
    /// unknown or empty histories are ignored.
    pub fn add_run_marks(&mut self, marks: &[(HistoryId, Mark)]) {
        // Lag is measured within one record, because the record of a stopped service still lists ranges that
        // have since been removed.
        let mut newest = BTreeMap::new();
        for (id, mark) in marks {
            let time_ms = newest.entry(id.logical_group()).or_insert(mark.time_ms);
            *time_ms = mark.time_ms.max(*time_ms);
        }
        for (id, mark) in marks {
            if let Some(history) = self.histories.get_mut(id).filter(|history| !history.is_empty()) {
                history.marks.insert(*mark);
                let newest_ms = newest[&id.logical_group()];
                if mark.time_ms < newest_ms {
                    history.lag_intervals.insert((mark.time_ms, newest_ms));
                }
            }
        }
    }

    /// Returns the non-empty histories in `scope`, oldest first for each name. A name of the form
    /// `tenant/name~ID` selects only that group.
    pub fn histories_in(&self, scope: &Scope) -> impl Iterator<Item = &History> + use<'_> {
        let scope = scope.clone();
        let group = match &scope {
            Scope::Group(name) if name.range_id().is_none() => name.detached_id(),
            _ => None,
        };
        self.histories.values().filter(move |history| {
            scope.contains(&history.id.name)
                && group.is_none_or(|id| id == history.id.logical_group())
                && !history.is_empty()
        })
    }
}
