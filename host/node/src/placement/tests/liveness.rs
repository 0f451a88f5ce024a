//! Tests of how the placement driver detects silent and dead nodes, and of when it plans.

use super::cluster::{Cluster, DEAD_AFTER_SECONDS, TestNode};
use crate::placement::DriverWait;
use quorate_placement::NodeHealth;
use quorate_types::{DirectoryId, NodeId, PlacementRule};
use std::time::Duration;

#[test]
fn dead_or_failed_node_has_its_replicas_replaced() {
    let faults: [fn(&mut TestNode); 3] = [
        |node| node.is_up = false,
        |node| node.vitals.is_failed = true,
        |node| node.vitals.directory = DirectoryId(99),
    ];
    for fault in faults {
        let mut cluster = Cluster::balanced();
        fault(cluster.node(4));
        cluster.run(DEAD_AFTER_SECONDS);
        assert_eq!(cluster.replicas_on(4), 3);
        cluster.run(3);
        assert_eq!((cluster.replicas_on(4), cluster.count(PlacementRule::Repair)), (0, 3));
        assert_eq!(cluster.health_changes, [(NodeId(4), NodeHealth::Silent), (NodeId(4), NodeHealth::Dead)]);
    }
}

#[test]
fn node_reachable_by_peers_is_never_declared_dead() {
    let mut cluster = Cluster::balanced();
    cluster.node(4).is_cut_off_from_driver = true;
    cluster.run(3 * DEAD_AFTER_SECONDS);
    assert_eq!(cluster.health_changes, [(NodeId(4), NodeHealth::Silent)]);
}

#[test]
fn isolated_driver_declares_no_node_dead() {
    let mut cluster = Cluster::balanced();
    (2..=4).for_each(|node| cluster.node(node).is_cut_off_from_driver = true);
    cluster.run(3 * DEAD_AFTER_SECONDS);
    assert_eq!((cluster.driver.metrics().silent_nodes, cluster.proposals), (3, 0));
    assert!(cluster.inspect().overview().waits.contains(&DriverWait::Reports));
}

#[test]
fn dead_node_timeout_counts_only_time_while_same_placement_driver_runs() {
    let mut cluster = Cluster::balanced();
    cluster.node(4).is_up = false;
    cluster.run(5);
    cluster.now += Duration::from_secs(3600);
    cluster.run(DEAD_AFTER_SECONDS - 5);
    cluster.replace_driver();
    cluster.run(DEAD_AFTER_SECONDS - 1);
    assert_eq!(cluster.replicas_on(4), 3);
    cluster.run(3);
    assert_eq!(cluster.replicas_on(4), 0);
}

#[test]
fn node_warm_up_restarts_after_outage_but_not_after_one_missed_report() {
    for (seconds, is_warm) in [(1, true), (10, false)] {
        let mut cluster = Cluster::balanced();
        cluster.node(4).is_up = false;
        cluster.run(seconds);
        cluster.node(4).is_up = true;
        cluster.run(2);
        assert_eq!(cluster.inspect().facts.nodes[3].is_warm, is_warm);
        cluster.run(60);
        assert!(cluster.inspect().facts.nodes[3].is_warm);
    }
}

#[test]
fn planner_runs_only_once_while_cluster_is_idle() {
    let mut cluster = Cluster::balanced();
    cluster.run(600);
    assert_eq!((cluster.driver.metrics().plans, cluster.proposals), (1, 0));
}

#[test]
fn refresh_polls_all_nodes_without_waiting_for_polling_interval() {
    let mut cluster = Cluster::balanced();
    (0..4).for_each(|_| cluster.step());
    cluster.node(4).is_up = false;
    let since = cluster.now;
    cluster.driver.refresh(since);
    assert!(!cluster.driver.is_refreshed(since));
    cluster.step();
    assert!(cluster.driver.is_refreshed(since));
    assert_eq!(cluster.inspect().rebalance(None, 1).silent_nodes, [NodeId(4)]);
}
