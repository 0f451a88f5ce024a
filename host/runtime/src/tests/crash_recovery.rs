//! Tests of a replica's recovery from disk after a crash at any point.

use crate::{
    applying::{OpenError, open_stored, write_durably},
    replicas::ReplicaStores,
};
use bytes::Bytes;
use quorate_consensus::{
    Configuration, Effect, HardState, Input, LogEntry, LogPoint, Now, RaftWorker, RaftWorkerConfig,
};
use quorate_node::opening::{OpenedReplica, ReplicaOpenError, ReplicaSpec};
use quorate_replica::{
    CheckpointPolicy, CommittedEntry, EntryBody, Replica, ReplicaFault,
    ports::{GroupInfo, NoLogSink, Outcome, Snapshots, StateStore},
};
use quorate_replica_testing::NativePlugin;
use quorate_storage::{DataDirectory, IncomingSnapshot, NewReplica, NodeIdentity, RaftBatch};
use quorate_types::{
    CheckpointMode, GroupId, MachineKind, Member, MemberRole, NodeId, PluginDigest, ReplicaId,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};
use tempfile::TempDir;

const GROUP: GroupId = GroupId(7);
/// The log position of the snapshot that the other node sends.
const SNAPSHOT_POINT: LogPoint = LogPoint { index: 8, term: 2 };
/// How many times a copy of the disk is attempted, if files keep changing during it.
const ATTEMPTS_MAX: u32 = 1_000;
const MACHINE_KINDS: [MachineKind; 2] = [MachineKind::Memory, MachineKind::Store];

fn members() -> Vec<Member> {
    let member =
        |number| Member { replica: ReplicaId(number), node: NodeId(number), role: MemberRole::Voter };
    [1, 2, 3].map(member).to_vec()
}

fn spec(kind: MachineKind) -> ReplicaSpec {
    ReplicaSpec {
        range: None,
        info: GroupInfo { id: GROUP, name: "acme/numbers".parse().expect("a name") },
        initial_settings: Arc::default(),
        checkpoint_mode: CheckpointMode::Inline,
        plugin: Arc::new(NativePlugin::new(kind)),
        plugin_digest: PluginDigest::of(b"native"),
        initial_plugin: PluginDigest::of(b"native"),
        plugins: Arc::new(quorate_replica::ports::NoOtherPlugins),
        freeze_after_traps: 0,
    }
}

/// Returns the entry at an index. Commands add 1 in the first term, and 10 in later terms. The entry at the
/// snapshot's position is a checkpoint.
fn entry(index: u64, term: u64) -> CommittedEntry {
    let body = if (LogPoint { index, term }) == SNAPSHOT_POINT {
        EntryBody::Checkpoint { time_ms: 5 }
    } else {
        let command = if term == 1 { "add a 1" } else { "add a 10" };
        EntryBody::commands(5, [Bytes::from_static(command.as_bytes())])
    };
    CommittedEntry { index, term, body }
}

/// A reopened replica, with its stores.
struct Recovered {
    stores: ReplicaStores,
    replica: Replica,
    inputs: Vec<Input>,
}

fn recover(directory: &DataDirectory, kind: MachineKind) -> Result<Recovered, OpenError> {
    let (_, stores, opened) =
        open_stored(directory, spec(kind), CheckpointPolicy::default(), Arc::new(NoLogSink))?;
    let OpenedReplica { replica, inputs, .. } = opened;
    Ok(Recovered { stores, replica, inputs })
}

/// A node's data directory, in a temporary location.
struct Disk {
    root: TempDir,
    kind: MachineKind,
}

impl Disk {
    /// Creates a disk with a replica whose log has entries at the given `(index, term)` positions.
    fn with_log(kind: MachineKind, log: &[(u64, u64)]) -> (Self, DataDirectory) {
        let disk = Self { root: TempDir::new().expect("a temporary directory"), kind };
        let directory = disk.open();
        let mut batch = RaftBatch::new();
        batch.create(NewReplica::bootstrap(GROUP, ReplicaId(1), members()));
        let stored = log.iter().map(|(index, term)| {
            let entry = entry(*index, *term);
            LogEntry { index: *index, term: *term, data: entry.body.encode() }
        });
        batch.append(GROUP, stored.collect());
        directory.raft().write(batch).expect("written");
        (disk, directory)
    }

    fn open(&self) -> DataDirectory {
        let identity = NodeIdentity { cluster: "test".to_owned(), node: NodeId(1) };
        DataDirectory::open(self.root.path().join("data"), identity).expect("a data directory")
    }

