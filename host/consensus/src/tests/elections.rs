//! Tests of leader election.

use super::{
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, config, message, persists, sent, sent_types},
};
use crate::{Effect, GroupInput, Input, RaftMessage, RaftMessageType, RaftState, Role};
use quorate_types::{NodeId, ReplicaId};
use std::time::Duration;

#[test]
fn sole_voter_leads_immediately() {
    let mut lone = LoneReplica::unopened(config());
    let effects = lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters([1])));
    let sequence = persists(&effects).last().expect("the replica votes in the step that opens it").sequence;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(lone.status().role, Role::Leader);
    assert!(effects.contains(&Effect::LeaderEstablished { group: GROUP, term: 2 }), "{effects:?}");
}

#[test]
fn sole_voter_leads_immediately_after_a_restart() {
    let mut cluster = Cluster::new(1, 1);
    for _ in 0..10 {
        cluster.commit(b"before");
    }
    cluster.crash(NodeId(1));
    cluster.start(NodeId(1));
    let start_time = cluster.now;
    assert_eq!(cluster.wait_for_leader(), 1);
    assert!(
        cluster.now < start_time + Duration::from_millis(100),
        "the election does not wait for a timeout"
    );
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([1], index);
    assert_eq!(cluster.machine(1).commands.len(), 11);
}

#[test]
fn new_group_elects_a_leader_within_a_few_heartbeats() {
    for seed in 0..10 {
        let mut cluster = Cluster::new(3, seed);
        cluster.wait_for_leader();
        assert!(cluster.now < Duration::from_millis(250), "seed {seed}: {:?}", cluster.now);
        assert_eq!(cluster.leader_of(GROUP), Some(NodeId(1)), "the voter with the lowest replica ID leads");
    }
}

#[test]
fn new_group_elects_quickly_despite_late_members() {
    let mut cluster = Cluster::without_groups(3, 3);
    let members = voters(1..=3);
    cluster.create(GROUP, &[]);
    for member in &members {
        cluster.open_replica(member.node, RaftState::bootstrap(GROUP, member.replica, members.clone()));
        cluster.run_ms(120);
    }
    cluster.wait_for_leader();
    assert!(cluster.now < Duration::from_millis(700), "{:?}", cluster.now);
}

#[test]
fn restarted_voter_waits_for_its_election_timeout() {
    // A restarted replica must not disrupt the current leader.
    let mut lone = LoneReplica::unopened(config());
    let mut start = RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3));
    start.hard_state.term = 7;
    lone.open(start);
    assert!(sent_types(&lone.ticks(9)).is_empty());
}

#[test]
fn followers_elect_a_new_leader_after_a_crash() {
    let mut cluster = Cluster::new(3, 4);
    let leader = cluster.wait_for_leader();
    cluster.commit(b"before");
    cluster.crash(NodeId(leader));
    let next = cluster.wait_for_leader_excluding(&[leader]);
    assert_ne!(leader, next);
    cluster.commit(b"after");
    cluster.start(NodeId(leader));
    let index = cluster.checks.committed_up_to(GROUP);
    cluster.wait_for_applied(1..=3, index);
}

#[test]
fn leader_without_a_majority_steps_down() {
    let mut cluster = Cluster::new(3, 5);
    let leader = cluster.wait_for_leader();
    cluster.isolate(&[leader]);
    cluster.run_until("steps down", |cluster| cluster.status(leader).role != Role::Leader);
    assert!(cluster.now < Duration::from_secs(4));
}

#[test]
fn rejoining_replica_does_not_depose_the_leader() {
    let mut cluster = Cluster::new(3, 6);
    let leader = cluster.wait_for_leader();
    let isolated = 1 + leader % 3;
    cluster.isolate(&[isolated]);
    cluster.run_ms(10_000);
    let term = cluster.status(leader).term;
    assert_eq!(cluster.status(isolated).term, term, "pre-votes do not increase the term");
    cluster.heal();
    cluster.run_ms(5_000);
    assert_eq!((cluster.leader_of(GROUP), cluster.status(leader).term), (Some(NodeId(leader)), term));
}

#[test]
fn leader_established_is_emitted_only_after_earlier_entries_are_sent_for_applying() {
    let mut lone = LoneReplica::new(3);
    let effects = lone.become_leader();
    let position_of = |wanted: fn(&Effect) -> bool| effects.iter().position(wanted).expect("the effect");
    let role = position_of(|effect| matches!(effect, Effect::RoleChanged { role: Role::Leader, .. }));
    let apply = position_of(|effect| matches!(effect, Effect::Apply { .. }));
    let established = position_of(|effect| matches!(effect, Effect::LeaderEstablished { .. }));
    assert!(role < apply && apply < established);
    let count = effects.iter().filter(|effect| matches!(effect, Effect::LeaderEstablished { .. })).count();
    assert_eq!(count, 1);
}

