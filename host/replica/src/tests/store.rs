//! Tests of applying entries to store machines, and of the rules that they share with memory machines.

use super::harness::{
    FUEL, Host, KINDS, MEMORY_BYTES, commands_entry, committed, configuration, reply_text, trap_kind,
};
use crate::{
    EntryBody, Lookups, ReplicaFault,
    ports::{HostFault, Outcome, ScanRange, StateStore, TrapKind},
    stored_size::PAIR_FRAME_BYTES,
};
use bytes::Bytes;
use quorate_types::MachineKind;

fn host() -> Host {
    Host::new(MachineKind::Store)
}

fn value(host: &Host, key: &str) -> Option<Bytes> {
    host.disk.state.pairs().get(key.as_bytes()).cloned()
}

#[test]
#[should_panic(expected = "that of an earlier leader")]
fn entry_with_a_lower_term_panics() {
    let mut host = host();
    let entry = host.disk.history.push(2, EntryBody::Empty);
    host.replica.apply(&entry).expect("no fault");
    host.append(EntryBody::Empty);
}

#[test]
fn commands_see_earlier_writes_of_their_entry() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let calls = host.apply(&["add a 1", "add a 2", "add a 3"]);
        assert_eq!(calls.iter().map(reply_text).collect::<Vec<_>>(), ["1", "3", "6"], "{kind}");
        assert_eq!(host.get("a"), "6", "{kind}");
    }
}

#[test]
fn rejection_has_no_effects() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let calls = host.apply(&["add a 1", "reject", "add a 1"]);
        assert_eq!(calls[1].outcome, Outcome::Rejection(Bytes::from_static(b"as asked")), "{kind}");
        assert_eq!(calls[1].events, [], "{kind}");
        assert_eq!((host.get("a"), host.get("rejected")), ("2".into(), "0".into()), "{kind}");
    }
}

#[test]
fn trap_has_no_effects_and_other_commands_apply() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply_one("add before 1");
        let calls = host.apply(&["add a 1", "trap", "add a 1"]);
        assert_eq!(trap_kind(&calls[1]), Some(TrapKind::Instruction), "{kind}");
        assert_eq!(calls[1].fuel, FUEL, "a trap is charged the whole budget");
        assert_eq!(host.get("before"), "1", "{kind}");
        assert_eq!((host.get("a"), host.get("trapped")), ("2".into(), "0".into()), "{kind}");
    }
}

#[test]
fn each_entry_gets_a_fresh_instance() {
    let mut host = host();
    // The first command's allocations make the second command of an entry use a different amount of fuel.
    let batched = host.apply(&["add a 1", "add a 1"]);
    let unbatched = [host.apply_one("add a 1"), host.apply_one("add a 1")];
    assert_eq!(unbatched[0].fuel, unbatched[1].fuel);
    assert_eq!(unbatched[0].fuel, batched[0].fuel);
    assert_ne!(batched[0].fuel, batched[1].fuel);
}

#[test]
fn out_of_fuel_or_memory_is_retried_on_a_fresh_instance() {
    for (command, kind) in [
        (format!("take {MEMORY_BYTES}"), TrapKind::OutOfMemory),
        (format!("burn {}", FUEL - 100), TrapKind::OutOfFuel),
    ] {
        let mut host = host();
        let too_much = match kind {
            TrapKind::OutOfMemory => format!("take {}", MEMORY_BYTES + 1),
            _ => format!("burn {}", FUEL - 99),
        };
        let alone = host.apply_one(&command);
        assert_eq!(trap_kind(&alone), None, "{command} just fits on a fresh instance");
        let calls = host.apply(&["take 1", &command, &too_much, "add a 1"]);
        assert_eq!(calls[1], alone, "the previous command must not affect the result");
        assert_eq!(trap_kind(&calls[2]), Some(kind), "{too_much} fits on no instance");
        assert_eq!(reply_text(&calls[3]), "1");
    }
}

#[test]
fn a_retried_command_changes_the_store_once() {
    let mut host = host();
    let padding = format!("burn {}", FUEL - 197);
    // The earlier commands use the heap, so a later command exceeds a limit regardless of the heap's layout,
    // and is retried on a fresh instance.
    let calls = host.apply(&[&padding, &padding, "add a 1", &format!("take {MEMORY_BYTES}"), "add a 1"]);
    assert_eq!((reply_text(&calls[2]), reply_text(&calls[4])), ("1".into(), "2".into()));
    assert_eq!(value(&host, "a"), Some("2".into()));
}

#[test]
fn store_changes_and_applied_index_are_committed_together() {
    let mut host = host();
    host.apply(&["add a 1", "add b 2"]);
    host.append(EntryBody::Empty);
    assert_eq!(host.disk.state.applied().expect("no fault").as_ref(), Some(host.replica.applied()));
    assert_eq!(host.replica.applied().index, 3);
    assert_eq!(value(&host, "b"), Some("2".into()));
}

#[test]
fn entries_whose_store_writes_were_lost_in_crash_are_reapplied_with_same_results() {
    let mut host = host();
    host.apply(&["add a 1"]);
    host.disk.state.flush();
    let later = [
        host.append(commands_entry(&["add a 1", "trap"])),
        host.append(commands_entry(&["clear", "add b 1"])),
    ];
    let (pairs, applied) = (host.disk.state.pairs(), host.replica.applied().clone());
    host.disk.state.crash();
    assert_eq!(host.restart(), later);
    assert_eq!((host.disk.state.pairs(), host.replica.applied()), (pairs, &applied));
}