    /// Returns a copy of the disk as killing the process now would leave it.
    fn crash_copy(&self) -> Self {
        // RocksDB removes files in the background, so a copy is consistent only if the listing did not change
        // during it.
        for _ in 0..ATTEMPTS_MAX {
            let before = listing(self.root.path()).ok();
            let copy = Self { root: TempDir::new().expect("a temporary directory"), kind: self.kind };
            if copy_directory(self.root.path(), copy.root.path()).is_ok()
                && before.is_some()
                && listing(self.root.path()).ok() == before
            {
                return copy;
            }
        }
        panic!("the files keep changing")
    }

    fn recover(&self) -> Result<Recovered, OpenError> {
        recover(&self.open(), self.kind)
    }

    /// Recovers the replica, and checks that Raft accepts it. Returns its applied index and the value of key
    /// `a`.
    fn recovered_state(&self) -> (u64, String) {
        let Recovered { replica, inputs, .. } = self.recover().expect("the replica opens");
        let applied = replica.applied().clone();
        let point = replica.read_point().expect("no fault");
        let outcome =
            replica.observer().query(&point, &Bytes::from_static(b"get a")).expect("no fault").outcome;
        let Outcome::Reply(reply) = outcome else { panic!("expected a reply, got {outcome:?}") };
        assert_raft_accepts(inputs, applied.index);
        (applied.index, String::from_utf8(reply.to_vec()).expect("text"))
    }
}

fn assert_raft_accepts(mut inputs: Vec<Input>, applied: u64) {
    let mut raft_worker =
        RaftWorker::new(RaftWorkerConfig::new(NodeId(1), 1)).expect("the configuration is valid");
    let mut effects = Vec::new();
    raft_worker.step(Now::default(), &mut inputs, &mut effects);
    let is_unexpected =
        |effect: &Effect| matches!(effect, Effect::ReplicaFailed { .. } | Effect::Restore { .. });
    assert!(!effects.iter().any(is_unexpected), "{effects:?}");
    assert_eq!(raft_worker.status(GROUP).expect("the replica is open").applied, applied);
}

/// Lists every file below a directory with its size, sorted. May fail while files are being removed.
fn listing(directory: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let (path, metadata) = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)))?;
        if metadata.is_dir() {
            found.extend(listing(&path)?);
        } else {
            found.push((path, metadata.len()));
        }
    }
    found.sort();
    Ok(found)
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Applies `entries`. If `snapshot` is set, a store machine then takes a snapshot.
fn apply(directory: &DataDirectory, kind: MachineKind, entries: &[(u64, u64)], snapshot: bool) -> Recovered {
    let mut recovered = recover(directory, kind).expect("the replica opens");
    for (index, term) in entries {
        recovered.stores.history.committed_through(*index);
        recovered.replica.apply(&entry(*index, *term)).expect("no fault");
    }
    if snapshot && kind == MachineKind::Store {
        let snapshot = recovered.replica.snapshot().expect("no fault").expect("the state has changed");
        snapshot.write().expect("no fault");
    }
    recovered
}

/// Creates the disk of another node, which has the committed entries and a snapshot.
fn sender(kind: MachineKind) -> (Disk, DataDirectory) {
    let log: Vec<_> = (2..=8).map(|index| (index, if index <= 5 { 1 } else { 2 })).collect();
    let (disk, directory) = Disk::with_log(kind, &log);
    drop(apply(&directory, kind, &log, true));
    (disk, directory)
}

fn start_receiving(to: &DataDirectory, from: &DataDirectory) -> IncomingSnapshot {
    let file = from.snapshots(GROUP).expect("snapshots").send(SNAPSHOT_POINT.index).expect("the snapshot");
    let snapshots = to.snapshots(GROUP).expect("snapshots");
    snapshots.receive(&file.manifest(), file.total_bytes()).expect("the snapshot is accepted")
}

fn receive_rest(mut incoming: IncomingSnapshot, from: &DataDirectory) {
    let mut file =
        from.snapshots(GROUP).expect("snapshots").send(SNAPSHOT_POINT.index).expect("the snapshot");
    let bytes = file.read_at(incoming.received_bytes(), usize::MAX).expect("read");
    incoming.write(incoming.received_bytes(), &bytes).expect("written");
    incoming.finish().expect("the snapshot is complete");
}

/// Resets the log to start after the snapshot, as Raft requests when it accepts a snapshot.
fn reset_log_to_snapshot(directory: &DataDirectory) {
    let mut batch = RaftBatch::new();
    batch.restore(GROUP, SNAPSHOT_POINT, Configuration::new(members()));
    batch.set_hard_state(GROUP, HardState { term: 2, vote: None, commit: SNAPSHOT_POINT.index });
    directory.raft().write(batch).expect("written");
}

