//! Tests of moving replicas off dead nodes, draining nodes and full disks.

use super::*;

#[test]
fn the_most_endangered_groups_are_repaired_first() {
    let mut cluster = Cluster::new("----------");
    cluster.add(&[2, 3, 1]).phase = GroupPhase::Deleted;
    cluster.add(&[2, 3, 4, 1]).members[3].role = MemberRole::Learner;
    cluster.add(&[2, 3, 4, 5, 1]).phase = GroupPhase::Importing;
    cluster.add(&[2, 3, 1]).placement.is_pinned = true;
    cluster.add(&[2, 3, 1]).members[1].role = MemberRole::Witness;
    cluster.node(1).health = NodeHealth::Silent;
    assert_eq!(cluster.next_moves(), []);
    cluster.node(1).health = NodeHealth::Dead;
    assert_eq!(cluster.next_moves().iter().map(|(group, ..)| *group).collect::<Vec<_>>(), [5, 4, 3, 2, 1]);
    cluster.step();
    assert_eq!((cluster.next_moves(), cluster.plan().counts.under_replicated), (vec![], 5));
    cluster.settle();
    assert_eq!(cluster.plan().counts, GroupCounts::default());
}

#[test]
fn repair_proceeds_despite_worse_zone_spread_recently_started_target_and_cooldown() {
    let mut cluster = Cluster::new("abca");
    cluster.add(&[1, 2, 3]).is_cooling_down = true;
    cluster.node(3).health = NodeHealth::Dead;
    cluster.node(4).is_settled = false;
    assert_eq!(cluster.next_moves(), [(1, 3, 4)]);
}

#[test]
fn a_replacement_node_gets_each_replica_in_one_move() {
    let mut cluster = Cluster::new("abcabc");
    cluster.create(200);
    cluster.node(1).health = NodeHealth::Dead;
    cluster.join("a");
    cluster.settle();
    assert_near_mean(&cluster.stats(|node| node.replicas)[1..]);
    assert!(cluster.moves <= 110, "{}", cluster.moves);
}

#[test]
fn group_without_quorum_waits_and_starts_no_move() {
    let mut cluster = Cluster::new("----");
    cluster.add(&[3, 1, 2]);
    (1..=2).for_each(|node| cluster.node(node).health = NodeHealth::Dead);
    let plan = cluster.plan();
    assert_eq!((plan.decisions, plan.waits), (vec![], vec![Wait::NoQuorum { groups: 1 }]));
}

#[test]
fn a_repair_waits_for_a_leader() {
    let mut cluster = Cluster::new("----");
    cluster.add(&[1, 2, 3]);
    cluster.node(1).health = NodeHealth::Dead;
    assert_eq!((cluster.next_moves(), cluster.plan().waits), (vec![], vec![Wait::Election]));
}

#[test]
fn a_repair_preempts_optional_moves() {
    let mut cluster = Cluster::new("-----");
    cluster.facts.settings.moves_max = 2;
    cluster.add_many(20, &[1], |_| ());
    cluster.add(&[2, 3, 4]);
    cluster.step();
    cluster.node(4).health = NodeHealth::Dead;
    let actions: Vec<_> = cluster.plan().decisions.into_iter().map(|decision| decision.action).collect();
    assert_eq!(actions, [PlacementAction::CancelMove]);
    cluster.step();
    assert_eq!(cluster.next_moves(), [(21, 4, 5)]);
}

#[test]
fn a_member_on_an_unregistered_node_is_replaced() {
    let mut cluster = Cluster::new("---");
    cluster.add(&[1, 2, 9]);
    assert_eq!((cluster.next_moves(), cluster.plan().nodes.len()), (vec![(1, 9, 3)], 3));
}

#[test]
fn only_data_replicas_need_engine_and_disk_space() {
    let mut cluster = Cluster::new("-----");
    cluster.add_many(2, &[1, 2, 3], |group| {
        (group.bytes, group.engine_fingerprint) = (4 * GIB, Some(String::new()));
    });
    cluster.group(2).members[2].role = MemberRole::Witness;
    cluster.node(3).health = NodeHealth::Dead;
    cluster.node(4).engine_fingerprint = "other".into();
    (4..=5).for_each(|node| cluster.node(node).disk = disk(70));
    assert_eq!(cluster.next_moves(), [(2, 3, 4)]);
    assert_eq!(cluster.plan().waits, [Wait::NoTarget { rule: PlacementRule::Repair, replicas: 1 }]);
}

