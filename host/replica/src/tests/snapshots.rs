//! Tests of taking, installing and recovering from snapshots, for both kinds of machine.

use super::harness::{Host, KINDS, commands_entry, reply_text};
use crate::{
    CheckpointPolicy, EntryBody, ReplicaFault, ReplicaStart,
    in_memory::{MemoryDisk, MemoryStore},
    ports::{Snapshots, StateStore},
};
use bytes::Bytes;
use quorate_types::{MachineKind, PluginDigest};
use std::sync::Arc;

/// Takes a snapshot of the current state, using a checkpoint for a memory machine, and returns its index.
pub(super) fn take_snapshot(host: &mut Host) -> u64 {
    match host.kind {
        MachineKind::Memory => drop(host.checkpoint()),
        MachineKind::Store => {
            let snapshot = host.replica.snapshot().expect("no fault").expect("there are new entries");
            snapshot.write().expect("no fault");
        }
    }
    host.disk.snapshots.newest().expect("no fault").expect("just taken").header.point.index
}

#[test]
fn gap_between_state_and_log_is_refused() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        for _ in 0..5 {
            host.apply(&["add a 1"]);
        }
        host.disk.history.compact_through(4);
        let disk = MemoryDisk { history: host.disk.history.clone(), ..MemoryDisk::default() };
        let fault = Host::open_with_disk(kind, disk)
            .err()
            .expect("entries 2 to 4 are in neither the state nor the log");
        assert!(matches!(fault, ReplicaFault::StateBehindLog { applied: 1, compacted_index: 4 }), "{fault}");
    }
}

#[test]
fn store_snapshot_excludes_later_entries() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1", "add b 1"]);
    let snapshot = host.replica.snapshot().expect("no fault").expect("there are new entries");
    assert_eq!(snapshot.header().point, *host.replica.applied());
    host.apply(&["add a 1", "remove b"]);
    let info = snapshot.write().expect("no fault");
    assert_eq!(info.header.point.index, 2);
    let mut other = Host::new(MachineKind::Store);
    assert_eq!(other.disk.snapshots.receive_newest(&host.disk.snapshots), Some(2));
    other.replica.install_snapshot(2).expect("no fault");
    assert_eq!((other.get("a"), other.get("b")), ("1".into(), "1".into()));
}

#[test]
fn snapshot_is_none_without_new_entries_or_for_memory_machine() {
    let mut host = Host::new(MachineKind::Store);
    assert!(host.replica.snapshot().expect("no fault").is_none(), "nothing was applied");
    host.apply(&["add a 1"]);
    take_snapshot(&mut host);
    assert!(host.replica.snapshot().expect("no fault").is_none(), "there are no new entries");
    host.append(EntryBody::Empty);
    assert!(host.replica.snapshot().expect("no fault").is_some());
    let mut host = Host::new(MachineKind::Memory);
    host.apply(&["add a 1"]);
    assert!(host.replica.snapshot().expect("no fault").is_none());
}

#[test]
fn installed_snapshot_replaces_state_and_matches_sender() {
    for kind in KINDS {
        let (mut sender, mut receiver) = (Host::new(kind), Host::new(kind));
        receiver.apply(&["add stale 1", "add a 5"]);
        sender.apply(&["add a 1", "trap", "take 500"]);
        sender.apply(&["add b 1"]);
        let index = take_snapshot(&mut sender);
        receiver.disk.snapshots.receive_newest(&sender.disk.snapshots);
        receiver.replica.install_snapshot(index).expect("no fault");
        assert_eq!(receiver.replica.applied(), sender.replica.applied(), "{kind}");
        assert_eq!((receiver.get("stale"), receiver.get("a")), ("0".into(), "1".into()), "{kind}");
        let entry = sender.disk.history.push(1, commands_entry(&["take 600", "trap", "add a 1"]));
        receiver.disk.history.compact_through(index);
        receiver.disk.history.insert(entry.clone());
        let sent = sender.replica.apply(&entry).expect("no fault");
        assert_eq!(receiver.replica.apply(&entry).expect("no fault"), sent, "{kind}");
        assert_eq!(receiver.replica.applied(), sender.replica.applied(), "{kind}");
    }
}

#[test]
fn an_old_snapshot_is_not_installed_over_a_newer_state() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        let index = take_snapshot(&mut host);
        host.apply(&["add a 1"]);
        let applied = host.replica.applied().clone();
        host.replica.install_snapshot(index).expect("no fault");
        assert_eq!((host.replica.applied().clone(), host.get("a")), (applied, "2".into()), "{kind}");
    }
}

#[test]
fn store_behind_compacted_log_recovers_from_snapshot() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1"]);
    host.disk.state.flush();
    host.apply(&["add a 1", "add b 1"]);
    let index = take_snapshot(&mut host);
    host.disk.history.compact_through(index);
    host.apply(&["add a 1"]);
    let applied = host.replica.applied().clone();
    host.disk.state.crash();
    host.restart();
    assert_eq!(*host.replica.applied(), applied);
    assert_eq!((host.get("a"), host.get("b")), ("3".into(), "1".into()));
}

#[test]
fn interrupted_load_is_redone_after_restart() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1"]);
    take_snapshot(&mut host);
    drop(host.disk.state.begin_load().expect("no fault"));
    assert_eq!(host.disk.state.applied().expect("no fault"), None);
    host.restart();
    assert_eq!(host.get("a"), "1");
    // Without a snapshot, the replica starts empty and replays the whole log.
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1"]);
    drop(host.disk.state.begin_load().expect("no fault"));
    host.restart();
    assert_eq!(host.get("a"), "1");
}