#[test]
fn crash_during_snapshot_install_recovers_old_or_new_state() {
    for kind in MACHINE_KINDS {
        let (_sender_disk, sender) = sender(kind);
        let before = if kind == MachineKind::Store { (5, "4".to_owned()) } else { (1, "0".to_owned()) };
        let installed = (SNAPSHOT_POINT.index, "24".to_owned());
        // The log either ends at entry 5, before the snapshot, or continues with uncommitted entries of
        // another leader.
        for log_end in [5, 9] {
            let log: Vec<_> = (2..=log_end).map(|index| (index, 1)).collect();
            let (disk, directory) = Disk::with_log(kind, &log);
            let mut recovered = apply(&directory, kind, &log[..4], false);
            assert_eq!(disk.crash_copy().recovered_state(), before, "{kind}: before the transfer");

            let mut incoming = start_receiving(&directory, &sender);
            assert_eq!(disk.crash_copy().recovered_state(), before, "{kind}: the transfer has started");
            incoming.write(0, &[]).expect("nothing is written");
            receive_rest(incoming, &sender);
            assert_eq!(
                disk.crash_copy().recovered_state(),
                before,
                "{kind}: received, but the log is not reset yet"
            );

            reset_log_to_snapshot(&directory);
            assert_eq!(
                disk.crash_copy().recovered_state(),
                installed,
                "{kind}: the log starts after the snapshot"
            );
            if kind == MachineKind::Store {
                let load = recovered.stores.state.begin_load().expect("begun");
                assert_eq!(
                    disk.crash_copy().recovered_state(),
                    installed,
                    "{kind}: the snapshot is being loaded"
                );
                drop(load);
            }
            recovered.replica.install_snapshot(SNAPSHOT_POINT.index).expect("no fault");
            let after = disk.crash_copy();
            assert_eq!(after.recovered_state(), installed, "{kind}: the snapshot is loaded");
            let next = entry(SNAPSHOT_POINT.index + 1, 2);
            after.recover().expect("the replica opens").replica.apply(&next).expect("the next entry applies");
        }
    }
}

#[test]
fn received_snapshot_matching_the_log_is_used() {
    for kind in MACHINE_KINDS {
        let (_sender_disk, sender) = sender(kind);
        let log: Vec<_> = (2..=9).map(|index| (index, if index <= 5 { 1 } else { 2 })).collect();
        let (disk, directory) = Disk::with_log(kind, &log);
        drop(apply(&directory, kind, &log[..4], false));
        receive_rest(start_receiving(&directory, &sender), &sender);
        assert_eq!(disk.crash_copy().recovered_state(), (SNAPSHOT_POINT.index, "24".to_owned()), "{kind}");
    }
}

/// Returns the disk of a node that has compacted its log up to its snapshot, after a power failure that lost
/// all unsynced state.
fn compacted_disk_without_state() -> Disk {
    let (disk, directory) = sender(MachineKind::Store);
    let mut batch = RaftBatch::new();
    batch.compact(GROUP, SNAPSHOT_POINT, Configuration::new(members()));
    directory.raft().write(batch).expect("written");
    let after = disk.crash_copy();
    let state = after.root.path().join("data").join("state");
    for file in fs::read_dir(state).expect("a listing") {
        let path = file.expect("an entry").path();
        if path.extension().is_some_and(|extension| extension == "log") {
            fs::write(path, []).expect("emptied");
        }
    }
    after
}

#[test]
fn state_lost_in_power_failure_is_restored_from_snapshot() {
    assert_eq!(compacted_disk_without_state().recovered_state(), (SNAPSHOT_POINT.index, "24".to_owned()));
}

#[test]
fn losing_state_and_snapshot_fails_to_open() {
    let disk = compacted_disk_without_state();
    fs::remove_dir_all(disk.root.path().join("data").join("snapshots").join(GROUP.to_string()))
        .expect("removed");
    let error = disk.recover().err().expect("entries up to 8 are lost");
    let OpenError::Replica(ReplicaOpenError::Permanent(fault)) = error else { panic!("{error}") };
    assert!(matches!(fault, ReplicaFault::StateBehindLog { compacted_index: 8, .. }), "{fault}");
}

#[test]
fn snapshot_fails_unless_state_is_durable() {
    let log: Vec<_> = (2..=5).map(|index| (index, 1)).collect();
    let (_disk, directory) = Disk::with_log(MachineKind::Store, &log);
    let mut recovered = apply(&directory, MachineKind::Store, &log[..2], false);
    let mut snapshot = || recovered.replica.snapshot().expect("no fault").expect("the state has changed");
    let (first, again) = (snapshot(), snapshot());
    let state = recovered.stores.state.clone();
    assert_eq!(write_durably(first, &state, |_| {}).map(|info| info.header.point.index), Ok(3));
    // Opening the group's state under another replica ID makes further flushes of the original replica's
    // state fail.
    directory.state(GROUP, ReplicaId(99)).expect("another replica's state opens");
    write_durably(again, &state, |_| {}).expect_err("the log must not be compacted");
    assert!(recovered.stores.snapshots.newest().expect("no fault").is_some());
}
