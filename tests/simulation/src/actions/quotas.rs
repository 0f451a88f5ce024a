//! Marks groups as full, as if their tenants had reached the storage quota, and clears the mark again.

use crate::{
    cluster::Simulation,
    node::{ApplyInput, LocalReplica},
};
use quorate_node::quotas::can_be_full;
use quorate_types::GroupId;

/// The share of actions that also check a group's storage quota.
const QUOTA_CHECKS_PER_MILLE: u64 = 40;
/// The share of quota checks that find the quota exceeded.
const FULL_PER_MILLE: u64 = 600;

impl Simulation {
    /// Occasionally marks the group as full or as not full.
    pub(super) fn maybe_check_quota(&mut self, group: GroupId) {
        if self.random.quotas.chance(QUOTA_CHECKS_PER_MILLE) {
            let is_full = self.random.quotas.chance(FULL_PER_MILLE);
            self.set_group_full(group, is_full);
        }
    }

    /// Tells the group's leader whether the group is full (its tenant has reached the storage quota), if the
    /// cluster's protocol version supports that.
    pub(crate) fn set_group_full(&mut self, group: GroupId, is_full: bool) {
        let Some(leader) = self.leader_of(group) else {
            return;
        };
        let level = self.catalog().level();
        let differs = |local: &mut LocalReplica| {
            can_be_full(local.kind, level) && local.applied().full.is_some() != is_full
        };
        if !group.is_catalog() && self.local_replica(leader, group).is_some_and(differs) {
            self.coverage.groups_full += u64::from(is_full);
            self.enqueue_apply(leader, group, ApplyInput::Full(is_full));
        }
    }
}
