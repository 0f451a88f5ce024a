//! Tests of memory machines: checkpoints, rebuilds after traps, and restarts.

use super::harness::{FUEL, Host, MEMORY_BYTES, commands_entry, reply_text, trap_kind};
use crate::{
    CheckpointPolicy, CheckpointResult, EntryBody, Replica, ReplicaFault, ReplicaStart,
    in_memory::MemoryHistory,
    ports::{CallFailure, TrapKind},
};
use quorate_types::MachineKind;
use std::sync::Arc;

fn host() -> Host {
    Host::new(MachineKind::Memory)
}

fn is_taken(result: &CheckpointResult) -> bool {
    matches!(result, CheckpointResult::Taken(_))
}

#[test]
fn same_instance_applies_commands_until_the_next_checkpoint() {
    let mut host = host();
    let half = format!("take {}", MEMORY_BYTES / 2 + 1);
    assert_eq!(trap_kind(&host.apply_one(&half)), None);
    assert_eq!(
        trap_kind(&host.apply_one(&half)),
        Some(TrapKind::OutOfMemory),
        "the first allocation is still in use"
    );
    assert!(is_taken(&host.checkpoint()));
    assert_eq!(
        trap_kind(&host.apply_one(&half)),
        None,
        "the checkpoint started a fresh instance with a fresh heap"
    );
}

#[test]
fn checkpoint_saves_the_state_and_continues_from_it() {
    let mut host = host();
    host.apply(&["add a 1", "add b 2"]);
    let CheckpointResult::Taken(info) = host.checkpoint() else { panic!("the checkpoint failed") };
    assert_eq!(info.header.point, *host.replica.applied());
    assert_eq!(host.disk.snapshots.content(info.header.point.index), Some("a 1\nb 2\n".into()));
    assert_eq!(reply_text(&host.apply_one("add a 1")), "2");
}

#[test]
fn instance_is_rebuilt_from_checkpoint_and_later_entries_after_trap() {
    let mut host = host();
    host.apply(&["add a 1"]);
    host.checkpoint();
    host.disk.history.compact_through(host.replica.applied().index);
    host.apply(&["add a 10"]);
    host.append(EntryBody::Empty);
    let calls = host.apply(&["add a 100", "trap", "trap", "add a 1000"]);
    assert_eq!(reply_text(&calls[3]), "1111");
    assert_eq!(host.get("a"), "1111");
    assert_eq!(host.get("trapped"), "0");
}

#[test]
fn rebuilt_instance_uses_the_same_fuel() {
    let mut trapping = host();
    trapping.apply(&["add a 1", "add b 1"]);
    let with_trap = trapping.apply(&["add a 1", "trap", "add a 1"]);
    let mut other = host();
    other.apply(&["add a 1", "add b 1"]);
    let without_trap = other.apply(&["add a 1", "add a 1"]);
    assert_eq!([&with_trap[0], &with_trap[2]], [&without_trap[0], &without_trap[1]]);
}

#[test]
fn command_that_runs_out_of_memory_is_not_retried() {
    let mut host = host();
    host.apply_one("take 1");
    let call = host.apply_one(&format!("take {MEMORY_BYTES}"));
    assert_eq!(
        trap_kind(&call),
        Some(TrapKind::OutOfMemory),
        "every replica's instance has allocated the same byte"
    );
    assert_eq!(call.fuel, FUEL);
}

#[test]
fn restart_without_checkpoint_reproduces_results() {
    let mut host = host();
    let first: Vec<_> = [
        commands_entry(&["add a 1", "trap"]),
        EntryBody::Empty,
        commands_entry(&["trap", "add a 1", "reply 101", "add b 1"]),
    ]
    .into_iter()
    .map(|body| host.append(body))
    .collect();
    let applied = host.replica.applied().clone();
    assert_eq!(host.restart(), first);
    assert_eq!(*host.replica.applied(), applied);
}