#[test]
fn moves_in_flight_reserve_disk_space() {
    let mut cluster = Cluster::new("----");
    cluster.add_many(2, &[1, 2, 3], |group| group.bytes = 2 * GIB);
    cluster.node(3).health = NodeHealth::Dead;
    cluster.node(4).disk = disk(70);
    cluster.step();
    assert_eq!((cluster.moves, cluster.next_moves()), (1, vec![]));
}

#[test]
fn stuck_move_is_canceled_and_its_target_node_becomes_last_resort() {
    let mut cluster = Cluster::new("-----");
    cluster.add(&[1, 2, 3]);
    cluster.node(3).health = NodeHealth::Dead;
    cluster.step();
    let mut dead_target = cluster.clone();
    dead_target.node(4).health = NodeHealth::Dead;
    assert_eq!(dead_target.plan().decisions[0].action, PlacementAction::CancelMove);
    dead_target.group(1).change.as_mut().unwrap().rule = None;
    assert_eq!(dead_target.next_moves(), [(1, 4, 5)], "an operator's change is amended instead");

    cluster.group(1).change.as_mut().unwrap().is_stalled = true;
    cluster.step();
    cluster.group(1).failed_targets = ids(&[4]);
    assert_eq!(cluster.next_moves(), [(1, 3, 5)]);
    cluster.node(5).intent = NodeIntent::Closed;
    assert_eq!(cluster.next_moves(), [(1, 3, 4)]);
}

#[test]
fn drain_respects_its_limit_and_runs_in_drains_only_mode() {
    let mut cluster = Cluster::new("--------");
    cluster.add_many(10, &[2, 3, 4], |_| ());
    cluster.add_many(10, &[1, 2, 3], |group| group.placement.is_pinned = true);
    cluster.node(4).health = NodeHealth::Dead;
    cluster.node(1).intent = NodeIntent::Drain { concurrent_moves_max: 3 };
    let rules = |plan: Plan| plan.decisions.iter().take(8).map(|decision| decision.rule).collect::<Vec<_>>();
    assert_eq!(rules(cluster.plan()), [PlacementRule::Repair; 8]);
    assert_eq!(
        rules(plan(&cluster.facts, PlanOptions { transfers_max: 4, drains_only: true })),
        [PlacementRule::Drain; 3]
    );
    cluster.settle();
    assert_eq!(cluster.stats(|node| node.replicas)[0], 0);
}

#[test]
fn drain_preview_lists_every_replica() {
    let mut cluster = Cluster::new("abcaa");
    cluster.add_many(20, &[1, 2, 3], |_| ());
    cluster.add(&[1, 2, 3, 4, 5]);
    cluster.add(&[2, 3]);
    cluster.facts.catalog.voters = ids(&[1, 2, 3]);
    let steps = |cluster: &Cluster| {
        plan_drain(&cluster.facts, NodeId(1)).into_iter().map(|one| one.step).collect::<Vec<_>>()
    };
    let mut expected: Vec<_> = (0..20).map(|index| DrainStep::MoveTo(NodeId(4 + index % 2))).collect();
    expected.push(DrainStep::Blocked(Problem::NoTarget { node: NodeId(1), obstacles: vec![] }));
    expected.push(DrainStep::MoveTo(NodeId(4)));
    assert_eq!(steps(&cluster), expected);
    cluster.node(1).intent = DRAIN;
    cluster.step();
    assert_eq!(steps(&cluster)[0], DrainStep::InFlight(Some(NodeId(4))));
}

#[test]
fn no_more_replicas_than_necessary_are_moved_off_full_disk() {
    let mut cluster = Cluster::new("--");
    cluster.node(2).is_settled = false;
    [GIB, 2 * GIB, GIB].into_iter().for_each(|bytes| cluster.add(&[1]).bytes = bytes);
    cluster.node(1).disk = disk(90);
    assert_eq!(cluster.next_moves(), []);
    cluster.node(1).disk = disk(95);
    assert_eq!(cluster.next_moves(), [(2, 1, 2)]);
    cluster.node(2).disk = disk(81);
    assert_eq!(cluster.next_moves(), []);
    assert!(cluster.plan().waits.contains(&Wait::FullDisks(ids(&[1, 2]))));
}

#[test]
fn dead_joining_member_is_replaced_before_dead_existing_member() {
    let mut cluster = Cluster::new("-----");
    let group = cluster.add(&[1, 2, 3, 4]);
    let wanted = group.members.clone();
    group.members.pop();
    group.change = Some(ChangeFacts { wanted, leaving: Vec::new(), rule: None, is_stalled: false });
    [3, 4].into_iter().for_each(|node| cluster.node(node).health = NodeHealth::Dead);
    assert_eq!(cluster.next_moves(), [(1, 4, 5)]);
}
