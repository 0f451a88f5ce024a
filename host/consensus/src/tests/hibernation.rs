//! Tests that idle groups hibernate, and wake when needed.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voters},
};
use crate::{Effect, EntryBody, GroupInput, Input, RaftMessageType, RaftState, ReadMode, Role};
use quorate_types::{GroupId, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

/// The idle time after which a group hibernates.
const HIBERNATE_AFTER: Duration = Duration::from_millis(500);

fn cluster(nodes: u64, seed: u64) -> Cluster {
    let mut cluster =
        Cluster::with_config(nodes, seed, |config| config.hibernate_after = Some(HIBERNATE_AFTER));
    cluster.commit(b"before");
    cluster
}

/// Returns the number of hibernating replicas on `node`.
fn hibernating_count(cluster: &Cluster, node: u64) -> usize {
    cluster.nodes[&NodeId(node)].raft_workers.iter().map(|raft_worker| raft_worker.stats().hibernating).sum()
}

/// Runs until the group is hibernating on all of `nodes`.
#[track_caller]
fn wait_for_hibernation(cluster: &mut Cluster, nodes: &[u64]) {
    cluster
        .run_until("hibernating", |cluster| nodes.iter().all(|node| hibernating_count(cluster, *node) == 1));
}

#[test]
fn idle_group_hibernates_on_all_nodes() {
    let mut cluster = cluster(3, 1);
    wait_for_hibernation(&mut cluster, &[1, 2, 3]);
    // Let delayed responses arrive.
    cluster.run_ms(300);
    let before: Vec<_> = cluster.nodes.values().map(|node| node.raft_workers[0].stats()).collect();
    cluster.records_effects = true;
    cluster.run_ms(60_000);
    for (node, before) in cluster.nodes.values().zip(before) {
        assert_eq!(node.raft_workers[0].stats(), before, "a hibernating group causes no work");
    }
    let is_empty = |effect: &Effect| match effect {
        Effect::Send(message) => message.r#type() == RaftMessageType::Beat && message.merged.is_empty(),
        _ => false,
    };
    let other = cluster.effects.iter().find(|(_, effect)| !is_empty(effect));
    assert_eq!(other, None, "only empty beats are sent");
}

#[test]
fn leader_announces_imminent_hibernation_once_per_idle_period() {
    let mut cluster = cluster(3, 11);
    let leader = cluster.wait_for_leader();
    let announcements = |cluster: &Cluster| {
        let announced =
            cluster.effects.iter().filter(|(_, effect)| matches!(effect, Effect::HibernationImminent { .. }));
        announced.map(|(node, _)| *node).collect::<Vec<_>>()
    };
    for _ in 0..2 {
        cluster.commit(b"idle from here on");
        cluster.effects.clear();
        cluster.records_effects = true;
        cluster.run_until("said", |cluster| !announcements(cluster).is_empty());
        assert_eq!(hibernating_count(&cluster, leader), 0, "the leader is still awake");
        let body = EntryBody::ComputeDigest { time_ms: 0 };
        cluster.input(NodeId(leader), Input::group(GROUP, GroupInput::ProposeEntry(body)));
        wait_for_hibernation(&mut cluster, &[1, 2, 3]);
        // One `HibernationImminent` for the idle period that was interrupted by the proposed entry, and one
        // for the period that led to hibernation.
        assert_eq!(announcements(&cluster), [NodeId(leader); 2]);
        cluster.run_ms(60_000);
        assert_eq!(announcements(&cluster).len(), 2, "a hibernating leader announces nothing");
        cluster.records_effects = false;
    }
}

#[test]
fn busy_group_does_not_hibernate() {
    let mut cluster = cluster(3, 2);
    for _ in 0..20 {
        cluster.run_ms(300);
        cluster.commit(b"busy");
        assert_eq!(hibernating_count(&cluster, cluster.leader_of(GROUP).expect("a leader").0), 0);
    }
}

#[test]
fn hibernation_can_be_disabled() {
    let mut cluster = Cluster::with_config(3, 3, |config| config.hibernate_after = None);
    cluster.commit(b"before");
    cluster.run_ms(60_000);
    assert_eq!((1..=3).map(|node| hibernating_count(&cluster, node)).sum::<usize>(), 0);
}

#[test]
fn command_wakes_the_group_which_then_hibernates_again() {
    let mut cluster = cluster(3, 4);
    let leader = cluster.wait_for_leader();
    for _ in 0..3 {
        wait_for_hibernation(&mut cluster, &[1, 2, 3]);
        let (term, before) = (cluster.status(leader).term, cluster.now);
        let request = cluster.propose(leader, b"wake");
        let Answer::Applied { index } = cluster.wait_for_answer(request) else {
            panic!("the command was not applied")
        };
        assert!(cluster.now - before < Duration::from_millis(50), "{:?}", cluster.now - before);
        cluster.wait_for_applied(1..=3, index);
        assert_eq!(cluster.status(leader).term, term, "waking needs no election");
    }
}

#[test]
fn read_on_any_replica_wakes_the_group() {
    for mode in [ReadMode::Linearizable, ReadMode::Lease] {
        let mut cluster = cluster(3, 5);
        let term = cluster.status(1).term;
        for node in 1..=3 {
            wait_for_hibernation(&mut cluster, &[1, 2, 3]);
            let request = cluster.read_with_mode(node, mode);
            assert!(cluster.checks.is_pending(request), "a hibernating leader has no lease");
            assert!(matches!(cluster.wait_for_answer(request), Answer::Read { .. }));
        }
        assert_eq!(cluster.status(1).term, term);
    }
}

#[test]
fn follower_waking_alone_wakes_its_leader_without_campaigning() {
    let mut cluster = cluster(3, 6);
    let leader = cluster.wait_for_leader();
    wait_for_hibernation(&mut cluster, &[1, 2, 3]);
    let term = cluster.status(leader).term;
    // A duplicate of an old heartbeat arrives.
    let follower = 1 + leader % 3;
    let stale_heartbeat = crate::RaftMessage {
        from_replica: leader,
        to_replica: follower,
        from_node: leader,
        to_node: follower,
        ..super::lone::message(RaftMessageType::Heartbeat, leader, term)
    };
    cluster.input(NodeId(follower), Input::Message(stale_heartbeat));
    assert_eq!(hibernating_count(&cluster, follower), 0);
    wait_for_hibernation(&mut cluster, &[1, 2, 3]);
    assert_eq!((cluster.leader_of(GROUP), cluster.status(leader).term), (Some(NodeId(leader)), term));
}

#[test]
fn hibernating_group_replaces_a_dead_leader() {
    for seed in 0..10 {
        let mut cluster = cluster(3, seed);
        let leader = cluster.wait_for_leader();
        wait_for_hibernation(&mut cluster, &[1, 2, 3]);
        let before = cluster.now;
        cluster.crash(NodeId(leader));
        let next = cluster.wait_for_leader_excluding(&[leader]);
        assert_ne!(next, leader);
        assert!(cluster.now - before < Duration::from_secs(5), "seed {seed}: {:?}", cluster.now - before);
        cluster.commit(b"after");
        // The remaining members can hibernate although one node is down.
        let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
        wait_for_hibernation(&mut cluster, &others);
        // The node catches up when it returns.
        cluster.start(NodeId(leader));
        let index = cluster.checks.committed_up_to(GROUP);
        cluster.wait_for_applied([leader], index);
        wait_for_hibernation(&mut cluster, &[1, 2, 3]);
    }
}

#[test]
fn dead_follower_does_not_wake_the_group() {
    let mut cluster = cluster(3, 7);
    let leader = cluster.wait_for_leader();
    let dead = 1 + leader % 3;
    let other = 1 + dead % 3;
    wait_for_hibernation(&mut cluster, &[1, 2, 3]);
    cluster.crash(NodeId(dead));
    for _ in 0..100 {
        cluster.run_ms(300);
        assert_eq!((hibernating_count(&cluster, leader), hibernating_count(&cluster, other)), (1, 1));
    }
}

#[test]
fn group_does_not_hibernate_without_a_majority() {
    let mut cluster = cluster(3, 8);
    let leader = cluster.wait_for_leader();
    for node in (1..=3).filter(|node| *node != leader) {
        cluster.crash(NodeId(node));
    }
    cluster.run_ms(10_000);
    assert_eq!(hibernating_count(&cluster, leader), 0);
    assert_ne!(cluster.status(leader).role, Role::Leader);
}

#[test]
fn isolated_hibernating_leader_is_replaced_and_steps_down() {
    let mut cluster = cluster(3, 9);
    let leader = cluster.wait_for_leader();
    wait_for_hibernation(&mut cluster, &[1, 2, 3]);
    cluster.isolate(&[leader]);
    let next = cluster.wait_for_leader_excluding(&[leader]);
    let request = cluster.propose(next, b"without it");
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    assert_eq!((cluster.status(leader).role, hibernating_count(&cluster, leader)), (Role::Leader, 1));
    // The old leader is still hibernating, and must not serve a read from its stale state.
    let read = cluster.read_with_mode(leader, ReadMode::Lease);
    cluster.run_ms(3_000);
    assert_ne!(cluster.status(leader).role, Role::Leader, "the woken leader has no quorum and steps down");
    cluster.heal();
    let answer = cluster.wait_for_answer(read);
    assert!(matches!(answer, Answer::Read { .. } | Answer::Refused(_)), "{answer:?}");
    let index = cluster.commit(b"together");
    cluster.wait_for_applied(1..=3, index);
    wait_for_hibernation(&mut cluster, &[1, 2, 3]);
    assert_ne!(next, leader);
}

#[test]
fn only_groups_led_by_a_dead_node_wake() {
    const GROUPS: u64 = 30;
    let mut cluster = Cluster::without_groups(3, 10);
    cluster.config.hibernate_after = Some(HIBERNATE_AFTER);
    cluster.config.wakes_per_tick_max = 2;
    for node in 1..=3 {
        cluster.crash(NodeId(node));
        cluster.start(NodeId(node));
    }
    for group in 1..=GROUPS {
        // Each node has the highest priority in a third of the groups.
        let preferred = ReplicaId(1 + group % 3);
        for member in voters(1..=3) {
            let mut start = RaftState::bootstrap(GroupId(group), member.replica, voters(1..=3));
            start.configuration.priorities = [(preferred, 200)].into();
            cluster.open_replica(member.node, start);
        }
    }
    cluster.run_until("all hibernate", |cluster| (1..=3).all(|node| hibernating_count(cluster, node) == 30));
    let led: Vec<GroupId> =
        (1..=GROUPS).map(GroupId).filter(|group| cluster.leader_of(*group) == Some(NodeId(1))).collect();
    assert_eq!(led.len(), 10);
    cluster.crash(NodeId(1));
    let mut awake_max = BTreeMap::new();
    let mut steps = 0;
    while !led.iter().all(|group| cluster.leader_of(*group).is_some_and(|node| node != NodeId(1))) {
        cluster.run_ms(50);
        for node in [2, 3] {
            let awake = 30 - hibernating_count(&cluster, node);
            let max: &mut usize = awake_max.entry(node).or_default();
            *max = awake.max(*max);
        }
        steps += 1;
        assert!(steps < 200, "never");
    }
    assert!(awake_max.values().all(|awake| (1..=10).contains(awake)), "{awake_max:?}");
}

#[test]
fn learner_returning_to_a_hibernating_group_catches_up() {
    let mut cluster = cluster(4, 21);
    let mut members = voters(1..=4);
    let leader = cluster.wait_for_leader();
    let absent = 1 + leader % 4;
    let learner = members.iter_mut().find(|member| member.node.0 == absent).expect("a member");
    learner.role = MemberRole::Learner;
    let request = cluster.change_members(leader, members);
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    cluster.crash(NodeId(absent));
    let others: Vec<u64> = (1..=4).filter(|node| *node != absent).collect();
    let index = cluster.commit(b"missed");
    wait_for_hibernation(&mut cluster, &others);
    cluster.start(NodeId(absent));
    cluster.wait_for_applied([absent], index);
}
