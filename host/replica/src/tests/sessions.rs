//! Tests that a session's commands are applied exactly once, across retries, restarts, snapshots and
//! upgrades.

use super::harness::{Host, KINDS, reply_text, trap_kind};
use crate::{
    Activation, CheckpointResult, Command, EntryBody, EntryResult, Order, Ticket,
    ports::{Call, Outcome, TrapKind},
    tables::{SessionAnswer, SessionRefusal},
    testing::NativePlugin,
};
use bytes::Bytes;
use quorate_types::{MachineKind, PluginDigest, Position, SessionId};
use std::sync::Arc;

const TIMEOUT_MS: u64 = 10_000;

fn plain(command: &str) -> Command {
    Command::new(command.as_bytes().to_vec())
}

fn ticketed(session: SessionId, sequence: u64, command: &str) -> Command {
    let ticket = Ticket { session, sequence, answered_below: 0 };
    Command::ticketed(Bytes::copy_from_slice(command.as_bytes()), Some(ticket))
}

fn entry(time_ms: u64, commands: &[Command]) -> EntryBody {
    EntryBody::Commands { time_ms, commands: commands.to_vec() }
}

fn apply(host: &mut Host, commands: &[Command]) -> EntryResult {
    host.append(entry(100, commands))
}

fn outcomes(calls: &[Call]) -> Vec<Outcome> {
    calls.iter().map(|call| call.outcome.clone()).collect()
}

fn open(host: &mut Host) -> SessionId {
    let result = apply(host, &[Command::OpenSession { timeout_ms: TIMEOUT_MS, scope: 0 }]);
    match &result.commands[..] {
        [Call { outcome: Outcome::Session(SessionAnswer::Opened(opened)), .. }] => opened.session,
        other => panic!("{other:?}"),
    }
}

/// Counts the commands that were deduplicated.
fn duplicate_count(result: &EntryResult) -> usize {
    result.commands.iter().filter(|call| call.duplicate_of.is_some()).count()
}

fn refusal(call: &Call) -> Option<SessionRefusal> {
    match call.outcome {
        Outcome::Session(SessionAnswer::Refused(refusal)) => Some(refusal),
        _ => None,
    }
}

#[test]
fn retried_command_is_not_applied_again() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let session = open(&mut host);
        let first = apply(&mut host, &[plain("add a 1"), ticketed(session, 1, "add a 2")]);
        assert_eq!(reply_text(&first.commands[1]), "3");
        assert_eq!(first.commands[1].duplicate_of, None);
        let retried = apply(&mut host, &[ticketed(session, 1, "add a 2"), plain("add a 10")]);
        assert_eq!(
            (reply_text(&retried.commands[0]), reply_text(&retried.commands[1])),
            ("3".into(), "13".into())
        );
        let at = |index, ordinal| Some(Position { index, ordinal, time_ms: 100 });
        assert_eq!(
            [retried.commands[0].duplicate_of, retried.commands[1].duplicate_of],
            [at(first.index, 1), None]
        );
        // Duplicates within one entry are detected too.
        let twice = apply(&mut host, &[ticketed(session, 2, "add a 100"), ticketed(session, 2, "add a 100")]);
        assert_eq!(
            (reply_text(&twice.commands[0]), reply_text(&twice.commands[1])),
            ("113".into(), "113".into())
        );
        assert_eq!(twice.commands[1].duplicate_of, at(twice.index, 0));
        assert_eq!(host.get("a"), "113");
    }
}

#[test]
fn duplicate_is_recognized_after_refused_commands() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let session = open(&mut host);
        host.append(EntryBody::Order { time_ms: 7, order: Order::FreezeAfter { traps: 1 } });
        let first = apply(&mut host, &[ticketed(session, 1, "add a 1"), plain("trap")]);
        let retried =
            apply(&mut host, &[plain("add a 1"), plain("add a 1"), ticketed(session, 1, "add a 1")]);
        let repeats: Vec<_> = retried.commands.iter().map(|call| call.duplicate_of).collect();
        assert_eq!(repeats, [None, None, Some(Position { index: first.index, ordinal: 0, time_ms: 100 })]);
    }
}

#[test]
fn rejections_and_traps_are_deduplicated() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let session = open(&mut host);
        let commands =
            [ticketed(session, 1, "reject"), ticketed(session, 2, "trap"), ticketed(session, 3, "add a 1")];
        let first = apply(&mut host, &commands);
        let retried = apply(&mut host, &commands);
        assert!(matches!(first.commands[0].outcome, Outcome::Rejection(_)));
        assert_eq!(retried.commands[0].outcome, first.commands[0].outcome);
        assert_eq!(trap_kind(&retried.commands[1]), Some(TrapKind::Instruction));
        assert_eq!(retried.commands[1].fuel, 0, "the plugin was not called");
        assert_eq!(host.replica.applied().poison.traps_in_a_row, 0, "a trap is counted once");
        assert_eq!(duplicate_count(&retried), 3);
        assert_eq!(host.get("a"), "1");
    }
}

