//! Tests of leader balancing by the placement driver.

use super::cluster::Cluster;
use quorate_types::{GroupId, NodeId, PlacementRule};
use std::time::Duration;

/// Creates a cluster of three nodes in which the first node leads all groups.
fn unbalanced_cluster(groups: usize) -> Cluster {
    Cluster::new(3, &vec![[1, 2, 3]; groups])
}

#[test]
fn leaders_are_balanced_at_the_rate_limit_with_the_fewest_transfers() {
    let mut cluster = unbalanced_cluster(18);
    for transfers in [4, 8, 12, 12] {
        cluster.run(1);
        assert_eq!(cluster.count(PlacementRule::BalanceLeaders), transfers);
    }
    cluster.run(30);
    assert_eq!([1, 2, 3].map(|node| cluster.leaders_on(node)), [6; 3]);
    assert_eq!((cluster.accepted.len(), cluster.driver.metrics().failed_transfers), (12, 0));
}

#[test]
fn failed_transfers_back_off() {
    let mut cluster = unbalanced_cluster(2);
    cluster.executes_transfers = false;
    cluster.run(600);
    let failed = cluster.driver.metrics().failed_transfers;
    assert!((8..=16).contains(&failed), "{failed}");
}

#[test]
fn failed_proposals_are_retried_with_backoff_and_start_no_leadership_transfer() {
    let mut cluster = unbalanced_cluster(3);
    cluster.commits_proposals = false;
    cluster.run(60);
    assert_eq!((cluster.proposals, cluster.leaders_on(1)), (7, 3));
    cluster.commits_proposals = true;
    cluster.run(17);
    assert_eq!(cluster.leaders_on(1), 1);
}

#[test]
fn priorities_take_precedence_over_leader_balancing() {
    let mut cluster = unbalanced_cluster(6);
    for (_, sample) in cluster.groups.values_mut() {
        sample.priorities = vec![(NodeId(3), 50)];
    }
    cluster.run(10);
    assert_eq!([1, 2, 3].map(|node| cluster.leaders_on(node)), [3, 3, 0]);
}

#[test]
fn cooldown_after_manual_leadership_transfer_survives_replacement_of_the_placement_driver() {
    let mut cluster = unbalanced_cluster(3);
    let now = cluster.now;
    (1..=3).for_each(|group| cluster.node(2).reporter.record_manual_transfer(now, GroupId(group)));
    cluster.run(300);
    cluster.replace_driver();
    cluster.run(299);
    assert_eq!(cluster.leaders_on(1), 3);
    let inspection = cluster.inspect();
    let requested = |tenant| inspection.rebalance(Some(tenant), 64).rebalance.transfers.len();
    assert_eq!((requested("acme"), requested("other")), (2, 0));
    cluster.run(3);
    assert_eq!(cluster.leaders_on(1), 1);
}

#[test]
fn groups_last_measured_load_is_used_until_its_new_leader_has_measured_it() {
    let mut cluster = unbalanced_cluster(1);
    for second in 0..40 {
        let (leader, sample) = cluster.groups.get_mut(&GroupId(1)).unwrap();
        sample.query_time += Duration::from_millis(10);
        if second == 20 {
            (*leader, sample.term) = (NodeId(2), 2);
        }
        cluster.run(1);
        let facts = cluster.inspect().explain(GroupId(1)).unwrap().facts;
        assert_eq!(facts.leader, Some(NodeId(if second < 20 { 1 } else { 2 })));
        assert_eq!(facts.query_load, if second < 5 { 0 } else { 10_000 }, "second {second}");
    }
}
