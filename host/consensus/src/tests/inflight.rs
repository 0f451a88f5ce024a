//! Tests that the appends in flight to a follower are bounded by count and by bytes.

use super::{
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, config, message, sent},
};
use crate::{
    Command, Effect, GroupInput, Input, RaftMessage, RaftMessageType, RaftState, RaftWorkerConfig, RequestId,
};
use quorate_types::{NodeId, ReplicaId};

const KIB: usize = 1 << 10;

/// Returns the non-empty appends sent to replica `to`.
fn appends(effects: &[Effect], to: u64) -> Vec<&RaftMessage> {
    let appends = sent(effects).filter(|message| {
        message.r#type() == RaftMessageType::Append && message.to_replica == to && !message.entries.is_empty()
    });
    appends.collect()
}

fn bytes(message: &RaftMessage) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}

/// Runs a leader of three voters, of which replica 2 acknowledges everything and replica 3 nothing. Returns
/// the appends sent to replica 3.
fn appends_to_dead_follower(change: impl FnOnce(&mut RaftWorkerConfig)) -> Vec<RaftMessage> {
    let mut config = config();
    config.entry_bytes_max = 4 * KIB;
    config.append_bytes_max = 8 * KIB;
    config.waiting_bytes_max = 64 * KIB;
    change(&mut config);
    let mut lone = LoneReplica::unopened(config);
    lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3)));
    lone.become_leader();
    let mut to_three = Vec::new();
    for request in 0..500 {
        let command = Command::new(vec![7; 3 * KIB]);
        let effects = lone.step_and_persist(vec![Input::command(GROUP, RequestId(request), command)]);
        to_three.extend(appends(&effects, 3).into_iter().cloned());
        let status = lone.status();
        let mut answer = message(RaftMessageType::AppendResponse, 2, status.term);
        answer.index = status.last.index;
        let effects = lone.step_and_persist(vec![Input::Message(answer)]);
        to_three.extend(appends(&effects, 3).into_iter().cloned());
    }
    to_three
}

#[test]
fn appends_to_a_dead_follower_respect_the_byte_limit() {
    let sent = appends_to_dead_follower(|config| config.inflight_bytes_max = 80 * KIB);
    let total: usize = sent.iter().map(bytes).sum();
    assert_eq!(sent.len(), 10, "the window assumes 8 KiB per message");
    assert!(total <= 80 * KIB, "{total} bytes");
}

#[test]
fn appends_to_a_dead_follower_respect_the_message_limit() {
    let sent = appends_to_dead_follower(|config| config.inflight_messages_max = 3);
    assert_eq!(sent.len(), 3);
}

#[test]
fn inflight_byte_limit_below_message_size_allows_one_message() {
    let sent = appends_to_dead_follower(|config| config.inflight_bytes_max = 1);
    assert_eq!(sent.len(), 1);
}

#[test]
fn unsent_entries_of_a_slow_follower_stay_cached() {
    let mut config = config();
    config.inflight_messages_max = 2;
    config.log_cache_bytes_max = 4 * KIB;
    let mut lone = LoneReplica::unopened(config);
    lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3)));
    lone.become_leader();
    let mut answers = Vec::new();
    for replica in [2, 3] {
        let mut answer = message(RaftMessageType::AppendResponse, replica, lone.status().term);
        answer.index = lone.status().last.index;
        answers.push(answer);
    }
    lone.step_and_persist(answers.iter().cloned().map(Input::Message).collect());
    for request in 0..50 {
        let command = Command::new(vec![7; 3 * KIB]);
        lone.step_and_persist(vec![Input::command(GROUP, RequestId(request), command)]);
        answers[0].index = lone.status().last.index;
        lone.step_and_persist(vec![Input::Message(answers[0].clone())]);
        lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: lone.status().commit })]);
    }
    // Replica 3 acknowledges two entries, which makes room in its window of in-flight appends.
    answers[1].index += 2;
    let effects = lone.step(vec![Input::Message(answers[1].clone())]);
    assert!(!appends(&effects, 3).is_empty(), "{effects:?}");
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Fetch { .. })), "{effects:?}");
}

#[test]
fn follower_catches_up_despite_a_small_inflight_byte_limit() {
    let mut cluster = Cluster::with_config(3, 5, |config| {
        config.entry_bytes_max = KIB;
        config.append_bytes_max = KIB;
        config.inflight_bytes_max = 2 * KIB;
    });
    let leader = cluster.wait_for_leader();
    let slow = 1 + leader % 3;
    cluster.isolate(&[slow]);
    let mut index = 0;
    for _ in 0..60 {
        index = cluster.commit(&[1; 700]);
    }
    cluster.heal();
    cluster.wait_for_applied([slow], index);
    assert_eq!(cluster.leader_of(GROUP), Some(NodeId(leader)));
}

#[test]
fn zero_inflight_byte_limit_is_invalid() {
    let mut config = config();
    config.inflight_bytes_max = 0;
    assert_eq!(config.check().expect_err("refused").field, "inflight_bytes_max");
}