/// Returns commands that cover every session operation, some of them twice.
fn commands(session: SessionId) -> Vec<Command> {
    vec![
        ticketed(session, 1, "add a 1"),
        ticketed(session, 3, "add a 2"),
        ticketed(session, 1, "add a 1"),
        plain("add a 4"),
        ticketed(session, 2, "trap"),
        Command::OpenSession { timeout_ms: TIMEOUT_MS, scope: 0 },
        ticketed(session, 3, "add a 2"),
        ticketed(session, 2, "trap"),
        ticketed(SessionId { term: 9, number: 9 }, 1, "add a 8"),
        Command::KeepSession { session, answered_below: 2 },
        ticketed(session, 4, "reject"),
        ticketed(session, 1, "add a 1"),
        plain("add a 16"),
        ticketed(session, 4, "reject"),
        Command::CloseSession { session },
        ticketed(session, 4, "reject"),
        ticketed(session, 5, "add a 32"),
    ]
}

#[test]
fn session_outcomes_do_not_depend_on_batching() {
    for kind in KINDS {
        let (mut batched, mut unbatched) = (Host::new(kind), Host::new(kind));
        let session = open(&mut batched);
        assert_eq!(open(&mut unbatched), session);
        let all = apply(&mut batched, &commands(session)).commands;
        let each: Vec<Call> = commands(session)
            .into_iter()
            .flat_map(|command| apply(&mut unbatched, &[command]).commands)
            .collect();
        assert_eq!(outcomes(&all), outcomes(&each));
        assert_eq!(batched.get("a"), "23");
        assert_eq!(unbatched.get("a"), "23");
        let sessions = [&batched, &unbatched].map(|host| host.replica.applied().tables.sessions.clone());
        assert_eq!(sessions[0], sessions[1]);
    }
}

#[test]
fn sessions_survive_a_restart_after_any_entry() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let session = open(&mut host);
        for (position, command) in commands(session).into_iter().enumerate() {
            apply(&mut host, &[command]);
            let applied = host.replica.applied().clone();
            match (kind, position % 4) {
                (MachineKind::Memory, 1) => {
                    host.checkpoint();
                }
                (MachineKind::Store, 1) => host.disk.state.flush(),
                (MachineKind::Store, 2) => host.disk.state.crash(),
                _ => {}
            }
            let before = host.replica.applied().clone();
            host.restart();
            assert_eq!(*host.replica.applied(), before, "after command {position}");
            assert_eq!(host.replica.applied().tables.sessions, applied.tables.sessions);
        }
        assert_eq!(host.get("a"), "23");
    }
}

#[test]
fn snapshots_include_sessions() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let session = open(&mut host);
        apply(&mut host, &[ticketed(session, 1, "add a 1"), ticketed(session, 2, "trap")]);
        let index = match kind {
            MachineKind::Store => {
                let snapshot = host.replica.snapshot().expect("no fault").expect("there are new entries");
                snapshot.write().expect("no fault").header.point.index
            }
            MachineKind::Memory => match host.checkpoint() {
                CheckpointResult::Taken(info) => info.header.point.index,
                other => panic!("{other:?}"),
            },
        };
        let mut new_replica = Host::with_history(kind, host.disk.history.clone());
        new_replica.disk.snapshots.receive_newest(&host.disk.snapshots);
        new_replica.replica.install_snapshot(index).expect("no fault");
        assert_eq!(new_replica.replica.applied(), host.replica.applied());
        new_replica.restart();
        let retried =
            apply(&mut new_replica, &[ticketed(session, 1, "add a 1"), ticketed(session, 2, "trap")]);
        assert_eq!((reply_text(&retried.commands[0]), duplicate_count(&retried)), ("1".into(), 2));
        assert_eq!(new_replica.get("a"), "1");
    }
}

#[test]
fn background_checkpoint_includes_session_changes_made_while_it_was_prepared() {
    let mut host = Host::new(MachineKind::Memory);
    let session = open(&mut host);
    apply(&mut host, &[ticketed(session, 1, "add a 1")]);
    let checkpoint = host.append(EntryBody::BackgroundCheckpoint { time_ms: 101 }).index;
    let work = host.replica.background_checkpoint().expect("a checkpoint is in progress");
    apply(&mut host, &[ticketed(session, 1, "add a 1"), ticketed(session, 2, "add a 2")]);
    let prepared = work.run().expect("no fault");
    host.replica.checkpoint_prepared(prepared).expect("no fault");
    apply(&mut host, &[ticketed(session, 2, "add a 2"), ticketed(session, 3, "add a 4")]);
    let taken = host.append(EntryBody::TakeOver { time_ms: 102, checkpoint });
    assert!(matches!(taken.checkpoint, Some(CheckpointResult::Taken(_))), "{taken:?}");
    host.disk.history.compact_through(taken.index);
    let applied = host.replica.applied().clone();
    host.restart();
    assert_eq!(*host.replica.applied(), applied);
    let retried = apply(&mut host, &[ticketed(session, 3, "add a 4"), ticketed(session, 2, "add a 2")]);
    assert_eq!((reply_text(&retried.commands[0]), duplicate_count(&retried)), ("7".into(), 2));
    assert_eq!(host.get("a"), "7");
}

