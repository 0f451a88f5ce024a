//! Tests that a leader has at most one snapshot in flight to each follower.

use super::{
    cluster::{GROUP, voters},
    lone::{LoneReplica, config, message},
};
use crate::{
    Command, Effect, GroupInput, Input, RaftMessage, RaftMessageType, RaftState, RaftWorkerConfig, RequestId,
    Role, SnapshotTransferId,
};
use quorate_types::ReplicaId;

/// Makes replica 1 win an election and commit an entry with the help of replica 2 only.
fn become_leader(lone: &mut LoneReplica) {
    lone.campaign();
    let term = lone.status().term + 1;
    for kind in [RaftMessageType::RequestPreVoteResponse, RaftMessageType::RequestVoteResponse] {
        lone.step_and_persist(vec![Input::Message(message(kind, 2, term))]);
    }
    assert_eq!(lone.status().role, Role::Leader);
    commit_and_snapshot(lone);
}

fn commit_and_snapshot(lone: &mut LoneReplica) {
    let last = lone.status().last;
    let acknowledged =
        RaftMessage { index: last.index, ..message(RaftMessageType::AppendResponse, 2, last.term) };
    lone.step_and_persist(vec![Input::Message(acknowledged)]);
    let events = [GroupInput::Applied { index: last.index }, GroupInput::SnapshotTaken(last)];
    lone.step(events.map(|event| Input::group(GROUP, event)).into());
}

/// Delivers a heartbeat response from replica 3, which lacks the log, and returns the snapshot transfer that
/// this starts.
fn next_transfer(lone: &mut LoneReplica) -> Option<SnapshotTransferId> {
    let effects = lone.receive(message(RaftMessageType::HeartbeatResponse, 3, lone.status().term));
    effects.into_iter().find_map(|effect| match effect {
        Effect::SendSnapshot { id, .. } => Some(id),
        _ => None,
    })
}

fn leader_sending_snapshot() -> (LoneReplica, SnapshotTransferId) {
    let mut lone = LoneReplica::unopened(RaftWorkerConfig { log_margin_entries: 0, ..config() });
    lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3)));
    become_leader(&mut lone);
    let id = next_transfer(&mut lone).expect("the log is compacted");
    (lone, id)
}

fn fail_transfer(lone: &mut LoneReplica, id: SnapshotTransferId) {
    lone.step(vec![Input::group(GROUP, GroupInput::SnapshotSent { id, delivered: false })]);
}

#[test]
fn snapshot_transfer_from_an_earlier_term_is_canceled_and_its_failure_ignored() {
    let (mut lone, first) = leader_sending_snapshot();
    let deposed = Input::Message(message(RaftMessageType::Heartbeat, 2, first.term + 1));
    assert!(lone.step_and_persist(vec![deposed]).contains(&Effect::CancelSnapshot(first)));
    become_leader(&mut lone);
    let second = next_transfer(&mut lone).expect("the follower still needs it");
    fail_transfer(&mut lone, first);
    assert_eq!(next_transfer(&mut lone), None);
    fail_transfer(&mut lone, second);
    assert_eq!(next_transfer(&mut lone), Some(second));
    assert!(lone.step(vec![Input::Close { group: GROUP }]).contains(&Effect::CancelSnapshot(second)));
}

#[test]
fn entries_after_a_snapshot_are_not_compacted_while_it_is_being_sent() {
    let (mut lone, id) = leader_sending_snapshot();
    let truncated_after_command = |lone: &mut LoneReplica, request| {
        let command = Command::new("x");
        lone.step_and_persist(vec![Input::command(GROUP, RequestId(request), command)]);
        commit_and_snapshot(lone);
        lone.status().truncated.index
    };
    assert_eq!(truncated_after_command(&mut lone, 1), 2);
    fail_transfer(&mut lone, id);
    assert_eq!(truncated_after_command(&mut lone, 2), 4);
}
