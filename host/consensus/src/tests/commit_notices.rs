//! Tests of how followers learn the commit index.

use super::{
    cluster::GROUP,
    lone::{Lone, message, sent},
};
use crate::{Command, Effect, GroupInput, Input, RaftMessage, RaftMessageType, RequestId};
use bytes::Bytes;

/// Whether the effects include a commit notice, which is an append without entries.
fn tells(effects: &[Effect]) -> bool {
    let mut appends = sent(effects).filter(|message| message.r#type() == RaftMessageType::Append);
    appends.any(|message| message.entries.is_empty())
}

/// Returns a leader whose followers know its commit index, and that has sent no notice since the last tick.
fn leader() -> Lone {
    let mut lone = Lone::new(3);
    lone.lead();
    lone.tick();
    lone
}

fn propose(lone: &mut Lone, request: u64) {
    let command = Command::new("x");
    lone.step_and_persist(vec![Input::command(GROUP, RequestId(request), command)]);
}

/// Delivers replica 2's acknowledgment of the log up to `index`.
fn acknowledge(lone: &mut Lone, index: u64) -> Vec<Effect> {
    let answer = message(RaftMessageType::AppendResponse, 2, lone.status().term);
    let effects = lone.step_and_persist(vec![Input::Message(RaftMessage { index, ..answer })]);
    assert_eq!(lone.status().commit, index);
    effects
}

#[test]
fn followers_are_told_of_a_commit_unless_entries_on_their_way_will_tell() {
    let mut lone = leader();
    let before = lone.status().last.index;
    (1..=3).for_each(|request| propose(&mut lone, request));
    assert!(!tells(&acknowledge(&mut lone, before + 1)), "other entries are in flight");
    assert!(tells(&acknowledge(&mut lone, before + 3)), "no other message would carry the commit index");
}

#[test]
fn followers_are_told_once_a_tick_or_when_one_of_them_reads() {
    let mut lone = leader();
    let before = lone.status().last.index;
    propose(&mut lone, 1);
    assert!(tells(&acknowledge(&mut lone, before + 1)));
    propose(&mut lone, 2);
    assert!(!tells(&acknowledge(&mut lone, before + 2)));
    let effects = lone.tick();
    assert!(!tells(&effects), "the heartbeat carries the commit index");
    assert!(sent(&effects).any(|message| message.to_replica == 2 && message.commit == before + 2));

    lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: before + 2 })]);
    propose(&mut lone, 3);
    assert!(!tells(&acknowledge(&mut lone, before + 3)));
    let context = Bytes::from_static(b"0123456789abcdef");
    let read = RaftMessage { context, ..message(RaftMessageType::ReadIndex, 3, 0) };
    assert!(tells(&lone.receive(read)));

    lone.tick();
    propose(&mut lone, 4);
    assert!(tells(&acknowledge(&mut lone, before + 4)), "the last heartbeat carried no new commit index");
}