#[test]
fn sessions_survive_an_upgrade() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let (same, next) = (PluginDigest::of(b"same"), PluginDigest::of(b"next"));
        host.disk.plugins.add(same, Arc::new(NativePlugin::new(kind)));
        host.disk.plugins.add(next, Arc::new(NativePlugin::with_state_version(kind, 1)));
        let session = open(&mut host);
        apply(&mut host, &[ticketed(session, 1, "add a 1")]);
        for (number, plugin) in [(1, same), (2, next)] {
            let order = Order::Activate(Activation { number, plugin });
            let before = host.replica.applied().tables.sessions.clone();
            let result = host.append(EntryBody::Order { time_ms: 100, order });
            assert_eq!(result.activation.expect("an upgrade entry has an activation record").failure, None);
            assert_eq!(host.replica.applied().tables.sessions, before);
            host.restart();
            let retried = apply(&mut host, &[ticketed(session, 1, "add a 1")]);
            assert_eq!((reply_text(&retried.commands[0]), duplicate_count(&retried)), ("1".into(), 1));
        }
    }
}

#[test]
fn session_expires_by_log_time() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let session = open(&mut host);
        host.append(entry(100 + TIMEOUT_MS, &[ticketed(session, 1, "add a 1")]));
        assert_eq!(host.get("a"), "1", "the session has not expired yet");
        // Any entry with a later timestamp expires the session.
        host.append(EntryBody::commands(101 + 2 * TIMEOUT_MS, [plain("add a 2")]));
        assert!(host.replica.applied().tables.sessions.is_empty());
        host.restart();
        let expired = host.append(entry(101 + 2 * TIMEOUT_MS, &[ticketed(session, 2, "add a 4")]));
        assert_eq!(refusal(&expired.commands[0]), Some(SessionRefusal::Unknown { session }));
        assert_eq!(host.get("a"), "3");
    }
}

#[test]
fn command_refused_while_frozen_can_be_retried() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let session = open(&mut host);
        host.append(EntryBody::Order { time_ms: 7, order: Order::FreezeAfter { traps: 1 } });
        let first = apply(&mut host, &[ticketed(session, 1, "trap"), ticketed(session, 2, "add a 1")]);
        assert_eq!(first.commands[1].outcome, Outcome::Frozen);
        let retried = apply(&mut host, &[ticketed(session, 1, "trap")]);
        assert_eq!(
            trap_kind(&retried.commands[0]),
            Some(TrapKind::Instruction),
            "a frozen group still returns cached outcomes"
        );
        host.append(EntryBody::Order { time_ms: 7, order: Order::Unfreeze });
        let retried = apply(&mut host, &[ticketed(session, 2, "add a 1")]);
        assert_eq!((reply_text(&retried.commands[0]), duplicate_count(&retried)), ("1".into(), 0));
    }
}

#[test]
fn session_operations_change_the_digest() {
    for kind in KINDS {
        let digest = |command: Command| {
            let mut host = Host::new(kind);
            let session = open(&mut host);
            apply(&mut host, &[ticketed(session, 1, "add a 1"), command]);
            host.replica.applied().digest
        };
        let session = SessionId { term: 1, number: 1 };
        let keep_alive = |answered_below| Command::KeepSession { session, answered_below };
        let all = [
            digest(ticketed(session, 2, "add a 1")),
            digest(ticketed(session, 3, "add a 1")),
            digest(plain("add a 1")),
            digest(ticketed(session, 1, "add a 1")),
            digest(keep_alive(0)),
            digest(keep_alive(2)),
            digest(Command::OpenSession { timeout_ms: TIMEOUT_MS, scope: 0 }),
            digest(Command::OpenSession { timeout_ms: TIMEOUT_MS + 1, scope: 0 }),
            digest(Command::CloseSession { session }),
        ];
        for (position, case_digest) in all.iter().enumerate() {
            assert!(
                !all[..position].contains(case_digest),
                "case {position} has the same digest as an earlier case"
            );
        }
    }
}

#[test]
fn sessions_of_a_full_group_stop_caching_large_replies_from_level_18() {
    let cases = |kind| [(kind, false, 1), (kind, false, 4), (kind, true, 1), (kind, true, 4)];
    for (kind, covers_messages, commands_per_entry) in KINDS.into_iter().flat_map(cases) {
        let mut host = Host::with_limits(kind, &[("reply_bytes_max", 600_000)]);
        // The command stores a pair when it first runs.
        host.apply_one("reply 1");
        host.append(EntryBody::Order { time_ms: 7, order: Order::Full { bytes: 0, covers_messages } });
        let commands = ["reply 600000", "reply 600000", "reply 600000", "reply 10"]
            .map(|command| ticketed(open(&mut host), 1, command));
        let refused: Vec<_> = commands
            .chunks(commands_per_entry)
            .flat_map(|entry| apply(&mut host, entry).commands)
            .map(|call| call.outcome == Outcome::Full)
            .collect();
        assert_eq!(refused, [false, false, covers_messages, false]);
    }
}
