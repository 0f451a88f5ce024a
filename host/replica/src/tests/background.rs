//! Tests of the background checkpoints of memory machines. The *successor* is the instance that loads the
//! checkpoint, follows the log, and replaces the apply instance at the `TakeOver` entry.

use super::harness::{FUEL, Host, MEMORY_BYTES, reply_text, trap_kind};
use crate::{
    CheckpointResult, EntryBody, PreparedCheckpoint,
    ports::{Call, Snapshots, TrapKind},
};
use quorate_types::MachineKind;

fn host() -> Host {
    Host::new(MachineKind::Memory)
}

/// Starts a background checkpoint, and returns its index.
fn start_checkpoint(host: &mut Host) -> u64 {
    let result = host.append(EntryBody::BackgroundCheckpoint { time_ms: 7 });
    assert_eq!(result.checkpoint, Some(CheckpointResult::InProgress { checkpoint: result.index }));
    result.index
}

fn prepare(host: &mut Host) -> PreparedCheckpoint {
    let work = host.replica.background_checkpoint().expect("a checkpoint is in progress");
    assert!(host.replica.background_checkpoint().is_none(), "the work is dispatched only once");
    work.run().expect("no fault")
}

fn take_over(host: &mut Host, checkpoint: u64) -> Option<CheckpointResult> {
    host.append(EntryBody::TakeOver { time_ms: 9, checkpoint }).checkpoint
}

/// Returns the snapshot index of a successful checkpoint, and panics otherwise.
#[track_caller]
fn snapshot_index(result: Option<CheckpointResult>) -> u64 {
    match result {
        Some(CheckpointResult::Taken(info)) => info.header.point.index,
        other => panic!("{other:?}"),
    }
}

#[test]
fn commands_continue_while_checkpoint_is_prepared() {
    let mut host = host();
    host.apply(&["add a 1", "add b 2"]);
    let checkpoint = start_checkpoint(&mut host);
    let work = host.replica.background_checkpoint().expect("a checkpoint is in progress");
    host.apply(&["add a 10"]);
    let prepared = work.run().expect("no fault");
    host.apply(&["add a 100"]);
    assert_eq!(host.replica.checkpoint_in_progress(), Some((checkpoint, false)));
    host.replica.checkpoint_prepared(prepared).expect("no fault");
    assert_eq!(host.replica.checkpoint_in_progress(), Some((checkpoint, true)));
    host.apply(&["add a 1000"]);
    assert_eq!(host.disk.snapshots.indexes(), [0; 0], "the snapshot is invisible until the takeover entry");
    let index = snapshot_index(take_over(&mut host, checkpoint));
    assert_eq!((index, host.disk.snapshots.indexes()), (host.replica.applied().index, vec![index]));
    assert_eq!(host.replica.checkpoint_in_progress(), None);
    host.disk.history.compact_through(index);
    assert_eq!(host.get("a"), "1111");
    assert_eq!(reply_text(&host.apply_one("add a 1")), "1112");
    let before = host.replica.applied().clone();
    host.restart();
    assert_eq!((host.get("a"), host.get("b")), ("1112".to_owned(), "2".to_owned()));
    assert_eq!(host.replica.applied(), &before);
}

#[test]
fn restart_before_background_checkpoint_completes_uses_previous_checkpoint() {
    let mut host = host();
    host.apply(&["add a 1"]);
    let CheckpointResult::Taken(first) = host.checkpoint() else { panic!("the checkpoint failed") };
    let checkpoint = start_checkpoint(&mut host);
    let prepared = prepare(&mut host);
    host.replica.checkpoint_prepared(prepared).expect("no fault");
    host.reopen().expect("the replica reopens");
    assert_eq!(host.replica.applied().index, first.header.point.index);
    assert_eq!(host.disk.snapshots.indexes(), [first.header.point.index]);
    host.catch_up().expect("no fault");
    assert_eq!(
        host.replica.checkpoint_in_progress(),
        Some((checkpoint, false)),
        "the checkpoint starts again"
    );
}

