//! The settings, topology and workload that a seed selects.

use crate::{
    faults::FaultKind,
    plan::Plan,
    random::{Random, RandomStream, mix},
};
use quorate_node::placement::DriverPolicy;
use quorate_types::{GroupId, Labels, NodeId, PlacementMode, PlacementSettings};
use std::time::Duration;

/// The driver's policy. Like that of the simulated controller, it is four times as fast as a server's.
pub(super) const POLICY: DriverPolicy = DriverPolicy {
    survey_interval: Duration::from_millis(250),
    plan_interval_min: Duration::from_millis(50),
};
pub(super) const DISK_BYTES: u64 = 256 << 30;
const GROUP_BYTES_MAX: u64 = 2 << 30;
const LOAD_MICROS_PER_SECOND_MAX: u64 = 300_000;
/// How much a group's size fluctuates: enough to be reported, but less than the balancing tolerance.
const FLUCTUATION_PERCENT: u64 = 6;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Profile {
    seed: u64,
    pub(crate) settings: PlacementSettings,
    /// The number of zones; 0 if the nodes have no configured labels.
    zones: u64,
    /// Whether nodes die permanently. Otherwise, replicas break and an operator changes members.
    pub(super) has_deaths: bool,
    /// Whether all groups are alike, so that balancing faces ties.
    is_uniform: bool,
    has_load: bool,
}

/// The size and load that a group reports. They are synthetic, because simulated states are tiny and take no
/// CPU time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Workload {
    /// The size of the state, without fluctuation.
    pub(super) bytes: u64,
    /// The CPU time of commands, in microseconds per second.
    pub(super) command_load: u64,
    pub(super) query_load: u64,
}

impl Profile {
    pub(super) fn draw(seed: u64) -> Self {
        let mut random = Random::new(mix(&[seed, 85]), RandomStream::Plan);
        let settings = PlacementSettings {
            mode: PlacementMode::Act,
            dead_after_ms: random.between(3_000, 5_000),
            settle_ms: random.between(2_000, 4_000),
            warm_up_ms: random.between(500, 1_500),
            cooldown_ms: random.between(2_000, 5_000),
            moves_max: random.pick(&[2, 3, 8]).unwrap_or(8),
            moves_per_node_max: if random.chance(500) { 1 } else { 2 },
            ..PlacementSettings::default()
        };
        Self {
            seed,
            settings,
            zones: random.pick(&[0, 2, 3, 3]).unwrap_or(0),
            has_deaths: random.chance(600),
            is_uniform: random.chance(400),
            has_load: random.chance(600),
        }
    }

    /// Turns the general scenario's cluster into a finalized one with more groups and fewer requests.
    pub(crate) fn adapt(&self, plan: &mut Plan) {
        let mut random = Random::new(mix(&[self.seed, 86]), RandomStream::Plan);
        (plan.initial_nodes, plan.nodes, plan.groups) = (3, random.between(3, 6), random.between(6, 12));
        (plan.catalog_manages_members, plan.control.finalizes_upgrades) = (true, true);
        (plan.lists_all_nodes, plan.starts_on_old_release, plan.removes_nodes, plan.backups) =
            (false, false, false, None);
        plan.uses_disk_tables = false;
        plan.action_interval_us_max = random.between(100_000, 600_000);
        plan.fault_interval_us_max = random.between(1_000_000, 6_000_000);
    }

    /// Returns the faults that would require a manual recovery, alone or together with the death of a node.
    pub(crate) fn excluded_faults(&self) -> &'static [FaultKind] {
        use FaultKind::{Corrupt, Damage, Members, QuorumLoss, Trap};
        if self.has_deaths {
            &[QuorumLoss, Corrupt, Trap, Damage, Members]
        } else {
            &[QuorumLoss, Corrupt, Trap]
        }
    }

    /// The labels in a node's configuration.
    pub(crate) fn labels(&self, node: NodeId) -> Labels {
        let Some(zone) = node.0.checked_rem(self.zones) else { return Labels::default() };
        format!("zone=z{zone},rack=r{}", mix(&[self.seed, node.0]) % 2).parse().expect("valid labels")
    }

    pub(super) fn workload(&self, group: GroupId) -> Workload {
        let kind = if self.is_uniform { 0 } else { group.0 };
        let mut random = Random::new(mix(&[self.seed, 87, kind]), RandomStream::Plan);
        let load_max = if self.has_load { LOAD_MICROS_PER_SECOND_MAX } else { 0 };
        Workload {
            bytes: random.between(GROUP_BYTES_MAX / 16, GROUP_BYTES_MAX),
            command_load: random.below(load_max),
            query_load: random.below(load_max),
        }
    }

    /// The size of a group's state, which fluctuates from second to second.
    pub(super) fn bytes_at(&self, group: GroupId, time: Duration) -> u64 {
        let percent = 100 + mix(&[self.seed, group.0, time.as_secs()]) % 2 * FLUCTUATION_PERCENT;
        self.workload(group).bytes * percent / 100
    }
}
