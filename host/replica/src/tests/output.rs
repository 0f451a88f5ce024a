//! Tests of `entry_output_bytes_max`, the limit on the total output of one entry's calls.

use super::harness::{Host, KINDS, commands_entry, limits, reply_text, set_initial_limits, trap_kind};
use crate::{
    EntryBody, Replica,
    ports::{Call, GroupLimits, TrapKind},
};
use quorate_types::MachineKind;

const FULL: Option<TrapKind> = Some(TrapKind::EntryFull);

/// An entry whose output exceeds 300 bytes before its last command.
const FULL_ENTRY: [&str; 8] =
    ["reply 100", "add n 1", "trap", "reply 100", "add n 1", "reply 100", "add n 1", "trap"];

/// Reopens the replica from the host's disk, with this output limit.
fn reopen_with_limit(host: &mut Host, entry_output_bytes_max: u64) {
    let limits = GroupLimits { entry_output_bytes_max, ..limits() };
    let mut start = host.start.clone();
    set_initial_limits(&mut start, limits);
    host.replica = Replica::open(start).expect("the replica reopens");
    host.observer = host.replica.observer();
    host.catch_up().expect("no fault");
}

fn host(kind: MachineKind, entry_output_bytes_max: u64) -> Host {
    let mut host = Host::new(kind);
    reopen_with_limit(&mut host, entry_output_bytes_max);
    host
}

fn executed_count(calls: &[Call]) -> usize {
    calls.iter().take_while(|call| trap_kind(call) != FULL).count()
}

#[test]
fn commands_after_the_output_limit_trap_without_running() {
    for kind in KINDS {
        let mut host = host(kind, 300);
        let calls = host.apply(&FULL_ENTRY);
        let executed = executed_count(&calls);
        assert!((4..=6).contains(&executed), "{kind}: {executed}");
        for call in &calls[executed..] {
            assert_eq!((trap_kind(call), call.fuel), (FULL, 0), "{kind}: a skipped command uses no fuel");
        }
        let added = FULL_ENTRY[..executed].iter().filter(|command| **command == "add n 1").count();
        assert_eq!(host.get("n"), added.to_string(), "{kind}: skipped commands have no effect");
        assert_eq!(
            reply_text(&host.apply_one("add a 1")),
            "1",
            "{kind}: the limit resets for the next entry"
        );
    }
}

#[test]
fn first_command_of_an_entry_always_runs() {
    for kind in KINDS {
        let mut host = host(kind, 1);
        assert_eq!(reply_text(&host.apply_one("reply 100")).len(), 100, "{kind}");
        let calls = host.apply(&["reply 100", "reply 100"]);
        assert_eq!([trap_kind(&calls[0]), trap_kind(&calls[1])], [None, FULL], "{kind}");
    }
}

#[test]
fn rejections_and_logs_count_as_output_but_traps_do_not() {
    for kind in KINDS {
        let trapped = host(kind, 30).apply(&["trap", "trap", "trap", "trap"]);
        assert_eq!(executed_count(&trapped), 4, "{kind}");
        let logged = host(kind, 30).apply(&["log 0123456789012345678901234567890", "add a 1"]);
        assert_eq!(executed_count(&logged), 1, "{kind}");
        let rejected = host(kind, 8).apply(&["reject", "add a 1"]);
        assert_eq!(executed_count(&rejected), 1, "{kind}");
    }
}

#[test]
fn restart_and_instance_rebuild_skip_same_commands_over_output_limit() {
    for kind in KINDS {
        let mut first = host(kind, 300);
        let full = commands_entry(&FULL_ENTRY);
        first.append(full.clone());
        first.apply(&["trap", "add a 1"]);
        first.append(full);
        let (digest, added) = (first.replica.applied().digest, first.get("n"));
        // A trap makes a memory machine rebuild its instance from the executed commands.
        first.apply(&["trap", "add a 1"]);
        assert_eq!(first.get("n"), added, "{kind}: the observer must replay the same commands");
        let end = first.replica.applied().clone();
        first.disk.state.crash();
        reopen_with_limit(&mut first, 300);
        assert_eq!(*first.replica.applied(), end, "{kind}");
        assert_ne!(end.digest, digest, "{kind}");
        assert_eq!((first.get("n"), first.get("a")), (added, "2".into()), "{kind}");
    }
}

#[test]
fn timers_after_the_output_limit_fire_in_the_next_entry() {
    for kind in KINDS {
        let mut host = host(kind, 1);
        host.apply(&["timer 10 50"]);
        host.apply(&["timer 20 50"]);
        host.apply(&["timer 30 50"]);
        for remaining in [2, 1, 0] {
            let calls = host.fire_timers(100);
            assert_eq!(
                (calls.len(), executed_count(&calls)),
                (1, 1),
                "{kind}: at least one timer fires per entry"
            );
            assert_eq!(host.replica.applied().timers.len(), remaining, "{kind}");
        }
        host.apply(&["trap"]);
        host.apply(&["add a 1"]);
        for timer in [10, 20, 30] {
            assert_eq!(
                host.get(&format!("fired-{timer}")),
                "1",
                "{kind}: timer {timer} must fire once, even after a rebuild"
            );
        }
        let applied = host.replica.applied().clone();
        host.disk.state.crash();
        reopen_with_limit(&mut host, 1);
        assert_eq!(*host.replica.applied(), applied, "{kind}");
        assert!(matches!(host.append(EntryBody::Timers { time_ms: 200 }).commands[..], []), "{kind}");
    }
}
