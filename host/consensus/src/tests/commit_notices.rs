//! Tests of how followers learn the commit index.

use super::{
    cluster::GROUP,
    lone::{LoneReplica, message, sent},
};
use crate::{Command, Effect, GroupInput, Input, RaftMessage, RaftMessageType, RequestId};
use bytes::Bytes;

/// Whether the effects include a commit notice, which is an append without entries.
fn has_commit_notice(effects: &[Effect]) -> bool {
    let mut appends = sent(effects).filter(|message| message.r#type() == RaftMessageType::Append);
    appends.any(|message| message.entries.is_empty())
}

/// Returns a leader whose followers know its commit index, and that has sent no notice since the last tick.
fn leader() -> LoneReplica {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    lone.tick();
    lone
}

fn propose(lone: &mut LoneReplica, request: u64) {
    let command = Command::new("x");
    lone.step_and_persist(vec![Input::command(GROUP, RequestId(request), command)]);
}

/// Delivers replica 2's acknowledgment of the log up to `index`.
fn acknowledge(lone: &mut LoneReplica, index: u64) -> Vec<Effect> {
    let answer = message(RaftMessageType::AppendResponse, 2, lone.status().term);
    let effects = lone.step_and_persist(vec![Input::Message(RaftMessage { index, ..answer })]);
    assert_eq!(lone.status().commit, index);
    effects
}

#[test]
fn commit_notice_is_skipped_while_entries_are_in_flight() {
    let mut lone = leader();
    let before = lone.status().last.index;
    (1..=3).for_each(|request| propose(&mut lone, request));
    assert!(!has_commit_notice(&acknowledge(&mut lone, before + 1)), "other entries are in flight");
    assert!(
        has_commit_notice(&acknowledge(&mut lone, before + 3)),
        "no other message would carry the commit index"
    );
}

#[test]
fn commit_index_is_sent_separately_at_most_once_per_tick_except_for_reads() {
    let mut lone = leader();
    let before = lone.status().last.index;
    propose(&mut lone, 1);
    assert!(has_commit_notice(&acknowledge(&mut lone, before + 1)));
    propose(&mut lone, 2);
    assert!(!has_commit_notice(&acknowledge(&mut lone, before + 2)));
    let effects = lone.tick();
    assert!(!has_commit_notice(&effects), "the heartbeat carries the commit index");
    assert!(sent(&effects).any(|message| message.to_replica == 2 && message.commit == before + 2));

    lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: before + 2 })]);
    propose(&mut lone, 3);
    assert!(!has_commit_notice(&acknowledge(&mut lone, before + 3)));
    let context = Bytes::from_static(b"0123456789abcdef");
    let read = RaftMessage { context, ..message(RaftMessageType::ReadIndex, 3, 0) };
    assert!(has_commit_notice(&lone.receive(read)));

    lone.tick();
    propose(&mut lone, 4);
    assert!(
        has_commit_notice(&acknowledge(&mut lone, before + 4)),
        "the last heartbeat carried no new commit index"
    );
}
