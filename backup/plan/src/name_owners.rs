//! Determines which group owned a name at a given time.
//!
//! A group's log does not show when the group lost its name, because a retained (deleted) group still holds
//! elections. A name is reused only by groups with higher IDs, so it belongs to the group with the highest ID
//! that existed at that time.

use crate::{History, Inventory, Scope, Selector, Target};
use quorate_types::{ClusterId, GroupId, GroupName};
use std::collections::BTreeMap;

impl Inventory {
    /// Returns one history for each group that took over its name from another archived group. Their
    /// manifests provide [`created_ms`](Self::created_ms).
    #[must_use]
    pub fn successors(&self) -> Vec<&History> {
        let mut names = BTreeMap::<_, BTreeMap<_, &History>>::new();
        for history in self.histories.values().filter(|history| !history.bases.is_empty()) {
            let id = &history.id;
            let first = names
                .entry((id.cluster, id.name.logical()))
                .or_default()
                .entry(id.logical_group())
                .or_insert(history);
            if id.group < first.id.group {
                *first = history;
            }
        }
        names.into_values().flat_map(|groups| groups.into_values().skip(1)).collect()
    }

    /// Returns the last group with this name that has a base from `time_ms` or earlier.
    #[must_use]
    pub fn last_archived_owner(&self, cluster: ClusterId, name: &GroupName, time_ms: u64) -> Option<GroupId> {
        self.histories_in(&Scope::Group(name.clone()))
            .filter(|history| history.id.cluster == cluster)
            .filter(|history| history.bases.iter().any(|base| base.time_ms <= time_ms))
            .map(|history| history.id.logical_group())
            .max()
    }

    /// Returns the histories with the selected name, excluding groups that had lost the name by the selected
    /// time.
    pub(crate) fn histories_named(&self, cluster: Option<ClusterId>, selector: &Selector) -> Vec<&History> {
        let mut histories: Vec<_> = self
            .histories_in(&Scope::Group(selector.name.clone()))
            .filter(|history| cluster.is_none_or(|cluster| cluster == history.id.cluster))
            .collect();
        // Selecting by index skips this filter, so that a group that a restore has replaced can still be
        // selected.
        if !matches!(selector.target, Target::Index(_)) {
            let (time_ms, mut owners) = (selector.target.time_ms().unwrap_or(u64::MAX), BTreeMap::new());
            for History { id, .. } in
                histories.iter().filter(|history| self.exists_since_ms(history) <= time_ms)
            {
                let owner = owners.entry(id.cluster).or_insert(id.logical_group());
                *owner = id.logical_group().max(*owner);
            }
            histories.retain(|History { id, .. }| {
                owners.get(&id.cluster).is_none_or(|owner| id.logical_group() >= *owner)
            });
        }
        histories
    }

    fn exists_since_ms(&self, history: &History) -> u64 {
        let created_ms = self.created_ms.get(&(history.id.cluster, history.id.logical_group())).copied();
        let first_ms = history.bases.iter().map(|base| base.time_ms).chain(created_ms).min();
        // Marks are used only if all bases are lost, because the mark of a local backup may predate the
        // group's creation.
        first_ms.or_else(|| history.marks.iter().map(|mark| mark.time_ms).min()).unwrap_or(u64::MAX)
    }
}
