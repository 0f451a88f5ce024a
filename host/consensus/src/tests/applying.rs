//! Tests of when a follower dispatches committed entries to apply.

use super::{
    cluster::GROUP,
    lone::{LoneReplica, append, applied, commands, message, sent},
};
use crate::{Effect, Input, LogPoint, RaftMessage, RaftMessageType, ReadMode, Request, RequestId};

const TERM: u64 = 5;

/// Returns a follower whose whole log is committed, and the position of its last entry.
fn follower() -> (LoneReplica, LogPoint) {
    let mut lone = LoneReplica::new(3);
    let before = lone.status().last;
    let first = append(2, TERM, before, &[commands(1_000, &[b"first"])], before.index + 1);
    lone.step_and_persist(vec![Input::Message(first)]);
    let last = lone.status().last;
    assert_eq!(lone.status().commit, last.index);
    (lone, last)
}

/// Delivers the leader's next entry, with a commit index that covers all earlier entries.
fn receive_next_entry(lone: &mut LoneReplica) -> Vec<Effect> {
    let before = lone.status().last;
    let entry = append(2, TERM, before, &[commands(1_000, &[b"next"])], before.index);
    lone.step_and_persist(vec![Input::Message(entry)])
}

fn applied_indexes(effects: &[Effect]) -> Vec<u64> {
    applied(effects).into_iter().map(|(index, _)| index).collect()
}

#[test]
fn follower_applies_consecutive_entries_in_batches() {
    let (mut lone, last) = follower();
    let dispatched: Vec<_> = (0..17)
        .map(|_| applied_indexes(&receive_next_entry(&mut lone)))
        .filter(|batch| !batch.is_empty())
        .collect();
    let batch_from = |first| (last.index + first..last.index + first + 8).collect::<Vec<_>>();
    assert_eq!(dispatched, [batch_from(1), batch_from(9)]);
}

#[test]
fn follower_applies_immediately_once_the_whole_log_is_committed() {
    let (mut lone, last) = follower();
    assert!(
        (0..3).all(|_| receive_next_entry(&mut lone)
            .iter()
            .all(|effect| !matches!(effect, Effect::Apply { .. })))
    );
    let notice = append(2, TERM, lone.status().last, &[], last.index + 3);
    let effects = lone.receive(notice);
    assert_eq!(applied_indexes(&effects), [last.index + 1, last.index + 2, last.index + 3]);
}

#[test]
fn follower_applies_a_committed_entry_within_one_tick() {
    let (mut lone, last) = follower();
    receive_next_entry(&mut lone);
    assert!(applied_indexes(&receive_next_entry(&mut lone)).is_empty());
    assert_eq!(applied_indexes(&lone.tick()), [last.index + 1]);
}

#[test]
fn waiting_read_makes_follower_apply_committed_entries_immediately() {
    let (mut lone, last) = follower();
    receive_next_entry(&mut lone);
    assert!(applied_indexes(&receive_next_entry(&mut lone)).is_empty());
    let read = Request::Read(ReadMode::Linearizable);
    let read_effects = lone.step(vec![Input::request(GROUP, RequestId(7), read)]);
    let context = sent(&read_effects)
        .find(|message| message.r#type() == RaftMessageType::ReadIndex)
        .map(|message| message.context.clone())
        .expect("the follower requests a read index");
    let answer = message(RaftMessageType::ReadIndexResponse, 2, TERM);
    let effects = lone.receive(RaftMessage { context, index: last.index + 1, ..answer });
    assert_eq!(applied_indexes(&effects), [last.index + 1]);
}
