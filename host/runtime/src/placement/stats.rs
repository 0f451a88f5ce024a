//! Collects the statistics that the placement driver exports as metrics.

use quorate_node::placement::DriverMetrics;
use quorate_types::{PlacementAction, PlacementDecision, PlacementRule};
use std::{collections::BTreeMap, time::Duration};

/// Statistics of the placement driver. The counters cover all terms in which this process ran it.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlacementStats {
    /// `None` unless this node runs a driver that has planned at least once.
    pub(crate) driver: Option<DriverMetrics>,
    pub(crate) accepted: BTreeMap<PlacementRule, u64>,
    pub(crate) rejected: u64,
    pub(crate) cancelled_moves: u64,
    pub(crate) failed_transfers: u64,
    pub(crate) plans: u64,
    pub(crate) planning_time: Duration,
}

impl PlacementStats {
    pub(super) fn record_decision(&mut self, decision: &PlacementDecision, is_accepted: bool) {
        if is_accepted {
            *self.accepted.entry(decision.rule).or_default() += 1;
            self.cancelled_moves += u64::from(decision.action == PlacementAction::CancelMove);
        } else {
            self.rejected += 1;
        }
    }

    pub(super) fn record_step(&mut self, before: &DriverMetrics, after: DriverMetrics, elapsed: Duration) {
        self.failed_transfers += after.failed_transfers - before.failed_transfers;
        if after.plans > before.plans {
            self.plans += after.plans - before.plans;
            self.planning_time += elapsed;
        }
        self.driver = (after.plans > 0).then_some(after);
    }
}