#[test]
fn a_reply_over_the_limit_traps_and_its_writes_are_dropped() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let calls = host.apply(&["add a 1", "reply 101", "emit topic 96", "reply 100", "emit topic 95"]);
        let kinds: Vec<_> = calls.iter().map(trap_kind).collect();
        let limit = Some(TrapKind::LimitExceeded);
        assert_eq!(kinds, [None, limit, limit, None, None], "{kind}");
        assert_eq!((calls[2].events.len(), calls[4].events.len()), (0, 1), "{kind}");
        host.apply(&["remove replied", "remove emitted", "reply 101", "emit topic 96"]);
        assert_eq!((host.get("replied"), host.get("emitted")), ("0".into(), "0".into()), "{kind}");
        assert_eq!(host.get("a"), "1", "{kind}");
    }
}

#[test]
fn a_command_over_the_limit_traps_without_being_run() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let long = format!("add {} 1", "n".repeat(64));
        let calls = host.apply(&["add a 1", &long, "add a 1"]);
        assert_eq!(trap_kind(&calls[1]), Some(TrapKind::LimitExceeded), "{kind}");
        assert_eq!(host.get("a"), "2", "{kind}");
        // The other commands have the same results as without the oversized command.
        let mut other = Host::new(kind);
        let without = other.apply(&["add a 1", "add a 1"]);
        assert_eq!((&calls[0], &calls[2]), (&without[0], &without[1]), "{kind}");
    }
}

#[test]
fn index_gap_stops_the_replica() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let fault = host.replica.apply(&committed(3, EntryBody::Empty)).expect_err("entry 2 is missing");
        assert!(matches!(fault, ReplicaFault::Gap { index: 3, expected: 2 }), "{fault}");
        let fault = host.replica.apply(&committed(2, EntryBody::Empty)).expect_err("stopped");
        assert!(matches!(&fault, ReplicaFault::Stopped { cause } if cause.contains("entry 3")), "{fault}");
    }
}

#[test]
fn host_fault_stops_the_replica_and_commits_nothing() {
    let mut host = host();
    host.apply_one("add a 1");
    let mut changes = crate::ports::StoreChanges::default();
    changes.keys.insert("b".into(), Some("no number".into()));
    let applied = host.replica.applied().clone();
    host.disk.state.commit(changes, &applied).expect("no fault");
    let entry = host.disk.history.push(1, commands_entry(&["add a 1", "add b 1"]));
    let fault = host.replica.apply(&entry).expect_err("the corrupt value causes a host fault");
    assert!(matches!(fault, ReplicaFault::Host { fault: HostFault { .. }, .. }), "{fault}");
    assert_eq!(value(&host, "a"), Some("1".into()));
    assert_eq!(host.disk.state.applied().expect("no fault"), Some(applied));
    assert!(host.replica.apply(&entry).is_err(), "the replica stays stopped");
}

#[test]
fn membership_change_is_stored_with_applied_state_and_survives_restart() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let result = host.append(EntryBody::Configuration(configuration(5)));
        assert_eq!(result.configuration, Some(configuration(5)), "{kind}");
        assert_eq!(host.append(EntryBody::Empty).configuration, None, "{kind}");
        assert_eq!(host.replica.applied().configuration, configuration(5), "{kind}");
        host.restart();
        assert_eq!(host.replica.applied().configuration, configuration(5), "{kind}");
    }
}

#[test]
fn entry_without_timestamp_keeps_the_log_time() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        assert_eq!(reply_text(&host.apply_one("time")), "5", "{kind}");
        host.append(EntryBody::Empty);
        assert_eq!(host.replica.applied().time_ms, 5, "{kind}");
    }
}

#[test]
fn every_entry_changes_the_digest() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let mut seen = vec![host.replica.applied().digest];
        let bodies = [
            EntryBody::Empty,
            EntryBody::Configuration(configuration(3)),
            EntryBody::Checkpoint { time_ms: 5 },
            commands_entry(&["add a 0"]),
            commands_entry(&["add a 0"]),
        ];
        for body in bodies {
            host.append(body);
            let digest = host.replica.applied().digest;
            assert!(!seen.contains(&digest), "{kind}: {:?}", host.replica.applied());
            seen.push(digest);
        }
    }
}

#[test]
fn digest_covers_store_changes_not_only_replies() {
    let digest = |command: &str| {
        let mut host = host();
        let call = host.apply_one(command);
        (reply_text(&call), host.replica.applied().digest)
    };
    let (a, b) = (digest("remove a"), digest("remove b"));
    assert_eq!(a.0, b.0);
    assert_ne!(a.1, b.1);
}

#[test]
fn store_machine_ignores_checkpoint_entries() {
    let mut host = host();
    host.apply_one("add a 1");
    let result = host.append(EntryBody::Checkpoint { time_ms: 9 });
    assert_eq!((result.checkpoint, host.disk.snapshots.indexes()), (None, vec![]));
    assert_eq!(host.get("a"), "1");
}

#[test]
fn keys_that_the_plugin_has_read_are_counted_exactly_without_a_lookup() {
    let [sampled, exact] = [Lookups::Sample, Lookups::All].map(|lookups| {
        let mut host = Host::new(MachineKind::Store);
        host.replica.set_lookups(lookups);
        for round in 0..10 {
            host.apply(&["add a 1000", &format!("add new-{round} 1"), "add a 99999", "add b 1", "remove b"]);
        }
        let size = host.replica.stored_size();
        let pairs = host.disk.state.view().unwrap().scan(&ScanRange::everything()).unwrap();
        let stored =
            pairs.iter().map(|(key, value)| PAIR_FRAME_BYTES + key.len() + value.len()).sum::<usize>();
        assert_eq!(size.plugin_bytes, stored as u64);
        size
    });
    assert_eq!(sampled, exact);
}