#[test]
fn restart_from_checkpoint_reproduces_results() {
    let mut host = host();
    host.apply(&["add a 1", "take 600", "add b 1"]);
    host.checkpoint();
    host.disk.history.compact_through(host.replica.applied().index);
    let later = [
        host.append(commands_entry(&["take 600", "add a 1"])),
        host.append(commands_entry(&["take 600", "add a 1"])),
    ];
    assert_eq!(trap_kind(&later[1].commands[0]), Some(TrapKind::OutOfMemory));
    let applied = host.replica.applied().clone();
    assert_eq!(host.restart(), later);
    assert_eq!(*host.replica.applied(), applied);
}

#[test]
fn trap_during_save_keeps_the_previous_checkpoint() {
    let mut host = host();
    host.apply(&["add a 1"]);
    assert!(is_taken(&host.checkpoint()));
    let good = host.replica.applied().index;
    host.apply(&["add a 1", "break-save"]);
    let failed = host.checkpoint();
    assert!(matches!(failed, CheckpointResult::Failed(CallFailure::Trapped(_))), "{failed:?}");
    assert_eq!(host.disk.snapshots.indexes(), [good]);
    let calls = host.apply(&["add a 1", "mend"]);
    assert_eq!(reply_text(&calls[0]), "3");
    let applied = host.replica.applied().clone();
    host.restart();
    assert_eq!(*host.replica.applied(), applied, "a replica that restarts fails the same checkpoint");
    assert!(is_taken(&host.checkpoint()));
}

#[test]
fn a_checkpoint_that_does_not_load_is_discarded() {
    let mut host = host();
    host.apply(&["add a 1", "break-load"]);
    let failed = host.checkpoint();
    assert!(matches!(failed, CheckpointResult::Failed(CallFailure::Refused(_))), "{failed:?}");
    assert_eq!(host.disk.snapshots.indexes(), []);
    assert_eq!(reply_text(&host.apply_one("add a 1")), "2");
    let applied = host.replica.applied().clone();
    host.restart();
    assert_eq!(*host.replica.applied(), applied);
}

#[test]
fn open_discards_unloadable_snapshot_left_by_crash() {
    let mut host = host();
    host.apply(&["add a 1"]);
    host.checkpoint();
    let good = host.replica.applied().index;
    host.apply(&["break-load"]);
    // Simulate a crash after the snapshot was finished, but before it turned out to be unloadable.
    let point = crate::ports::AppliedPoint { index: good + 2, ..host.replica.applied().clone() };
    write_snapshot(&host.start, point, b"a 1\nbreak-load 1\n");
    assert_eq!(host.disk.snapshots.indexes(), [good, good + 2]);
    host.reopen().expect("the older snapshot loads");
    assert_eq!((host.replica.applied().index, host.disk.snapshots.indexes()), (good, vec![good]));
    host.catch_up().expect("no fault");
    assert_eq!(host.get("a"), "1");
}

fn write_snapshot(start: &ReplicaStart, point: crate::ports::AppliedPoint, content: &[u8]) {
    let mut writer = start.snapshots.begin(&start.header(point)).expect("no fault");
    std::io::Write::write_all(&mut writer, content).expect("no fault");
    writer.finish().expect("no fault");
}

#[test]
fn digest_reflects_whether_checkpoint_succeeded() {
    let digest = |commands: &[&str]| {
        let mut host = host();
        host.apply(commands);
        let before = host.replica.applied().digest;
        host.checkpoint();
        (before, host.replica.applied().digest)
    };
    // Both replies are empty, so the digests are equal before the checkpoint.
    let (working, broken) = (digest(&["mend"]), digest(&["break-save"]));
    assert_eq!(working.0, broken.0);
    assert_ne!(working.1, broken.1);
}

#[test]
fn replica_stops_if_rebuilding_its_instance_gives_different_results() {
    let mut host = host();
    host.apply(&["add a 1"]);
    // Rebuilding from a different log than the one that was applied simulates a nondeterministic plugin.
    let other = Arc::new(MemoryHistory::default());
    other.push(1, commands_entry(&["add a 2"]));
    let mut replica =
        Replica::open(ReplicaStart { history: other, ..host.start.clone() }).expect("an empty disk opens");
    let entry = host.disk.history.entry(2).expect("just appended");
    replica.apply(&entry).expect("no fault");
    let trapping = host.disk.history.push(1, commands_entry(&["trap", "add a 1"]));
    let fault = replica.apply(&trapping).expect_err("the second command needs a rebuild, which diverges");
    assert!(matches!(fault, ReplicaFault::Diverged { base: 1, index: 3 }), "{fault}");
}

