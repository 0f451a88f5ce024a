//! Measures balancing after a node joins. The nodes have no zones, because a single node could only relieve
//! its own zone.

use super::{
    Arguments, Goals,
    fleet::{Fleet, SPARE_NODE},
};
use crate::figures::print_line;
use quorate_client::{Group, ReplicaRole};
use quorate_simulation::large_cluster::deviation_percent;
use std::time::Instant;

const TOLERANCE_PERCENT: usize = 10;

pub(super) async fn run(arguments: &Arguments, goals: &mut Goals) {
    let mut fleet = Fleet::start(arguments, &[]).await;
    print_line(&format!(
        "Adding a seventh node, with {} groups and {} commands/s",
        arguments.groups, arguments.rate
    ));
    let before = fleet.groups().await;
    let load = fleet.load("join").await;
    let start = Instant::now();
    fleet.cluster.node_mut(SPARE_NODE).start();
    let has_started = fleet
        .wait_for_plan(|plan| plan.nodes.iter().any(|node| node.id == SPARE_NODE && node.replicas > 0))
        .await;
    let ended = if has_started { fleet.wait_until_idle().await } else { None };
    goals.require("the decisions cease", ended.is_some());
    let ended = ended.unwrap_or_else(Instant::now);
    load.finish(goals).await.report("during the moves", start..ended);

    let after = fleet.groups().await;
    for (label, counts) in [("replicas", replicas(&after)), ("leaders", leader_counts(&fleet).await)] {
        let label = format!("{label} per node {counts:?}, largest deviation from the mean in %");
        goals.require_at_most(
            &label,
            deviation_percent(&counts, |count| *count as u64),
            TOLERANCE_PERCENT as f64,
            1,
        );
    }
    let changes = |groups: &[Group]| groups.iter().map(|group| group.changes).sum::<u64>();
    let (moves, fewest) = (changes(&after) - changes(&before), fewest_moves(&replicas(&before)));
    let label = format!(
        "{moves} moves in {:.1} s, relative to the fewest possible ({fewest})",
        (ended - start).as_secs_f64()
    );
    goals.require_at_most(&label, moves as f64 / fewest as f64, 1.2, 2);
}

fn replicas(groups: &[Group]) -> Vec<usize> {
    let on =
        |node| groups.iter().flat_map(|group| &group.members).filter(|member| member.node == node).count();
    (1..=SPARE_NODE).map(on).collect()
}

/// Counts the leaders on each node by querying the nodes themselves, so that the result does not depend on
/// the driver's view.
async fn leader_counts(fleet: &Fleet) -> Vec<usize> {
    let mut counts = Vec::new();
    for id in 1..=SPARE_NODE {
        let replicas =
            fleet.client.node_status_at(fleet.cluster.node(id).address()).await.expect("a status").replicas;
        let leading = replicas.iter().filter(|replica| replica.role() == ReplicaRole::Leader);
        counts.push(leading.filter(|replica| replica.group_name.starts_with("test/")).count());
    }
    counts
}

/// Returns the fewest moves that bring every node within the tolerance.
fn fewest_moves(counts: &[usize]) -> usize {
    let (total, divisor) = (counts.iter().sum::<usize>(), counts.len() * 100);
    let (min, max) =
        ((total * (100 - TOLERANCE_PERCENT)).div_ceil(divisor), total * (100 + TOLERANCE_PERCENT) / divisor);
    let missing: usize = counts.iter().map(|count| min.saturating_sub(*count)).sum();
    missing.max(counts.iter().map(|count| count.saturating_sub(max)).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minimum_move_count_balances_nodes_only_to_within_tolerance() {
        assert_eq!(fewest_moves(&[500, 500, 500, 500, 500, 500, 0]), 386);
        assert_eq!(fewest_moves(&[130, 90, 90, 90]), 20);
        assert_eq!(fewest_moves(&[110, 90]), 0);
    }
}
