//! Tests of lease reads, and of the followers' promises not to vote on which they depend.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, message, sent, sent_types},
};
use crate::{
    Effect, GroupInput, Input, RaftMessage, RaftMessageType, RaftState, RaftWorkerConfig, ReadMode, Request,
    RequestId, Role,
};
use quorate_types::{NodeId, ReplicaId};
use std::time::Duration;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Submits a lease read, and returns whether it is answered in the same step.
fn serves_lease_read(lone: &mut LoneReplica, request: u64) -> bool {
    let request = RequestId(request);
    let effects = lone.step(vec![Input::request(GROUP, request, Request::Read(ReadMode::Lease))]);
    effects.iter().any(|effect| matches!(effect, Effect::ReadReady { request: read, .. } if *read == request))
}

/// Returns a leader of three voters that has just sent heartbeats, and their timestamp.
fn leader() -> (LoneReplica, u64) {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let effects = lone.tick();
    let heartbeats = sent(&effects).filter(|message| message.r#type() == RaftMessageType::Heartbeat);
    let timestamps: Vec<u64> = heartbeats.map(|message| message.sent_stamp).collect();
    assert!(timestamps[0] > 0 && timestamps.len() == 2, "{timestamps:?}");
    (lone, timestamps[0])
}

fn acknowledge_heartbeat(lone: &mut LoneReplica, from: u64, timestamp: u64) {
    let term = lone.status().term;
    lone.receive(RaftMessage {
        sent_stamp: timestamp,
        ..message(RaftMessageType::HeartbeatResponse, from, term)
    });
}

#[test]
fn majority_acknowledgment_grants_a_lease() {
    let (mut lone, timestamp) = leader();
    assert!(!serves_lease_read(&mut lone, 1), "no follower has acknowledged a heartbeat");
    acknowledge_heartbeat(&mut lone, 3, timestamp);
    assert!(serves_lease_read(&mut lone, 2));
}

#[test]
fn lease_duration_is_the_election_timeout_minus_a_safety_margin() {
    let (mut lone, timestamp) = leader();
    acknowledge_heartbeat(&mut lone, 3, timestamp);
    lone.now.monotonic += ms(899);
    assert!(serves_lease_read(&mut lone, 1));
    lone.now.monotonic += ms(1);
    assert!(!serves_lease_read(&mut lone, 2));
}

#[test]
fn lease_starts_when_the_heartbeat_was_sent() {
    let (mut lone, timestamp) = leader();
    lone.now.monotonic += ms(890);
    acknowledge_heartbeat(&mut lone, 2, timestamp);
    assert!(serves_lease_read(&mut lone, 1));
    lone.now.monotonic += ms(10);
    assert!(!serves_lease_read(&mut lone, 2));
    // A late acknowledgment of the same heartbeat does not extend the lease.
    acknowledge_heartbeat(&mut lone, 3, timestamp);
    assert!(!serves_lease_read(&mut lone, 3));
    acknowledge_heartbeat(&mut lone, 3, timestamp + 500_000_000);
    assert!(!serves_lease_read(&mut lone, 4), "a timestamp in the future is ignored");
}

#[test]
fn lease_is_limited_by_a_followers_shorter_election_timeout() {
    let (mut lone, timestamp) = leader();
    let response = message(RaftMessageType::HeartbeatResponse, 3, lone.status().term);
    lone.receive(RaftMessage { sent_stamp: timestamp, promise_ms: 500, ..response });
    lone.now.monotonic += ms(399);
    assert!(serves_lease_read(&mut lone, 1));
    lone.now.monotonic += ms(1);
    assert!(!serves_lease_read(&mut lone, 2));
}

/// An operator is increasing the election timeout, and only the leader has the new value so far.
#[test]
fn leader_with_longer_election_timeout_serves_no_stale_reads() {
    let mut cluster = Cluster::new(3, 1);
    cluster.commit(b"before");
    cluster.config.election_timeout = ms(10_000);
    cluster.crash(NodeId(1));
    cluster.start(NodeId(1));
    cluster.run_ms(1_000);
    let leader = cluster.wait_for_leader();
    let request = cluster.transfer(NodeId(leader), Some(ReplicaId(1)));
    assert!(matches!(cluster.wait_for_answer(request), Answer::Transferred { .. }));
    assert_eq!(cluster.wait_for_leader(), 1);
    cluster.run_ms(500);
    cluster.isolate(&[1]);
    let other = cluster.wait_for_leader_excluding(&[1]);
    let request = cluster.propose(other, b"after");
    assert!(matches!(cluster.wait_for_answer(request), Answer::Applied { .. }));
    assert_eq!(cluster.status(1).role, Role::Leader, "the old leader has not stepped down yet");
    let read = cluster.read_with_mode(1, ReadMode::Lease);
    assert!(cluster.checks.is_pending(read), "the read needs a quorum");
}

#[test]
fn read_without_a_lease_falls_back_to_read_index() {
    let (mut lone, _) = leader();
    let effects = lone.step(vec![Input::request(GROUP, RequestId(1), Request::Read(ReadMode::Lease))]);
    assert_eq!(sent_types(&effects), [RaftMessageType::Heartbeat; 2]);
    let mut cluster = Cluster::new(3, 1);
    cluster.commit(b"written");
    for node in 1..=3 {
        let request = cluster.read_with_mode(node, ReadMode::Lease);
        assert!(matches!(cluster.wait_for_answer(request), Answer::Read { .. }), "node {node}");
    }
}

#[test]
fn lease_does_not_carry_over_to_a_new_term() {
    let (mut lone, timestamp) = leader();
    acknowledge_heartbeat(&mut lone, 2, timestamp);
    let term = lone.status().term;
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, term + 1))]);
    assert!(!serves_lease_read(&mut lone, 1));
    lone.now.monotonic += ms(1_000);
    lone.become_leader();
    assert_eq!(lone.status().role, Role::Leader);
    assert!(!serves_lease_read(&mut lone, 2), "the acknowledgments belong to an earlier term");
}

