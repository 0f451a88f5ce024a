//! Tests of linearizable reads.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP},
    lone::{LoneReplica, message, refusals, sent, sent_types},
};
use crate::{
    Effect, GroupInput, Input, RaftMessage, RaftMessageType, RaftState, ReadMode, Refusal, Request, RequestId,
};
use bytes::Bytes;
use quorate_types::{NodeId, ReplicaId};

fn read(request: u64) -> Input {
    Input::request(GROUP, RequestId(request), Request::Read(ReadMode::Linearizable))
}

/// Returns the context of each `ReadIndex` request sent to the leader.
fn read_index_contexts(effects: &[Effect]) -> Vec<Bytes> {
    let reads = sent(effects).filter(|message| message.r#type() == RaftMessageType::ReadIndex);
    reads.map(|message| message.context.clone()).collect()
}

fn ready_reads(effects: &[Effect]) -> Vec<(u64, u64)> {
    let reads = effects.iter().filter_map(|effect| match effect {
        Effect::ReadReady { request, index, .. } => Some((request.0, *index)),
        _ => None,
    });
    reads.collect()
}

/// Creates a replica that follows replica 2 in term 3.
fn follower() -> LoneReplica {
    let mut lone = LoneReplica::new(3);
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, 3))]);
    lone
}

fn read_index_response(context: &Bytes, index: u64) -> RaftMessage {
    RaftMessage { index, context: context.clone(), ..message(RaftMessageType::ReadIndexResponse, 2, 3) }
}

#[test]
fn any_replica_serves_reads() {
    let mut cluster = Cluster::new(3, 1);
    let index = cluster.commit(b"written");
    for node in 1..=3 {
        let request = cluster.read(node);
        let Answer::Read { index: read_index } = cluster.wait_for_answer(request) else {
            panic!("the read failed")
        };
        assert!(read_index >= index);
    }
}

#[test]
fn single_voter_answers_read_in_the_same_step() {
    let mut lone = LoneReplica::new(1);
    lone.step_and_persist(vec![]);
    let sequence = lone.status().term;
    lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(ready_reads(&lone.step(vec![read(1)])), [(1, 2)]);
}

#[test]
fn concurrent_reads_share_one_read_index_request() {
    let mut lone = follower();
    let effects = lone.step((1..=50).map(read).collect());
    let contexts = read_index_contexts(&effects);
    assert_eq!(contexts.len(), 1);
    let effects = lone.receive(read_index_response(&contexts[0], 1));
    assert_eq!(ready_reads(&effects).len(), 50);
}

#[test]
fn reads_beyond_the_in_flight_limit_are_batched() {
    let mut lone = follower();
    let contexts: Vec<Bytes> =
        (1..=20).flat_map(|request| read_index_contexts(&lone.step(vec![read(request)]))).collect();
    assert_eq!(contexts.len(), 4);
    let effects = lone.receive(read_index_response(&contexts[0], 1));
    assert_eq!(ready_reads(&effects), [(1, 1)]);
    assert_eq!(read_index_contexts(&effects).len(), 1, "all queued reads share one request");
}

#[test]
fn read_index_response_also_completes_earlier_reads() {
    let mut lone = follower();
    let contexts: Vec<Bytes> =
        (1..=3).flat_map(|request| read_index_contexts(&lone.step(vec![read(request)]))).collect();
    assert_eq!(ready_reads(&lone.receive(read_index_response(&contexts[1], 1))), [(1, 1), (2, 1)]);
    assert_eq!(ready_reads(&lone.receive(read_index_response(&contexts[1], 1))), [], "once");
}

#[test]
fn lost_read_index_request_is_retried() {
    let mut lone = follower();
    let first = read_index_contexts(&lone.step(vec![read(1)]));
    let mut retries = Vec::new();
    for _ in 0..8 {
        // The leader keeps sending heartbeats.
        let mut effects = lone.receive(message(RaftMessageType::Heartbeat, 2, 3));
        effects.extend(lone.tick());
        retries.extend(read_index_contexts(&effects));
    }
    assert_eq!(retries.len(), 1);
    assert_ne!(first, retries);
    assert_eq!(ready_reads(&lone.receive(read_index_response(&retries[0], 1))), [(1, 1)]);
}

#[test]
fn read_index_response_to_a_request_from_before_a_restart_is_ignored() {
    let mut lone = follower();
    let before = read_index_contexts(&lone.step(vec![read(1)]));
    let other = crate::RaftWorkerConfig::new(NodeId(1), 2);
    let mut lone = LoneReplica::unopened(other);
    lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), super::cluster::voters(1..=3)));
    lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, 3))]);
    assert_eq!(read_index_contexts(&lone.step(vec![read(1)])).len(), 1);
    assert_eq!(ready_reads(&lone.receive(read_index_response(&before[0], 1))), []);
}

#[test]
fn reads_wait_for_a_leader_then_time_out() {
    let mut lone = LoneReplica::new(3);
    assert!(lone.step(vec![read(1)]).is_empty());
    let effects = lone.receive(message(RaftMessageType::Heartbeat, 2, 3));
    let sequence = super::lone::persists(&effects).last().expect("a write").sequence;
    assert_eq!(
        read_index_contexts(&effects).len()
            + read_index_contexts(&lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]))
                .len(),
        1
    );

    let mut lone = LoneReplica::new(3);
    lone.step(vec![read(2)]);
    let refused = refusals(&lone.ticks(30));
    assert_eq!(refused, [(2, Refusal::Unavailable { cause: "it has no leader" })]);
}

#[test]
fn reads_are_retried_with_the_new_leader() {
    let mut cluster = Cluster::new(3, 3);
    let leader = cluster.wait_for_leader();
    let follower = 1 + leader % 3;
    cluster.isolate(&[leader]);
    let on_follower = cluster.read(follower);
    let on_leader = cluster.read(leader);
    cluster.wait_for_leader_excluding(&[leader]);
    assert!(matches!(cluster.wait_for_answer(on_follower), Answer::Read { .. }));
    cluster.heal();
    let answer = cluster.wait_for_answer(on_leader);
    assert!(
        matches!(answer, Answer::Read { .. } | Answer::Refused(Refusal::Unavailable { .. })),
        "{answer:?}"
    );
}

#[test]
fn reads_beyond_the_queue_limit_are_refused() {
    let mut config = super::lone::config();
    config.waiting_reads_max = 3;
    let mut lone = LoneReplica::unopened(config);
    lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), super::cluster::voters(1..=3)));
    let effects = lone.step((1..=5).map(read).collect());
    let refused = refusals(&effects);
    assert_eq!(refused.len(), 2);
    assert_eq!(refused[0], (4, Refusal::TooManyReads { waiting_reads_max: 3 }));
}

#[test]
fn closing_refuses_pending_reads() {
    let mut lone = follower();
    lone.step(vec![read(1)]);
    lone.step((2..=9).map(read).collect());
    let effects = lone.step(vec![Input::Close { group: GROUP }]);
    assert_eq!(refusals(&effects).len(), 9);
    assert!(sent_types(&effects).is_empty());
}
