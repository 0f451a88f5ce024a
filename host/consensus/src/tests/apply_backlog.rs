//! Tests that commands share entries while the leader's apply trails its log.

use super::{
    cluster::GROUP,
    lone::{LoneReplica, applied},
};
use crate::{Command, EntryBody, GroupInput, Input, RequestId};
use quorate_types::SessionId;
use std::ops::Range;

/// Delivers an input, commits immediately, and returns the number of commands in each new entry.
fn step(leader: &mut LoneReplica, input: Input) -> Vec<usize> {
    let mut effects = leader.step_and_persist(vec![input]);
    effects.extend(leader.acknowledge());
    let sizes = applied(&effects).into_iter().filter_map(|(_, body)| match body {
        EntryBody::Commands { commands, .. } => Some(commands.len()),
        _ => None,
    });
    sizes.collect()
}

fn propose(leader: &mut LoneReplica, requests: Range<u64>) -> Vec<usize> {
    let input = |request| Input::command(GROUP, RequestId(request), Command::new(vec![0]));
    requests.flat_map(|request| step(leader, input(request))).collect()
}

fn finish_applying(leader: &mut LoneReplica) -> Vec<usize> {
    let index = leader.status().commit;
    step(leader, Input::group(GROUP, GroupInput::Applied { index }))
}

/// Returns a leader with 16 unapplied and 4 queued commands.
fn backlogged_leader() -> LoneReplica {
    let mut leader = LoneReplica::new(3);
    leader.become_leader();
    assert_eq!(propose(&mut leader, 0..20), [1, 1, 2, 4, 8]);
    leader
}

#[test]
fn queued_commands_are_appended_when_apply_catches_up() {
    let mut leader = backlogged_leader();
    assert_eq!(finish_applying(&mut leader), [4]);
    assert!(finish_applying(&mut leader).is_empty());
    // A single caller can get its reply, and send again, before apply reports its progress.
    assert_eq!(propose(&mut leader, 20..22), [1, 1]);
}

#[test]
fn stalled_apply_delays_appending_commands_only_until_the_next_tick() {
    let mut leader = backlogged_leader();
    leader.now.monotonic += super::lone::config().heartbeat_interval;
    assert_eq!(step(&mut leader, Input::Tick), [4]);
    assert!(propose(&mut leader, 20..24).is_empty());
}

#[test]
fn session_keep_alive_is_appended_despite_an_apply_backlog() {
    let keep_alive = Command::KeepSession { session: SessionId { term: 1, number: 1 }, answered_below: 0 };
    assert_eq!(step(&mut backlogged_leader(), Input::command(GROUP, RequestId(20), keep_alive)), [5]);
}