#[test]
fn leadership_transfer_forfeits_the_lease_for_the_term() {
    let (mut lone, timestamp) = leader();
    acknowledge_heartbeat(&mut lone, 2, timestamp);
    lone.step(vec![Input::request(GROUP, RequestId(1), Request::TransferLeader { to: Some(ReplicaId(3)) })]);
    assert!(!serves_lease_read(&mut lone, 2));
    for _ in 0..12 {
        acknowledge_heartbeat(&mut lone, 2, timestamp);
        lone.tick();
    }
    assert_eq!(lone.status().role, Role::Leader, "the transfer has failed");
    // The `TimeoutNow` message may still arrive, so new acknowledgments grant no lease.
    let timestamp = u64::try_from(lone.now.monotonic.as_micros()).expect("small") + 1;
    acknowledge_heartbeat(&mut lone, 2, timestamp);
    assert!(!serves_lease_read(&mut lone, 3));
}

#[test]
fn no_lease_during_a_membership_change() {
    let (mut lone, timestamp) = leader();
    acknowledge_heartbeat(&mut lone, 2, timestamp);
    let (request, members) = (RequestId(1), voters(1..=4));
    lone.step(vec![Input::request(
        GROUP,
        request,
        Request::ChangeMembers { members, promote_when_caught_up: false, replacing: None },
    )]);
    assert!(!serves_lease_read(&mut lone, 2));
}

#[test]
fn sole_voter_always_has_a_lease() {
    let mut lone = LoneReplica::new(1);
    lone.step_and_persist(vec![]);
    let sequence = lone.status().term;
    lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert!(serves_lease_read(&mut lone, 1));
}

fn vote_request(term: u64) -> RaftMessage {
    RaftMessage {
        index: 99,
        log_term: term - 1,
        commit: 1,
        commit_term: 1,
        ..message(RaftMessageType::RequestVote, 3, term)
    }
}