/// Applies `before`, starts a background checkpoint, applies the entries in `between`, switches to the
/// instance that loaded the checkpoint, and applies `last`. Checks that the results, including fuel, are the
/// same whether or not that instance is prepared in time, and whether or not the replica restarts after the
/// switch.
fn call_after_takeover(before: &[&str], between: &[&[&str]], last: &str) -> (Option<CheckpointResult>, Call) {
    let run = |prepares: bool, restarts: bool| {
        let mut host = host();
        host.apply(before);
        let checkpoint = start_checkpoint(&mut host);
        for (position, commands) in between.iter().enumerate() {
            if prepares && position == between.len() / 2 {
                let prepared = prepare(&mut host);
                host.replica.checkpoint_prepared(prepared).expect("no fault");
            }
            host.apply(commands);
        }
        let result = take_over(&mut host, checkpoint);
        if restarts {
            host.restart();
        }
        (result, host.apply_one(last), host.replica.applied().clone())
    };
    let expected = run(true, false);
    for (prepares, restarts) in [(false, false), (true, true), (false, true)] {
        assert_eq!(run(prepares, restarts), expected, "prepares: {prepares}, restarts: {restarts}");
    }
    (expected.0, expected.1)
}

#[test]
fn replacement_instance_skips_trapped_commands_while_catching_up() {
    let (result, call) = call_after_takeover(
        &["add a 1", "trap"],
        &[&["add a 1", "trap", "add a 1"], &["trap"], &["add a 1"]],
        "add a 0",
    );
    snapshot_index(result);
    assert_eq!(reply_text(&call), "4");
}

#[test]
fn replacement_instance_has_heap_of_freshly_loaded_instance() {
    let take_most_memory = format!("take {}", MEMORY_BYTES - 10);
    let (result, call) = call_after_takeover(&[&take_most_memory], &[&["add a 1"]], "take 100");
    snapshot_index(result);
    assert_eq!(trap_kind(&call), None, "memory allocated before the checkpoint is free again");
    let (_, call) = call_after_takeover(&["add a 1"], &[&[&take_most_memory]], "take 100");
    assert_eq!(
        trap_kind(&call),
        Some(TrapKind::OutOfMemory),
        "memory allocated after the checkpoint is still in use"
    );
}

#[test]
fn failed_save_or_load_keeps_the_current_instance() {
    for break_command in ["break-save", "break-load"] {
        let (result, call) =
            call_after_takeover(&["add a 1", break_command], &[&["add a 1"], &["mend"]], "add a 1");
        assert!(matches!(result, Some(CheckpointResult::Failed(_))), "{break_command}: {result:?}");
        assert_eq!(reply_text(&call), "3");
    }
}

#[test]
fn replacement_instance_that_traps_while_catching_up_is_not_used() {
    // Search for a command that fits the fuel budget on the apply instance, but not on an instance that was
    // loaded at the checkpoint.
    let refused = (1..20).find_map(|count| {
        let before = vec!["add a 1"; count];
        let burns = (0..200).rev().map(|less| format!("burn {}", FUEL - less));
        let mut fits = burns.filter(|burns| {
            let mut host = host();
            host.apply(&before);
            start_checkpoint(&mut host);
            trap_kind(&host.apply_one(burns)).is_none()
        });
        // Take the most expensive command that fits the fuel budget.
        let burns = fits.by_ref().last()?;
        match call_after_takeover(&before, &[&[&burns]], "add b 1") {
            (Some(CheckpointResult::Failed(failure)), call) => Some((failure.to_string(), reply_text(&call))),
            _ => None,
        }
    });
    let (failure, reply) = refused.expect("the two instances have different heaps");
    assert!(failure.contains("entry 4"), "{failure}");
    assert_eq!(reply, "1", "the group keeps running");
}

#[test]
fn only_one_background_checkpoint_runs_and_a_blocking_checkpoint_supersedes_it() {
    let mut host = host();
    let checkpoint = start_checkpoint(&mut host);
    let second = host.append(EntryBody::BackgroundCheckpoint { time_ms: 7 });
    assert_eq!(second.checkpoint, Some(CheckpointResult::InProgress { checkpoint }));
    assert_eq!(take_over(&mut host, second.index), None, "the second checkpoint never started");
    let prepared = prepare(&mut host);
    let CheckpointResult::Taken(inline) = host.checkpoint() else { panic!("the checkpoint failed") };
    host.replica.checkpoint_prepared(prepared).expect("a stale result is dropped without a fault");
    assert_eq!(take_over(&mut host, checkpoint), None);
    assert_eq!(host.disk.snapshots.indexes(), [inline.header.point.index]);
}

