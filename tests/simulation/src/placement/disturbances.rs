//! The third phase of the placement scenario: disturbs a balanced cluster in ways that may move leaders, but
//! must not move a replica.

use crate::{checks::Invariant, cluster::Simulation};
use quorate_types::{GroupId, NodeId, PlacementAction, PlacementDecision};
use std::time::Duration;

/// The time that a stopping node has to transfer its leaderships.
const SHUTDOWN: Duration = Duration::from_millis(300);
const RESTART_MS_MAX: u64 = 1_500;
/// By how much a short outage stays below the time after which a node is dead, and a long disturbance exceeds it.
const MARGIN: Duration = Duration::from_millis(1_500);
const DISTURBANCES_PER_RUN: usize = 2;

#[derive(Clone, Copy, Debug)]
pub(super) enum Disturbance {
    RollingRestart,
    /// One node is cut off for less than the dead node timeout.
    ShortPartition,
    /// Messages between one node and the driver's node are lost in one direction, for longer than the dead
    /// node timeout.
    OneWayPartition,
    /// The driver stalls for longer than the dead node timeout, and resumes while a node restarts.
    DriverStall,
}

impl Simulation {
    pub(super) fn run_disturbances(&mut self) {
        use Disturbance::{DriverStall, OneWayPartition, RollingRestart, ShortPartition};
        for _ in 0..DISTURBANCES_PER_RUN {
            let disturbance =
                self.random.placement.pick(&[RollingRestart, ShortPartition, OneWayPartition, DriverStall]);
            let Some(disturbance) = disturbance.filter(|_| self.checks.violation().is_none()) else { return };
            self.trace.log(format_args!("    operator: {disturbance:?}"));
            self.placement.disturbance = Some(disturbance);
            self.disturb(disturbance);
            self.network.heal();
            self.run_under_load(MARGIN);
        }
        self.converge();
        self.placement.disturbance = None;
    }

    fn disturb(&mut self, disturbance: Disturbance) {
        let dead_after = Duration::from_millis(self.placement.profile.settings.dead_after_ms);
        let all = self.surviving_nodes();
        let Some(driver) = self.leader_of(GroupId::CATALOG) else { return };
        let others: Vec<NodeId> = all.iter().copied().filter(|node| *node != driver).collect();
        let Some(other) = self.random.placement.pick(&others) else { return };
        let (first, second) =
            if self.random.placement.chance(500) { (driver, other) } else { (other, driver) };
        match disturbance {
            Disturbance::RollingRestart => {
                self.coverage.rolling_restarts += 1;
                for node in all {
                    self.stop_gracefully(node);
                    self.run_under_load(SHUTDOWN);
                    let downtime = Duration::from_millis(self.random.placement.below(RESTART_MS_MAX));
                    self.restart_after(node, downtime);
                    self.run_under_load(MARGIN);
                }
            }
            Disturbance::ShortPartition => {
                self.coverage.partitions += 1;
                self.network.partition(&[first].into(), &all);
                self.run_under_load(dead_after - MARGIN);
            }
            Disturbance::OneWayPartition => {
                self.coverage.one_way_partitions += 1;
                self.network.cut(first, second);
                self.run_under_load(dead_after + MARGIN);
            }
            Disturbance::DriverStall => {
                self.coverage.driver_stalls += 1;
                self.stall_driver(dead_after + MARGIN);
                self.run_under_load(dead_after + MARGIN - SHUTDOWN);
                self.restart_after(other, dead_after - MARGIN);
            }
        }
    }

    fn restart_after(&mut self, node: NodeId, downtime: Duration) {
        self.crash_node(node);
        self.run_under_load(downtime);
        self.start_node(node);
    }

    /// Checks that a decision that the catalog accepts during a disturbance is only a leadership transfer.
    pub(super) fn check_no_needless_move(&mut self, decision: &PlacementDecision) {
        if let Some(disturbance) = self.placement.disturbance
            && !matches!(decision.action, PlacementAction::TransferLeader { .. })
        {
            self.checks.violate(Invariant::NoNeedlessMoves, format!("{disturbance:?} leads to {decision:?}"));
        }
    }
}