#[test]
fn missing_log_entry_stops_a_rebuild() {
    let mut host = host();
    host.apply(&["add a 1"]);
    host.disk.history.compact_through(2);
    assert_eq!(
        trap_kind(&host.apply_one("trap")),
        Some(TrapKind::Instruction),
        "the rebuild is deferred until the next command"
    );
    let next = host.disk.history.push(1, commands_entry(&["add a 1"]));
    let fault = host.replica.apply(&next).expect_err("entry 2 is missing");
    assert!(matches!(fault, ReplicaFault::Host { .. }) && fault.to_string().contains("entry 2"), "{fault}");
}

#[test]
fn each_policy_threshold_makes_a_checkpoint_due() {
    let never = CheckpointPolicy {
        entries_max: u64::MAX,
        commands_max: u64::MAX,
        bytes_max: u64::MAX,
        bytes_percent_of_state: 50,
        scale_max: 1,
        repeated_commands_max: u64::MAX,
        timed_entries_min: u64::MAX,
    };
    let due_after = |policy: CheckpointPolicy, commands: &[&str]| -> Option<u64> {
        let host = host();
        let mut replica =
            Replica::open(ReplicaStart { checkpoint_policy: policy, ..host.start.clone() }).expect("empty");
        assert!(!replica.checkpoint_due(), "nothing was applied yet");
        for count in 1..=10 {
            let entry = host.disk.history.push(1, commands_entry(commands));
            replica.apply(&entry).expect("no fault");
            if replica.checkpoint_due() {
                let entry = host.disk.history.push(1, EntryBody::Checkpoint { time_ms: 5 });
                replica.apply(&entry).expect("no fault");
                assert!(!replica.checkpoint_due(), "a checkpoint was just taken");
                return Some(count);
            }
        }
        None
    };
    assert_eq!(due_after(never, &["add a 1", "trap"]), None);
    assert_eq!(due_after(CheckpointPolicy { entries_max: 3, ..never }, &["add a 1"]), Some(3));
    assert_eq!(due_after(CheckpointPolicy { commands_max: 3, ..never }, &["add a 1", "add a 1"]), Some(2));
    assert_eq!(due_after(CheckpointPolicy { bytes_max: 15, ..never }, &["add a 1"]), Some(3));
    let repeated = CheckpointPolicy { repeated_commands_max: 3, ..never };
    assert_eq!(due_after(repeated, &["add a 1"]), None, "nothing is repeated without a trap");
    // After each trap, rebuilding the instance replays commands: one for the second entry and two for the
    // third, which reaches the threshold of three.
    assert_eq!(due_after(repeated, &["add a 1", "trap"]), Some(3));
}

#[test]
fn timed_checkpoint_needs_a_minimum_of_new_entries() {
    for (min, entries) in [(0, 1), (1, 1), (3, 3)] {
        let host = host();
        let policy = CheckpointPolicy { timed_entries_min: min, ..CheckpointPolicy::default() };
        let mut replica =
            Replica::open(ReplicaStart { checkpoint_policy: policy, ..host.start.clone() }).expect("empty");
        for applied in 0..entries {
            assert!(
                !replica.checkpoint_due_by_time(),
                "{applied} entries were applied, but {min} are required"
            );
            replica.apply(&host.disk.history.push(1, commands_entry(&["add a 1"]))).expect("no fault");
        }
        assert!(replica.checkpoint_due_by_time());
        replica.apply(&host.disk.history.push(1, EntryBody::Checkpoint { time_ms: 5 })).expect("no fault");
        assert!(!replica.checkpoint_due_by_time(), "nothing was applied after the checkpoint");
    }
}
