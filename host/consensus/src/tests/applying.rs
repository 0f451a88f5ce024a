//! Tests of when a follower dispatches committed entries to apply.

use super::{
    cluster::GROUP,
    lone::{Lone, append, applied, commands, message, sent},
};
use crate::{Effect, Input, LogPoint, RaftMessage, RaftMessageType, ReadMode, Request, RequestId};

const TERM: u64 = 5;

/// Returns a follower whose whole log is committed, and the position of its last entry.
fn follower() -> (Lone, LogPoint) {
    let mut lone = Lone::new(3);
    let before = lone.status().last;
    let first = append(2, TERM, before, &[commands(1_000, &[b"first"])], before.index + 1);
    lone.step_and_persist(vec![Input::Message(first)]);
    let last = lone.status().last;
    assert_eq!(lone.status().commit, last.index);
    (lone, last)
}

/// Delivers the leader's next entry, with a commit index that covers all earlier entries.
fn next(lone: &mut Lone) -> Vec<Effect> {
    let before = lone.status().last;
    let entry = append(2, TERM, before, &[commands(1_000, &[b"next"])], before.index);
    lone.step_and_persist(vec![Input::Message(entry)])
}

fn indexes(effects: &[Effect]) -> Vec<u64> {
    applied(effects).into_iter().map(|(index, _)| index).collect()
}

#[test]
fn many_entries_in_a_row_are_handed_over_together() {
    let (mut lone, last) = follower();
    let handed: Vec<_> = (0..17).map(|_| indexes(&next(&mut lone))).filter(|some| !some.is_empty()).collect();
    let behind = |first| (last.index + first..last.index + first + 8).collect::<Vec<_>>();
    assert_eq!(handed, [behind(1), behind(9)]);
}

#[test]
fn the_last_entries_are_handed_over_once_they_are_committed() {
    let (mut lone, last) = follower();
    assert!((0..3).all(|_| next(&mut lone).iter().all(|effect| !matches!(effect, Effect::Apply { .. }))));
    let notice = append(2, TERM, lone.status().last, &[], last.index + 3);
    let effects = lone.receive(notice);
    assert_eq!(indexes(&effects), [last.index + 1, last.index + 2, last.index + 3]);
}

#[test]
fn none_waits_longer_than_a_tick() {
    let (mut lone, last) = follower();
    next(&mut lone);
    assert!(indexes(&next(&mut lone)).is_empty());
    assert_eq!(indexes(&lone.tick()), [last.index + 1]);
}

#[test]
fn what_is_read_is_handed_over_at_once() {
    let (mut lone, last) = follower();
    next(&mut lone);
    assert!(indexes(&next(&mut lone)).is_empty());
    let read = Request::Read(ReadMode::Linearizable);
    let asked = lone.step(vec![Input::request(GROUP, RequestId(7), read)]);
    let context = sent(&asked)
        .find(|message| message.r#type() == RaftMessageType::ReadIndex)
        .map(|message| message.context.clone())
        .expect("the follower requests a read index");
    let answer = message(RaftMessageType::ReadIndexResponse, 2, TERM);
    let effects = lone.receive(RaftMessage { context, index: last.index + 1, ..answer });
    assert_eq!(indexes(&effects), [last.index + 1]);
}
