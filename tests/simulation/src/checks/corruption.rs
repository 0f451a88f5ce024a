//! Tracks deliberately corrupted replicas. Their results are exempt from checks, and no other replica may be
//! reported as diverged.

use super::Checks;
use quorate_replica::ports::AppliedPoint;
use quorate_types::{GroupId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// The replicas that are corrupted now, and the groups that have ever had a corrupted replica.
#[derive(Debug, Default)]
pub(super) struct Corruption {
    /// The corrupted replicas, each with its group's commit index at the time of the corruption.
    current: BTreeMap<(GroupId, ReplicaId), u64>,
    affected_groups: BTreeSet<GroupId>,
    /// Groups whose leader has reported that the replicas diverge, and that no majority agrees.
    undecided: BTreeSet<GroupId>,
}

impl Checks {
    pub(crate) fn record_corruption(&mut self, group: GroupId, replica: ReplicaId) {
        let commit_index = self.commit_index(group);
        self.corruption.current.insert((group, replica), commit_index);
        self.corruption.undecided.remove(&group);
        self.corruption.affected_groups.insert(group);
    }

    /// Records that the group's leader has reported a divergence in which no majority agrees.
    pub(crate) fn record_undecided(&mut self, group: GroupId) {
        self.corruption.undecided.insert(group);
    }

    pub(crate) fn is_undecided(&self, group: GroupId) -> bool {
        self.corruption.undecided.contains(&group)
    }

    pub(crate) fn is_corrupted(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.corruption.current.contains_key(&(group, replica))
    }

    pub(crate) fn is_any_corrupted(&self, group: GroupId) -> bool {
        self.corruption.current.keys().any(|(corrupted, _)| *corrupted == group)
    }

    pub(crate) fn was_corrupted(&self, group: GroupId) -> bool {
        self.corruption.affected_groups.contains(&group)
    }

    /// Stops tracking a corrupted replica that has been removed.
    pub(crate) fn forget_corrupted(&mut self, group: GroupId, replica: ReplicaId) {
        self.corruption.current.remove(&(group, replica));
    }

    /// Stops tracking a corrupted replica whose digest has the expected value after a later command added to
    /// the corrupted counter. This happens when a memory machine is rebuilt from its checkpoint, which undoes
    /// the corruption.
    pub(crate) fn clear_if_healthy(&mut self, group: GroupId, replica: ReplicaId, point: &AppliedPoint) {
        let Some(since) = self.corruption.current.get(&(group, replica)) else { return };
        let reference = self.groups.get(&group).map(|checks| &checks.reference);
        let is_healthy = reference.is_some_and(|reference| {
            reference.is_probed_after(*since)
                && reference.at(point.index).is_some_and(|expected| expected.point == *point)
        });
        let has_applied_probe = reference
            .and_then(|reference| reference.last_probe_index)
            .is_some_and(|probed| probed <= point.index);
        if is_healthy && has_applied_probe {
            self.corruption.current.remove(&(group, replica));
        }
    }
}