/// Delivers replica 3's vote request for `term`, and returns whether the vote is granted.
fn grants_vote(lone: &mut LoneReplica, term: u64) -> bool {
    let effects = lone.step_and_persist(vec![Input::Message(vote_request(term))]);
    sent(&effects).any(|message| message.r#type() == RaftMessageType::RequestVoteResponse && !message.reject)
}

#[test]
fn follower_withholds_votes_for_an_election_timeout() {
    for (wait_ms, expected) in [(0, false), (999, false), (1_000, true)] {
        let mut lone = LoneReplica::new(3);
        lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, 5))]);
        for _ in 0..wait_ms / 100 {
            lone.tick();
        }
        lone.now.monotonic += ms(wait_ms % 100);
        assert_eq!(grants_vote(&mut lone, 6), expected, "after {wait_ms} ms");
    }
}

#[test]
fn catching_up_on_ticks_does_not_let_a_follower_vote_early() {
    let mut lone = LoneReplica::new(3);
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, 5))]);
    // The Raft worker was delayed, so it processes the heartbeat and catches up on ticks in the same step.
    lone.now.monotonic += ms(60_000);
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, 5))]);
    for _ in 0..9 {
        assert!(!sent_types(&lone.tick()).contains(&RaftMessageType::RequestPreVote));
        assert!(!grants_vote(&mut lone, 6));
    }
}

#[test]
fn restarted_voter_withholds_votes_for_an_election_timeout() {
    let restarted = |term| {
        let mut lone = LoneReplica::unopened(super::lone::config());
        let mut start = RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3));
        start.hard_state.term = term;
        lone.open(start);
        lone
    };
    let mut lone = restarted(5);
    lone.now.monotonic += ms(999);
    assert!(!grants_vote(&mut lone, 6), "the replica may have acknowledged a heartbeat before its restart");
    lone.now.monotonic += ms(1);
    assert!(grants_vote(&mut lone, 6));
    assert!(grants_vote(&mut restarted(1), 2), "a new replica has made no promise");
}

#[test]
fn follower_votes_for_a_transfer_target_despite_the_lease() {
    let mut lone = LoneReplica::new(3);
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, 5))]);
    let transfer_request = RaftMessage { context: "CampaignTransfer".into(), ..vote_request(6) };
    let effects = lone.step_and_persist(vec![Input::Message(transfer_request)]);
    assert!(
        sent(&effects)
            .any(|message| message.r#type() == RaftMessageType::RequestVoteResponse && !message.reject)
    );
}

#[test]
fn isolated_leaders_lease_expires_before_the_next_election() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(3, seed);
        cluster.commit(b"before");
        cluster.run_ms(1_500);
        let leader = cluster.wait_for_leader();
        for node in 1..=3 {
            // The isolated leader has the slowest clock, which is the worst case.
            cluster.clock_rate_per_mille.insert(NodeId(node), if node == leader { 1_000 } else { 1_080 });
        }
        cluster.run_ms(1_500);
        cluster.isolate(&[leader]);
        let mut read = 0;
        // The cluster checks every read against the highest index committed before it began.
        for _ in 0..300 {
            cluster.run_ms(10);
            let request = cluster.read_with_mode(leader, ReadMode::Lease);
            read += u32::from(!cluster.checks.is_pending(request));
            if let Some(other) = cluster.leader_of(GROUP).filter(|other| other.0 != leader) {
                cluster.propose(other.0, b"after");
            }
        }
        assert!((50..95).contains(&read), "seed {seed}: {read} reads");
        assert_ne!(cluster.wait_for_leader_excluding(&[leader]), leader);
    }
}

#[test]
fn invalid_lease_margin_is_refused() {
    for lease_margin in [Duration::ZERO, ms(1_000)] {
        let config = RaftWorkerConfig { lease_margin, ..super::lone::config() };
        assert_eq!(config.check().expect_err("refused").field, "lease_margin");
    }
}
