//! Configures groups to freeze after too many traps, and unfreezes them as an operator would.

use crate::{cluster::Simulation, faults::FaultKind};
use quorate_consensus::{Input, Order, Request};
use quorate_types::GroupId;

/// The highest freeze threshold that a group is given, in consecutive traps.
const TRAPS_MAX: u64 = 3;

impl Simulation {
    /// Draws the number of consecutive traps after which a new group freezes. 0 means never.
    pub(super) fn draw_freeze_threshold(&mut self) -> u32 {
        if !self.faults.is_enabled(FaultKind::Trap) || !self.random.actions.chance(400) {
            return 0;
        }
        u32::try_from(self.random.actions.between(1, TRAPS_MAX)).unwrap_or(1)
    }

    /// Unfreezes the group if it is frozen.
    pub(crate) fn unfreeze(&mut self, group: GroupId) {
        let Some(leader) = self.leader_of(group) else { return };
        if self.local_replica(leader, group).is_some_and(|local| local.applied().poison.is_frozen()) {
            self.coverage.groups_frozen += 1;
            let request = self.register_request(leader);
            let order = Request::ProposeOrder(Order::Unfreeze);
            self.notify_raft(leader, [Input::request(group, request, order)]);
        }
    }
}