#[test]
fn a_damaged_snapshot_of_a_store_stops_the_replica() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1"]);
    let index = take_snapshot(&mut host);
    let mut content = host.disk.snapshots.content(index).expect("just taken").to_vec();
    let middle = content.len() / 2;
    content[middle] ^= 1;
    host.disk.snapshots.replace_content(index, content.into());
    let mut other = Host::new(MachineKind::Store);
    other.disk.snapshots.receive_newest(&host.disk.snapshots);
    let fault = other.replica.install_snapshot(index).expect_err("one bit is flipped");
    assert!(fault.to_string().contains("damaged"), "{fault}");
    assert!(matches!(
        other.replica.apply(&host.disk.history.entry(2).expect("entry 2 exists")),
        Err(ReplicaFault::Stopped { .. })
    ));
    assert_eq!(
        other.disk.state.applied().expect("no fault"),
        None,
        "a partly loaded state has no applied point"
    );
}

#[test]
fn a_received_snapshot_that_the_plugin_refuses_stops_the_replica() {
    let mut sender = Host::new(MachineKind::Memory);
    sender.apply(&["add a 1"]);
    let index = take_snapshot(&mut sender);
    sender.disk.snapshots.replace_content(index, Bytes::from_static(b"nonsense"));
    let mut receiver = Host::new(MachineKind::Memory);
    receiver.disk.snapshots.receive_newest(&sender.disk.snapshots);
    let fault = receiver.replica.install_snapshot(index).expect_err("nonsense");
    assert!(matches!(fault, ReplicaFault::Snapshot { .. }), "{fault}");
}

#[test]
fn a_snapshot_of_another_plugin_or_kind_is_refused() {
    for (kind, other_kind) in
        [(MachineKind::Memory, MachineKind::Store), (MachineKind::Store, MachineKind::Memory)]
    {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        let index = take_snapshot(&mut host);
        let mut other = Host::new(other_kind);
        other.disk.snapshots.receive_newest(&host.disk.snapshots);
        let fault = other
            .replica
            .install_snapshot(index)
            .expect_err("the snapshot belongs to a different kind of machine");
        assert!(matches!(fault, ReplicaFault::SnapshotMismatch { .. }), "{fault}");

        let mut start = host.start.clone();
        start.plugin_digest = PluginDigest::of(b"another plugin");
        start.initial_plugin = start.plugin_digest;
        start.state = Arc::new(MemoryStore::default());
        let fault = crate::Replica::open(start).err().expect("the snapshot belongs to a different plugin");
        assert!(matches!(fault, ReplicaFault::SnapshotMismatch { .. }), "{fault}");
    }
}

#[test]
fn log_growth_since_newest_snapshot_survives_restart() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        take_snapshot(&mut host);
        for _ in 0..4 {
            host.apply(&["add a 1"]);
        }
        host.reopen().expect("the replica reopens");
        let mut start = host.start.clone();
        start.checkpoint_policy.entries_max = 4;
        let mut replica = crate::Replica::open(start).expect("the replica reopens");
        while let Some(entry) = host.disk.history.entry(replica.applied().index + 1) {
            assert!(!replica.checkpoint_due(), "{kind}");
            replica.apply(&entry).expect("no fault");
        }
        assert!(replica.checkpoint_due(), "{kind}");
    }
}

#[test]
fn a_large_state_is_saved_less_often() {
    // Unscaled, a checkpoint is due after two entries, and the thresholds scale with each byte of state. A
    // saved state is larger than three bytes, so they grow by the maximum factor of three.
    let policy = CheckpointPolicy {
        entries_max: 2,
        bytes_max: 1,
        bytes_percent_of_state: 100,
        scale_max: 3,
        ..CheckpointPolicy::default()
    };
    for kind in KINDS {
        for (is_saved, due_after) in [(false, 2), (true, 6)] {
            let mut host = Host::new(kind);
            if is_saved {
                host.apply(&["add a 1"]);
                take_snapshot(&mut host);
            }
            let mut replica =
                crate::Replica::open(ReplicaStart { checkpoint_policy: policy, ..host.start.clone() })
                    .expect("the replica reopens");
            let due = (1..=10).find(|_| {
                replica.apply(&host.disk.history.push(1, EntryBody::Empty)).expect("no fault");
                replica.checkpoint_due()
            });
            assert_eq!(due, Some(due_after), "{kind}");
        }
    }
}

#[test]
fn store_survives_a_snapshot_with_many_blocks() {
    let mut host = Host::new(MachineKind::Store);
    for entry in 0..60 {
        let commands: Vec<String> =
            (0..100).map(|name| format!("add name-{entry:03}-{name:03} {name}")).collect();
        host.apply(&commands.iter().map(String::as_str).collect::<Vec<_>>());
    }
    let index = take_snapshot(&mut host);
    let mut other = Host::new(MachineKind::Store);
    other.disk.snapshots.receive_newest(&host.disk.snapshots);
    other.replica.install_snapshot(index).expect("no fault");
    assert_eq!(other.disk.state.pairs(), host.disk.state.pairs());
    assert_eq!(reply_text(&other.query("sum")), (60 * 4950).to_string());
}
