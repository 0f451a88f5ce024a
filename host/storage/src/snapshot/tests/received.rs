//! Tests of received snapshots that Raft has not accepted or declined yet.

use super::*;

/// Transfers a snapshot at this index from another node to `store`.
fn receive(store: &SnapshotStore, index: u64) -> Result<SnapshotInfo, StorageError> {
    let disk = Disk::new();
    let (_directory, peer) = open_snapshots(&disk);
    take_snapshot(&peer, index, b"received");
    let mut incoming = store.receive(&peer.send(index).unwrap().manifest(), 8)?;
    if incoming.received_bytes() == 0 {
        incoming.write(0, b"received").unwrap();
    }
    incoming.finish()
}

#[test]
fn discarding_redundant_snapshots_spares_a_newer_received_one() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 3, b"three");
    take_snapshot(&store, 5, b"five");
    receive(&store, 9).unwrap();
    store.discard_through(5).unwrap();
    assert_eq!((indexes(&store), entry_names(&disk).len()), (vec![9], 1));
}

#[test]
fn received_snapshot_is_removed_when_raft_declines_it() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"five");
    receive(&store, 9).unwrap();
    assert_eq!(indexes(&store), [5, 9]);
    assert_eq!(entry_names(&disk).len(), 2);
    store.remove_unused(9).unwrap();
    assert_eq!(indexes(&store), [5]);
    assert_eq!(entry_names(&disk).len(), 1);
    store.remove_unused(9).unwrap();
    store.remove_unused(5).unwrap();
    assert_eq!(indexes(&store), [5], "a local snapshot is never removed as unused");
}

#[test]
fn received_snapshot_is_kept_like_a_local_one_once_opened() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    receive(&store, 9).unwrap();
    assert_eq!(store.newest().unwrap(), None, "Raft has not accepted the snapshot yet");
    store.open(9).unwrap();
    assert_eq!(store.newest().unwrap().unwrap().header, header(9));
    receive(&store, 9).unwrap();
    store.remove_unused(9).unwrap();
    assert_eq!(indexes(&store), [9]);
}

#[test]
fn snapshot_received_twice_is_retained_until_raft_declines_it_twice() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    receive(&store, 9).unwrap();
    receive(&store, 9).unwrap();
    store.remove_unused(9).unwrap();
    assert_eq!(indexes(&store), [9]);
    store.remove_unused(9).unwrap();
    assert_eq!(entry_names(&disk).len(), 0);
}

#[test]
fn snapshot_removed_during_redelivery_is_requested_again() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let peer_disk = Disk::new();
    let (_peer_directory, peer) = open_snapshots(&peer_disk);
    take_snapshot(&peer, 9, b"received");
    let manifest = peer.send(9).unwrap().manifest();
    receive(&store, 9).unwrap();
    let again = store.receive(&manifest, 8).unwrap();
    assert_eq!(again.received_bytes(), 8);
    store.remove_unused(9).unwrap();
    assert!(matches!(again.finish(), Err(StorageError::SnapshotRefused { .. })));
    assert_eq!(store.receive(&manifest, 8).unwrap().received_bytes(), 0);
}

#[test]
fn received_snapshot_evicts_no_other_until_raft_accepts_it() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"five");
    take_snapshot(&store, 6, b"six");
    receive(&store, 8).unwrap();
    receive(&store, 9).unwrap();
    assert_eq!(indexes(&store), [5, 6, 8, 9]);
    store.open(9).unwrap();
    assert_eq!(indexes(&store), [6, 9], "the usual number of snapshots is retained");
    assert_eq!(entry_names(&disk).len(), 2);
}

#[test]
fn newer_local_snapshot_removes_a_received_one_not_yet_accepted_by_raft() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    receive(&store, 8).unwrap();
    take_snapshot(&store, 9, b"nine");
    assert_eq!(indexes(&store), [9]);
    assert_eq!(entry_names(&disk).len(), 1);
}

#[test]
fn snapshot_beyond_the_log_is_removed_at_startup() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"five");
    receive(&store, 9).unwrap();
    drop((directory, store));
    let (directory, store) = open_snapshots(&disk);
    let ends_at = |last: u64| move |info: &SnapshotInfo| info.header.point.index <= last;
    assert_eq!(store.remove_foreign(ends_at(9)).unwrap(), [0_u64; 0]);
    assert_eq!(store.remove_foreign(ends_at(8)).unwrap(), [9]);
    assert_eq!(store.remove_foreign(ends_at(8)).unwrap(), [0_u64; 0]);
    drop((directory, store));
    assert_eq!(indexes(&open_snapshots(&disk).1), [5]);
}
