//! Builds the metrics of the placement driver. Only the node that runs the driver exports the cluster-wide
//! gauges.

use super::{Family, Labels, NodeMetrics};
use crate::{clock, counters::label, placement::PlacementStats};
use quorate_node::placement::DriverMetrics;
use quorate_types::{PlacementMode, PlacementRule};

impl NodeMetrics {
    pub(super) fn placement(&self) -> Vec<Family> {
        let (stats, disk) = (self.placement.stats().clone(), self.placement.reports.disk());
        let state = self.placement.state();
        let is_acting =
            state.as_ref().is_some_and(|state| state.placement_settings().mode == PlacementMode::Act);
        let is_paused =
            state.is_some_and(|state| state.placement_paused_until(clock::now().wall_ms).is_some());
        let mut families = vec![
            Family::gauge(
                "quorate_placement_acting",
                "1 if the placement driver is in act mode, and 0 if it only advises.",
                u64::from(is_acting),
            ),
            Family::gauge(
                "quorate_placement_paused",
                "1 while the placement driver is paused.",
                u64::from(is_paused),
            ),
            Family::gauge(
                "quorate_placement_disk_capacity_bytes",
                "The disk capacity that this node reports to the placement driver.",
                disk.capacity_bytes,
            ),
            Family::gauge(
                "quorate_placement_disk_used_bytes",
                "The disk usage that this node reports to the placement driver.",
                disk.used_bytes,
            ),
        ];
        families.extend(cluster_gauges(stats.driver.as_ref()));
        families.extend(counters(&stats));
        families
    }
}

fn cluster_gauges(driver: Option<&DriverMetrics>) -> [Family; 4] {
    let nodes = driver.into_iter().flat_map(|driver| {
        [("live", driver.live_nodes), ("silent", driver.silent_nodes), ("dead", driver.dead_nodes)]
    });
    let groups = driver.into_iter().flat_map(|DriverMetrics { groups, .. }| {
        [
            ("under_replicated", groups.under_replicated),
            ("without_quorum", groups.without_quorum),
            ("badly_spread", groups.badly_spread),
            ("misplaced_leader", groups.misplaced_leaders),
        ]
    });
    [
        Family::gauges(
            "quorate_placement_nodes",
            "Nodes by health: live, silent or dead. Exported by the catalog leader.",
            nodes.map(|(health, count)| (label("health", health), count)),
        ),
        Family::gauges(
            "quorate_placement_groups",
            "Groups by problem: under_replicated, without_quorum, badly_spread or misplaced_leader. Exported by \
             the catalog leader.",
            groups.map(|(problem, count)| (label("problem", problem), count)),
        ),
        Family::gauges(
            "quorate_placement_moves_in_flight",
            "Replica moves that the placement driver has started and that have not finished. Exported by the \
             catalog leader.",
            driver.map(|driver| (Labels::new(), driver.moves_in_flight)),
        ),
        Family::gauges(
            "quorate_placement_planned_decisions",
            "Decisions in the latest plan, including those that advise mode or a pause holds back. Exported by \
             the catalog leader.",
            driver.map(|driver| (Labels::new(), driver.planned_decisions)),
        ),
    ]
}

fn counters(stats: &PlacementStats) -> [Family; 6] {
    let accepted =
        |rule: PlacementRule| (label("rule", rule.name()), stats.accepted.get(&rule).copied().unwrap_or(0));
    [
        Family::counters(
            "quorate_placement_decisions_total",
            "Placement decisions that the catalog accepted from this node, by rule.",
            PlacementRule::ALL.map(accepted),
        ),
        Family::counter(
            "quorate_placement_decisions_rejected_total",
            "Placement decisions that the catalog rejected, for example because they were outdated.",
            stats.rejected,
        ),
        Family::counter(
            "quorate_placement_moves_cancelled_total",
            "Replica moves that were cancelled because they could not finish.",
            stats.cancelled_moves,
        ),
        Family::counter(
            "quorate_placement_transfers_failed_total",
            "Planned leadership transfers that did not take effect.",
            stats.failed_transfers,
        ),
        Family::counter(
            "quorate_placement_plans_total",
            "Plans that the placement driver has computed on this node.",
            stats.plans,
        ),
        Family::counter(
            "quorate_placement_planning_seconds_total",
            "Time that the placement driver has spent planning on this node.",
            stats.planning_time.as_secs_f64(),
        ),
    ]
}
