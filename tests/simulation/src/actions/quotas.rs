//! Tenants have stored all that they may, and free room.

use crate::{
    cluster::Simulation,
    node::{ApplyInput, Local},
};
use quorate_node::quotas::can_be_full;
use quorate_types::GroupId;

/// So often somebody looks at what a group stores.
const LOOKS_PER_MILLE: u64 = 40;
/// So often it is found to be too much.
const FULL_PER_MILLE: u64 = 600;

impl Simulation {
    /// Now and then a group comes to be full, or has room again.
    pub(super) fn look_at_quotas(&mut self, group: GroupId) {
        if self.random.quotas.chance(LOOKS_PER_MILLE) {
            let is_full = self.random.quotas.chance(FULL_PER_MILLE);
            self.say_full(group, is_full);
        }
    }

    /// Tells the leader of a group whether it is full, once all nodes read that.
    pub(crate) fn say_full(&mut self, group: GroupId, is_full: bool) {
        let Some(leader) = self.leader_of(group) else {
            return;
        };
        let level = self.catalog().level();
        let differs =
            |local: &mut Local| can_be_full(local.kind, level) && local.applied().full.is_some() != is_full;
        if !group.is_catalog() && self.local(leader, group).is_some_and(differs) {
            self.coverage.groups_full += u64::from(is_full);
            self.work(leader, group, ApplyInput::Full(is_full));
        }
    }
}
