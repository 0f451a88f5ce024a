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
    now: BTreeMap<(GroupId, ReplicaId), u64>,
    ever: BTreeSet<GroupId>,
    /// Groups whose leader has reported that the replicas diverge, and that no majority agrees.
    undecided: BTreeSet<GroupId>,
}

impl Checks {
    pub(crate) fn corrupt(&mut self, group: GroupId, replica: ReplicaId) {
        let known = self.committed_up_to(group);
        self.corruption.now.insert((group, replica), known);
        self.corruption.undecided.remove(&group);
        self.corruption.ever.insert(group);
    }

    /// Records that the group's leader has reported a divergence in which no majority agrees.
    pub(crate) fn undecided(&mut self, group: GroupId) {
        self.corruption.undecided.insert(group);
    }

    pub(crate) fn is_undecided(&self, group: GroupId) -> bool {
        self.corruption.undecided.contains(&group)
    }

    pub(crate) fn is_corrupted(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.corruption.now.contains_key(&(group, replica))
    }

    pub(crate) fn is_any_corrupted(&self, group: GroupId) -> bool {
        self.corruption.now.keys().any(|(corrupted, _)| *corrupted == group)
    }

    pub(crate) fn was_corrupted(&self, group: GroupId) -> bool {
        self.corruption.ever.contains(&group)
    }

    /// Stops tracking a corrupted replica that has been removed.
    pub(crate) fn forget_corrupted(&mut self, group: GroupId, replica: ReplicaId) {
        self.corruption.now.remove(&(group, replica));
    }

    /// Stops tracking a corrupted replica whose digest matches the reference after a later probe command.
    /// This happens when a memory machine is rebuilt from its checkpoint, which undoes the corruption.
    pub(crate) fn forgive_if_sound(&mut self, group: GroupId, replica: ReplicaId, point: &AppliedPoint) {
        let Some(since) = self.corruption.now.get(&(group, replica)) else { return };
        let reference = self.groups.get(&group).map(|checks| &checks.reference);
        let is_sound = reference.is_some_and(|reference| {
            reference.probed_behind(*since)
                && reference.at(point.index).is_some_and(|known| known.point == *point)
        });
        let has_met =
            reference.and_then(|reference| reference.probed).is_some_and(|probed| probed <= point.index);
        if is_sound && has_met {
            self.corruption.now.remove(&(group, replica));
        }
    }
}
