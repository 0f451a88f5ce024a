//! Tests of replica moves: filling new nodes, drains, retries and full disks.

use super::cluster::{Cluster, GIB};
use crate::placement::{DriverWait, creation_facts};
use quorate_catalog::PlacementChange;
use quorate_placement::{Requirements, place};
use quorate_types::{GroupPlacement, NodeId, PlacementAction, PlacementMode, PlacementRule};

/// Returns the target node of the only move in flight.
fn target(cluster: &mut Cluster) -> NodeId {
    let moves = cluster.inspect().overview().moves;
    assert_eq!(moves.len(), 1);
    moves[0].to
}

/// Creates a cluster that is draining node 4, with one move that never finishes.
fn stuck_drain() -> Cluster {
    let mut cluster = Cluster::new(5, &[[1, 2, 4]]);
    cluster.finishes_moves = false;
    cluster.set_mode(PlacementMode::Advise);
    cluster.change(PlacementChange::Drain { node: NodeId(4), concurrent_moves_max: 1 });
    cluster.run(1);
    cluster
}

#[test]
fn new_node_receives_tens_of_replicas_per_second() {
    let mut cluster = Cluster::new(3, &[[1, 2, 3], [2, 3, 1], [3, 1, 2]].repeat(20));
    cluster.run(2);
    cluster.add_node(4);
    cluster.run(2);
    assert!((41..=45).contains(&cluster.replicas_on(4)), "{}", cluster.replicas_on(4));
    cluster.run(700);
    let plans = cluster.driver.metrics().plans;
    cluster.run(100);
    assert_eq!(cluster.driver.metrics().plans, plans);
    assert_eq!(cluster.count(PlacementRule::BalanceReplicas), cluster.replicas_on(4));
}

#[test]
fn advise_mode_executes_only_drain_moves_and_none_while_paused() {
    let mut cluster = Cluster::new(5, &[[1, 2, 4]; 6]);
    cluster.set_mode(PlacementMode::Advise);
    cluster.run(5);
    assert_ne!(cluster.inspect().overview().decisions, []);
    cluster.change(PlacementChange::Pause { duration_ms: 20_000 });
    cluster.change(PlacementChange::Drain { node: NodeId(4), concurrent_moves_max: 1 });
    cluster.run(19);
    assert_eq!(cluster.proposals, 0);
    assert_eq!(cluster.inspect().overview().waits[..2], [DriverWait::Paused, DriverWait::Advising]);
    assert_eq!(cluster.inspect().drain(NodeId(4)).len(), 6);
    cluster.run(3);
    assert_eq!((cluster.replicas_on(4), cluster.accepted.len()), (0, 6));
}

#[test]
fn move_to_unresponsive_node_is_redirected_even_after_placement_driver_changes() {
    let mut cluster = stuck_drain();
    let first = target(&mut cluster);
    cluster.node(first.0).is_up = false;
    cluster.replace_driver();
    cluster.run(25);
    assert_eq!(target(&mut cluster), first);
    cluster.run(10);
    assert_ne!(target(&mut cluster), first);
}

#[test]
fn slow_move_is_retried_elsewhere_with_doubled_timeout() {
    let mut cluster = stuck_drain();
    let first = target(&mut cluster);
    cluster.run(305);
    assert_ne!(target(&mut cluster), first);
    for (seconds, expected) in [(580, 1), (30, 2)] {
        cluster.run(seconds);
        let cancelled =
            cluster.accepted.iter().filter(|decision| decision.action == PlacementAction::CancelMove);
        assert_eq!(cancelled.count(), expected);
    }
}

#[test]
fn moves_off_full_disk_stop_without_waiting_for_updated_usage_report() {
    let mut cluster = Cluster::new(4, &[[1, 2, 3]; 12]);
    cluster.groups.values_mut().for_each(|(_, sample)| sample.bytes = GIB);
    cluster.node(3).vitals.disk_used_bytes = 92 * GIB;
    cluster.node(4).vitals.uptime_ms = 0;
    cluster.run(30);
    assert_eq!(cluster.count(PlacementRule::Disk), 2);
}

#[test]
fn quick_moves_do_not_overfill_target_disk_between_two_usage_reports() {
    let mut cluster = Cluster::new(4, &[[1, 2, 4]; 12]);
    cluster.groups.values_mut().for_each(|(_, sample)| sample.bytes = GIB);
    cluster.node(3).vitals.disk_used_bytes = 73 * GIB;
    cluster.change(PlacementChange::Drain { node: NodeId(4), concurrent_moves_max: 4 });
    cluster.run(1);
    assert!((2..=7).contains(&cluster.replicas_on(3)), "{}", cluster.replicas_on(3));
}

#[test]
fn every_node_learns_which_disks_are_full_and_avoids_them_for_new_groups() {
    let mut cluster = Cluster::new(4, &[[1, 2, 3]]);
    cluster.node(4).vitals.disk_used_bytes = 80 * GIB;
    cluster.run(2);
    let now = cluster.now;
    let full = cluster.node(2).reporter.full_nodes(now).to_vec();
    let chooses_node_4 = |full: &[NodeId]| {
        let candidates = creation_facts(&cluster.catalog, &(1..=4).map(NodeId).collect(), full);
        let placement = &GroupPlacement::default();
        let wanted = Requirements {
            replicas: 3,
            engine_fingerprint: None,
            placement,
            bytes: 0,
            disk_fill_percent: 80,
        };
        place(&candidates, &[], wanted).unwrap().contains(&NodeId(4))
    };
    assert!(chooses_node_4(&[]) && !chooses_node_4(&full));
}
