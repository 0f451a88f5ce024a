//! Tests of spreading voters over failure domains, and of the leader preference.

use super::*;

#[test]
fn voters_spread_over_zones_and_then_racks() {
    let mut cluster = Cluster::new("-----");
    for (node, (zone, rack)) in (1..).zip([("a", 1), ("a", 1), ("a", 1), ("a", 2), ("b", 1)]) {
        cluster.node(node).labels = format!("zone={zone},rack={rack}").parse().unwrap();
    }
    cluster.add(&[1, 2, 3]);
    for expected in [(1, 3, 5), (1, 2, 4)] {
        assert_eq!(cluster.next_moves(), [expected]);
        cluster.step();
        assert_eq!(cluster.plan().counts.badly_spread, 1);
        cluster.finish(|| true);
    }
    assert_eq!((cluster.next_moves(), cluster.plan().counts.badly_spread), (vec![], 0));
}

#[test]
fn data_replicas_of_witness_group_use_different_zones() {
    let mut cluster = Cluster::new("aabb");
    cluster.add(&[1, 2, 3]).members[2].role = MemberRole::Witness;
    assert_eq!(cluster.next_moves(), [(1, 2, 4)]);
}

#[test]
fn exempt_groups_are_not_moved_to_improve_zone_spread() {
    let mut base = Cluster::new("aabcc");
    base.add(&[1, 2, 3]);
    assert_eq!(base.next_moves(), [(1, 2, 4)]);
    let edits: [fn(&mut Cluster); 10] = [
        |cluster| cluster.group(1).placement.is_pinned = true,
        |cluster| cluster.group(1).placement = spread_over(&[]),
        |cluster| cluster.group(1).phase = GroupPhase::Deleted,
        |cluster| cluster.group(1).phase = GroupPhase::Importing,
        |cluster| cluster.group(1).members[1].role = MemberRole::Learner,
        |cluster| cluster.group(1).lagging = ids(&[3]),
        |cluster| cluster.group(1).leader = None,
        |cluster| cluster.node(5).health = NodeHealth::Silent,
        |cluster| cluster.node(5).is_settled = false,
        |cluster| (1..=2).for_each(|node| cluster.node(node).intent = NodeIntent::Closed),
    ];
    for (case, edit) in edits.iter().enumerate() {
        let mut cluster = base.clone();
        edit(&mut cluster);
        assert_eq!(cluster.next_moves(), [], "case {case}");
    }
}

#[test]
fn labeling_nodes_one_by_one_moves_nothing() {
    let mut cluster = Cluster::new("------");
    cluster.create(20);
    for (node, zone) in (1..).zip("abcabc".chars()) {
        cluster.node(node).labels = format!("zone={zone}").parse().unwrap();
        assert_eq!(cluster.next_moves(), []);
    }
}

#[test]
fn unlabeled_node_takes_no_voter_from_well_spread_group() {
    let mut cluster = Cluster::new("abc-");
    cluster.create(30);
    let plan = cluster.plan();
    assert_eq!(
        (plan.decisions, plan.waits),
        (vec![], vec![Wait::UnlabelledNodes { key: "zone".into(), nodes: ids(&[4]) }])
    );
}

#[test]
fn leader_preference_moves_one_replica_per_group_and_balancing_does_not_undo_it() {
    let mut cluster = Cluster::new("abcd");
    cluster.add_many(30, &[1, 2, 3], |group| group.placement = prefer_leader("zone=d"));
    assert_eq!(cluster.plan().counts.misplaced_leaders, 30);
    cluster.settle();
    assert_eq!((cluster.moves, cluster.stats(|node| node.leaders)), (30, vec![0, 0, 0, 30]));
}