#[test]
fn store_machine_ignores_background_checkpoints() {
    let mut host = Host::new(MachineKind::Store);
    let result = host.append(EntryBody::BackgroundCheckpoint { time_ms: 7 });
    assert_eq!(result.checkpoint, None);
    assert_eq!(take_over(&mut host, result.index), None);
    assert_eq!(reply_text(&host.apply_one("add a 1")), "1");
}

#[test]
fn snapshot_whose_appended_log_entries_are_damaged_is_refused() {
    let mut host = host();
    host.apply(&["add a 1"]);
    let checkpoint = start_checkpoint(&mut host);
    host.apply(&["add a 1", "trap"]);
    let index = snapshot_index(take_over(&mut host, checkpoint));
    let intact = host.disk.snapshots.content(index).expect("just taken");
    let info = host.disk.snapshots.newest().expect("no fault").expect("just taken");
    let saved = usize::try_from(info.header.tail.expect("a tail").saved_bytes).expect("small");
    assert!(intact.len() > saved, "the tail contains the entry after the checkpoint");
    let mut long = intact.to_vec();
    long.push(0);
    let mut large = intact.to_vec();
    large[saved..saved + 4].copy_from_slice(&u32::MAX.to_le_bytes());
    for content in [intact.slice(..intact.len() - 1), intact.slice(..saved + 2), long.into(), large.into()] {
        host.disk.snapshots.replace_content(index, content);
        let refused = host.reopen().expect_err("the tail is damaged").to_string();
        assert!(refused.contains("tail"), "{refused}");
    }
    host.disk.snapshots.replace_content(index, intact);
    host.reopen().expect("the snapshot is intact again");
}

/// Simulates receiving a peer's snapshot, which removes all entries that the replica has applied from its
/// log. Returns the snapshot's index.
fn receive_peer_snapshot(host: &mut Host) -> u64 {
    let mut peer = Host::with_history(MachineKind::Memory, host.disk.history.clone());
    peer.catch_up().expect("no fault");
    let CheckpointResult::Taken(info) = peer.checkpoint() else { panic!("the checkpoint failed") };
    let index = info.header.point.index;
    host.disk.snapshots.receive_newest(&peer.disk.snapshots).expect("the peer has a snapshot");
    host.disk.history.compact_through(index);
    index
}

#[test]
fn checkpoint_superseded_by_received_snapshot_is_dropped() {
    let mut host = host();
    host.apply(&["add a 1", "add b 2"]);
    start_checkpoint(&mut host);
    let work = host.replica.background_checkpoint().expect("a checkpoint is in progress");
    host.apply(&["add a 10"]);
    let index = receive_peer_snapshot(&mut host);
    let prepared = work.run().expect("a superseded checkpoint is not a fault");
    host.replica.checkpoint_prepared(prepared).expect("no fault");
    assert_eq!(host.replica.checkpoint_in_progress(), None);
    host.replica.install_snapshot(index).expect("no fault");
    assert_eq!(host.get("a"), "11");
    assert_eq!(reply_text(&host.apply_one("add a 1")), "12");
}

#[test]
fn replacement_instance_that_cannot_catch_up_is_dropped() {
    let mut host = host();
    host.apply(&["add a 1", "add b 2"]);
    start_checkpoint(&mut host);
    let prepared = prepare(&mut host);
    host.apply(&["add a 10"]);
    let index = receive_peer_snapshot(&mut host);
    host.replica.checkpoint_prepared(prepared).expect("a superseded successor is not a fault");
    assert_eq!(host.replica.checkpoint_in_progress(), None);
    host.replica.install_snapshot(index).expect("no fault");
    assert_eq!(host.get("a"), "11");
}

#[test]
fn missing_log_entry_fails_the_checkpoint() {
    let mut host = host();
    host.apply(&["add a 1"]);
    let CheckpointResult::Taken(_) = host.checkpoint() else { panic!("the checkpoint failed") };
    start_checkpoint(&mut host);
    let work = host.replica.background_checkpoint().expect("a checkpoint is in progress");
    // The entry is missing because of data loss, not log compaction, so the checkpoint must fail.
    host.disk.history.lose_entry(host.replica.applied().index);
    assert!(work.run().is_err());
}