#[test]
fn role_change_notification_identifies_the_leader() {
    let mut lone = LoneReplica::new(3);
    let effects = lone.receive(message(RaftMessageType::Heartbeat, 3, 8));
    let reported = effects.iter().find_map(|effect| match effect {
        Effect::RoleChanged { role, term, leader, .. } => {
            Some((*role, *term, leader.map(|leader| leader.node)))
        }
        _ => None,
    });
    assert_eq!(reported, Some((Role::Follower, 8, Some(NodeId(3)))));
    assert!(
        lone.receive(message(RaftMessageType::Heartbeat, 3, 8))
            .iter()
            .all(|effect| !matches!(effect, Effect::RoleChanged { .. }))
    );
}

#[test]
fn delayed_raft_worker_does_not_suspect_its_leader() {
    let mut lone = LoneReplica::new(3);
    let heartbeat = || Input::Message(message(RaftMessageType::Heartbeat, 2, 4));
    lone.step_and_persist(vec![heartbeat()]);
    // The clock jumps by a minute, during which the leader's messages were queued.
    lone.now.monotonic += Duration::from_secs(60);
    assert!(!sent_types(&lone.step(vec![])).contains(&RaftMessageType::RequestPreVote));
    let effects = lone.step(vec![heartbeat()]);
    assert!(!sent_types(&effects).contains(&RaftMessageType::RequestPreVote));
    assert_eq!(lone.status().leader.map(|leader| leader.node), Some(NodeId(2)));
}

#[test]
fn elapsed_time_shorter_than_a_tick_accumulates_across_worker_steps() {
    let mut lone = LoneReplica::new(3);
    // Step every 70 ms, with a tick of 100 ms.
    let steps = (1..100).find(|_| {
        lone.now.monotonic += Duration::from_millis(70);
        sent_types(&lone.step(vec![])).contains(&RaftMessageType::RequestPreVote)
    });
    // The first voter of a new group campaigns again after two ticks.
    assert_eq!(steps, Some(3));
}

#[test]
fn candidate_starts_with_a_pre_vote() {
    let mut lone = LoneReplica::new(3);
    let effects = lone.campaign();
    assert!(sent_types(&effects).iter().all(|kind| *kind == RaftMessageType::RequestPreVote));
    assert_eq!(lone.status().term, 1, "the term is unchanged");
    let granted = message(RaftMessageType::RequestPreVoteResponse, 2, 2);
    let effects = lone.step_and_persist(vec![Input::Message(granted)]);
    assert_eq!(sent_types(&effects), [RaftMessageType::RequestVote; 2]);
    assert_eq!(lone.status().term, 2);
}

#[test]
fn unreachable_follower_is_probed() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    lone.propose(1, b"one");
    lone.step(vec![Input::Unreachable { node: NodeId(2) }]);
    let effects = lone.propose(2, b"two");
    let to_two: Vec<&RaftMessage> = sent(&effects).filter(|message| message.to_replica == 2).collect();
    // The leader resumes from the follower's matched index, so it sends both entries.
    assert_eq!(to_two[0].entries.len(), 2);
}

#[test]
fn initial_members_opening_in_sequence_elect_a_leader_without_a_tick() {
    let mut cluster = Cluster::without_groups(3, 1);
    cluster.config.heartbeat_interval = Duration::from_secs(3_600);
    cluster.config.election_timeout = cluster.config.heartbeat_interval * 10;
    (cluster.config.hibernate_after, cluster.config.disk_stall_timeout) =
        (None, cluster.config.election_timeout * 10);
    for node in (1..=3).map(NodeId) {
        cluster.crash(node);
        cluster.start(node);
    }
    for node in 1..=3 {
        cluster.open_replica(NodeId(node), RaftState::bootstrap(GROUP, ReplicaId(node), voters(1..=3)));
        cluster.run_ms(200);
    }
    assert_eq!(cluster.status(1).role, Role::Leader);
    assert_eq!(cluster.status(3).commit, RaftState::BOOTSTRAP.index + 1);
}

#[test]
fn early_campaign_is_skipped_if_a_leader_is_known() {
    let mut lone = LoneReplica::unopened(config());
    let open = Input::Open(Box::new(RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3))));
    lone.step_and_persist(vec![open, Input::Message(message(RaftMessageType::Heartbeat, 2, 2))]);
    assert_eq!(lone.status().role, Role::Follower);
}
