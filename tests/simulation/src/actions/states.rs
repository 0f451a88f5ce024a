//! Operator actions and faults that concern the state databases.

use super::corruption::tolerates_loss_of;
use crate::{
    cluster::Simulation,
    events::Event,
    faults::FaultKind,
    node::{ApplyInput, draw_snapshot_settings},
};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// The share of fault injections that also damage a state database.
const DAMAGES_PER_MILLE: u64 = 80;
const DOWNTIME_MS_MAX: u64 = 1_000;

impl Simulation {
    /// Occasionally changes a node's snapshot settings, or notifies its store machines that a periodic
    /// snapshot or a size measurement for a quota is due.
    pub(super) fn maintain_states(&mut self, id: NodeId) {
        let input: fn() -> ApplyInput = match self.random.states.below(1_000) {
            0..10 => {
                self.node(id).snapshot_settings = draw_snapshot_settings(&mut self.random.states);
                return self.announce_snapshot_policy(id);
            }
            10..20 => || ApplyInput::SnapshotDue,
            20..40 => || ApplyInput::MeasurementDue,
            _ => return,
        };
        for group in self.stores_on(id) {
            self.enqueue_apply(id, group, input());
        }
    }

    pub(super) fn maybe_damage_states(&mut self) {
        if self.random.states.chance(DAMAGES_PER_MILLE) {
            let id = NodeId(self.random.states.between(1, self.plan.nodes));
            self.damage_states(id);
        }
    }

    /// Called when a node compacts a log without a snapshot. May inject a fault right away, because randomly
    /// timed faults would rarely hit that moment.
    pub(crate) fn on_compaction_without_snapshot(&mut self, id: NodeId, group: GroupId) {
        self.coverage.compactions_without_snapshot += 1;
        let incarnation = self.node(id).incarnation;
        let after = Duration::from_micros(self.random.states.below(self.faults.disk_delay_us_max * 4));
        if self.faults.is_enabled(FaultKind::Damage)
            && self.is_replaceable(id, group)
            && self.random.states.chance(500)
        {
            self.schedule(after, Event::DamageStates { node: id });
        } else if self.faults.is_enabled(FaultKind::Crash) && self.random.states.chance(200) {
            self.schedule(after, Event::Crash { node: id, incarnation });
        }
    }

    /// Restarts a node with an empty state database. Its logs and snapshots are intact.
    ///
    /// States whose loss would need an operator are spared.
    pub(crate) fn damage_states(&mut self, id: NodeId) {
        let groups = self.stores_on(id);
        if groups.is_empty() {
            return;
        }
        // Pick the groups before the crash, because this node may be the only one that has the newest
        // catalog.
        let groups: Vec<_> =
            groups.into_iter().map(|group| (group, self.is_replaceable(id, group))).collect();
        self.crash_node(id);
        for (group, is_replaceable) in groups {
            let disk = &mut self.node(id).disk;
            let rebuilds = disk.can_rebuild_state(group);
            if rebuilds || is_replaceable {
                disk.damage_state(group);
                self.coverage.states_rebuilt += u64::from(rebuilds);
            }
        }
        let (incarnation, downtime_ms) =
            (self.node(id).incarnation, self.random.states.below(DOWNTIME_MS_MAX));
        self.schedule(Duration::from_millis(downtime_ms), Event::Start { node: id, incarnation });
    }

    fn is_replaceable(&mut self, id: NodeId, group: GroupId) -> bool {
        let replica = self.local_replica(id, group).map(|local| local.replica_id);
        replica
            .zip(self.healthy_configuration(group))
            .is_some_and(|(replica, current)| tolerates_loss_of(&current.members, replica))
    }
}
