//! Tests of leadership transfers.

use super::*;

fn pin(group: &mut GroupFacts) {
    group.placement.is_pinned = true;
}

/// Creates a cluster in which the leader counts of adjacent nodes differ by at most one.
fn staircase() -> Cluster {
    let mut cluster = Cluster::new("-----");
    for (count, voters) in [(5, [1, 2]), (4, [2, 3]), (3, [3, 4]), (2, [4, 5]), (1, [5, 4])] {
        cluster.add_many(count, &voters, pin);
    }
    cluster
}

fn rebalance(cluster: &mut Cluster, max: usize) -> usize {
    let planned = rebalance_leaders(&cluster.facts, |_| true, max).transfers;
    for PlannedTransfer { group, from, to } in &planned {
        assert_eq!(cluster.group(group.0).leader.replace(*to), Some(*from));
    }
    planned.len()
}

#[test]
fn chained_leadership_transfers_balance_leader_counts_step_by_step() {
    let mut cluster = staircase();
    cluster.facts.settings.transfers_per_second_max = 1;
    assert_eq!(cluster.plan().waits, [Wait::TransferRate]);
    cluster.settle();
    assert_eq!((cluster.stats(|node| node.leaders), cluster.transfers), (vec![3; 5], 10));
}

#[test]
fn requested_rebalance_chains_leadership_transfers_up_to_transfer_limit() {
    let mut cluster = staircase();
    assert_eq!([0, 3, 100, 100].map(|max| rebalance(&mut cluster, max)), [0, 3, 7, 0]);
    assert_eq!(cluster.stats(|node| node.leaders), [3; 5]);
}

#[test]
fn a_requested_rebalance_counts_only_the_selected_groups() {
    let mut cluster = Cluster::new("---");
    cluster.add_many(2, &[1, 2], pin);
    cluster.add_many(9, &[2, 3], pin);
    let Rebalance { transfers: planned, leaders } =
        rebalance_leaders(&cluster.facts, |group| group.0 <= 2, 9);
    assert_eq!(planned, [PlannedTransfer { group: GroupId(1), from: NodeId(1), to: NodeId(2) }]);
    assert_eq!(leaders, [(NodeId(1), 2), (NodeId(2), 0)]);
}

#[test]
fn only_eligible_voters_receive_leaders() {
    let transfers = |edit_node: fn(&mut NodeFacts), edit_group: fn(&mut GroupFacts)| {
        let mut cluster = Cluster::new("ab");
        cluster.add_many(4, &[1, 2], edit_group);
        edit_node(cluster.node(2));
        (cluster.plan().decisions.len(), rebalance(&mut cluster, 9))
    };
    assert_eq!(transfers(|node| node.is_settled = false, pin), (2, 2));
    assert_eq!(transfers(|node| node.is_warm = false, pin), (0, 2));
    assert_eq!(transfers(|node| node.can_lead = false, pin), (0, 0));
    assert_eq!(transfers(|node| node.health = NodeHealth::Silent, pin), (0, 0));
    assert_eq!(transfers(|node| node.intent = DRAIN, pin), (0, 0));
    assert_eq!(transfers(|_| (), |group| group.leader_hold = LeaderHold::Manual), (0, 2));
    assert_eq!(transfers(|_| (), |group| group.leader_hold = LeaderHold::Busy), (0, 2));
    assert_eq!(transfers(|_| (), |group| group.outranked = ids(&[2])), (0, 0));
    assert_eq!(transfers(|_| (), |group| group.lagging = ids(&[2])), (0, 0));
    assert_eq!(transfers(|_| (), |group| group.members[1].role = MemberRole::Witness), (0, 0));
    assert_eq!(transfers(|_| (), |group| group.members[1].role = MemberRole::Learner), (0, 0));
    assert_eq!(transfers(|_| (), |group| group.phase = GroupPhase::Deleted), (0, 0));
    assert_eq!(transfers(|_| (), |group| group.placement = prefer_leader("zone=a")), (0, 0));
    assert_eq!(transfers(|_| (), |group| group.placement = prefer_leader("zone=z")), (2, 2));
}

#[test]
fn leadership_transfers_even_out_query_load_and_then_leader_counts() {
    let mut cluster = Cluster::new("---");
    cluster.add_many(3, &[1, 2, 3], |group| group.query_load = 300_000);
    cluster.add_many(3, &[2, 1, 3], |group| group.query_load = 100);
    cluster.add_many(3, &[3, 1, 2], |group| group.query_load = 100);
    cluster.settle();
    assert_eq!((cluster.stats(|node| node.query_load), cluster.transfers), (vec![300_200; 3], 4));
}
