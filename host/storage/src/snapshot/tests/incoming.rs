//! Tests of receiving file-based snapshots, including interrupted and corrupt transfers.

use super::*;
use bytes::Bytes;
use std::fs;

/// Another node, with a snapshot that is ready to send.
struct Peer {
    _disk: Disk,
    _directory: DataDirectory,
    store: Arc<SnapshotStore>,
    content: Vec<u8>,
}

impl Peer {
    fn new(length: usize) -> Self {
        let disk = Disk::new();
        let (directory, store) = open_snapshots(&disk);
        let content = content(9, length);
        take_snapshot(&store, 9, &content);
        Self { _disk: disk, _directory: directory, store, content }
    }

    fn manifest(&self) -> Bytes {
        self.store.send(9).unwrap().manifest()
    }

    fn receive(&self, store: &SnapshotStore) -> IncomingSnapshot {
        store.receive(&self.manifest(), u64::try_from(self.content.len()).unwrap()).unwrap()
    }

    /// Sends the data up to offset `end`.
    fn send(&self, incoming: &mut IncomingSnapshot, end: usize) {
        let mut file = self.store.send(9).unwrap();
        let end = u64::try_from(end).unwrap();
        while incoming.received_bytes() < end {
            let offset = incoming.received_bytes();
            let remaining = usize::try_from(end - offset).unwrap();
            let bytes = file.read_at(offset, remaining.min(300_000)).unwrap();
            incoming.write(offset, &bytes).unwrap();
        }
    }
}

#[test]
fn received_snapshot_is_installed_durably() {
    for length in [0, 5, CHUNK, 2 * CHUNK + 5] {
        let peer = Peer::new(length);
        let disk = Disk::new();
        let (directory, store) = open_snapshots(&disk);
        let mut incoming = peer.receive(&store);
        assert_eq!(incoming.info().header, header(9));
        peer.send(&mut incoming, length);
        assert!(store.list().is_empty());
        assert_eq!(incoming.finish().unwrap(), peer.store.latest().unwrap());
        let after = disk.crash();
        drop((directory, store));
        for disk in [disk, after] {
            let (_directory, store) = open_snapshots(&disk);
            assert_eq!(read_snapshot(&store, 9).unwrap(), peer.content);
            assert_eq!(entry_names(&disk).len(), 1);
        }
    }
}

#[test]
fn snapshot_file_is_readable_at_any_offset() {
    let peer = Peer::new(2 * CHUNK + 5);
    let mut file = peer.store.send(9).unwrap();
    assert_eq!(file.total_bytes(), u64::try_from(2 * CHUNK + 5).unwrap());
    assert_eq!(file.info().header, header(9));
    for (offset, bytes_max) in [(0, 1), (CHUNK - 1, 100), (CHUNK, CHUNK), (2 * CHUNK + 4, 9), (7, usize::MAX)]
    {
        let bytes = file.read_at(u64::try_from(offset).unwrap(), bytes_max).unwrap();
        assert!(!bytes.is_empty() && bytes.len() <= bytes_max);
        assert_eq!(bytes, peer.content[offset..offset + bytes.len()]);
    }
    for offset in [2 * CHUNK + 5, 2 * CHUNK + 6, 3 * CHUNK, usize::MAX] {
        assert!(file.read_at(u64::try_from(offset).unwrap(), 9).unwrap().is_empty());
    }
    assert!(matches!(peer.store.send(8), Err(StorageError::NoSnapshot { .. })));
}

#[test]
fn interrupted_transfer_resumes_after_last_complete_chunk() {
    let peer = Peer::new(3 * CHUNK);
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    peer.send(&mut incoming, CHUNK + 1000);
    drop(incoming);
    let mut incoming = peer.receive(&store);
    assert_eq!(incoming.received_bytes(), u64::try_from(CHUNK).unwrap());
    peer.send(&mut incoming, 2 * CHUNK + 1);
    drop(incoming);
    drop((directory, store));
    // The transfer also resumes after a restart.
    let (_directory, store) = open_snapshots(&disk);
    assert!(store.list().is_empty());
    let mut incoming = peer.receive(&store);
    assert_eq!(incoming.received_bytes(), u64::try_from(2 * CHUNK).unwrap());
    peer.send(&mut incoming, 3 * CHUNK);
    incoming.finish().unwrap();
    assert_eq!(read_snapshot(&store, 9).unwrap(), peer.content);
}

#[test]
fn resumed_transfer_requests_corrupt_chunk_again() {
    let peer = Peer::new(3 * CHUNK);
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    peer.send(&mut incoming, 3 * CHUNK);
    drop((incoming, directory, store));
    crate::testing::flip(&group_directory(&disk).join(&entry_names(&disk)[0]).join("data"), CHUNK + 9);
    let (_directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    assert_eq!(incoming.received_bytes(), u64::try_from(CHUNK).unwrap());
    peer.send(&mut incoming, 3 * CHUNK);
    incoming.finish().unwrap();
    assert_eq!(read_snapshot(&store, 9).unwrap(), peer.content);
}

#[test]
fn received_data_is_requested_again_if_its_fsync_fails() {
    let peer = Peer::new(5 * CHUNK + 9);
    let total = u64::try_from(peer.content.len()).unwrap();
    let transfer = |store: &SnapshotStore| {
        let mut incoming = store.receive(&peer.manifest(), total)?;
        let mut file = peer.store.send(9)?;
        while incoming.received_bytes() < total {
            let offset = incoming.received_bytes();
            incoming.write(offset, &file.read_at(offset, CHUNK)?)?;
        }
        incoming.finish()
    };
    for successful_syncs in 0.. {
        let disk = Disk::new();
        let (_directory, store) = open_snapshots(&disk);
        disk.fail_sync(successful_syncs);
        let Err(error) = transfer(&store) else {
            assert!(successful_syncs > 5, "the manifest, the data and their directories must all be synced");
            break;
        };
        if error.to_string().contains("/data") {
            assert_eq!(peer.receive(&store).received_bytes(), 0, "{error}");
        }
        transfer(&store).unwrap();
        assert_eq!(read_snapshot(&store, 9).unwrap(), peer.content);
    }
}

#[test]
fn write_at_wrong_offset_is_refused() {
    let peer = Peer::new(1000);
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    incoming.write(0, &peer.content[..10]).unwrap();
    for offset in [0, 9, 11, u64::MAX] {
        let error = incoming.write(offset, b"x").unwrap_err();
        assert!(
            matches!(error, StorageError::ChunkOffsetMismatch { expected: 10, found } if found == offset),
            "{error}"
        );
    }
    incoming.write(10, &[]).unwrap();
    incoming.write(10, &peer.content[10..]).unwrap();
    incoming.finish().unwrap();
    assert_eq!(read_snapshot(&store, 9).unwrap(), peer.content);
}

#[test]
fn damaged_chunk_is_refused_and_requested_again() {
    let peer = Peer::new(2 * CHUNK + 10);
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    peer.send(&mut incoming, CHUNK);
    let mut damaged = peer.content[CHUNK..2 * CHUNK].to_vec();
    damaged[77] ^= 1;
    let offset = u64::try_from(CHUNK).unwrap();
    incoming.write(offset, &damaged[..5000]).unwrap();
    let error = incoming.write(offset + 5000, &damaged[5000..]).unwrap_err();
    assert!(matches!(error, StorageError::SnapshotDamaged { group: G, index: 9, .. }), "{error}");
    assert_eq!(incoming.received_bytes(), offset);
    peer.send(&mut incoming, 2 * CHUNK + 10);
    incoming.finish().unwrap();
    assert_eq!(read_snapshot(&store, 9).unwrap(), peer.content);
}

#[test]
fn more_bytes_than_announced_are_refused() {
    let peer = Peer::new(100);
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    peer.send(&mut incoming, 100);
    assert!(matches!(incoming.write(100, b"more"), Err(StorageError::SnapshotDamaged { .. })));
    incoming.finish().unwrap();
    assert_eq!(read_snapshot(&store, 9).unwrap(), peer.content);
}

#[test]
fn incomplete_transfer_fails_but_retains_its_data() {
    let peer = Peer::new(2 * CHUNK);
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    peer.send(&mut incoming, CHUNK);
    assert!(matches!(incoming.finish(), Err(StorageError::SnapshotDamaged { .. })));
    assert!(store.list().is_empty());
    assert_eq!(peer.receive(&store).received_bytes(), u64::try_from(CHUNK).unwrap());
}

#[test]
fn only_one_snapshot_is_received_at_a_time() {
    let peer = Peer::new(100);
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let first = peer.receive(&store);
    assert!(matches!(store.receive(&peer.manifest(), 100), Err(StorageError::SnapshotRefused { .. })));
    drop(first);
    peer.receive(&store);
}

#[test]
fn transfer_of_already_stored_snapshot_completes_immediately() {
    let peer = Peer::new(100);
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    peer.send(&mut incoming, 100);
    let info = incoming.finish().unwrap();
    let again = peer.receive(&store);
    assert_eq!(again.received_bytes(), 100);
    assert_eq!(again.finish().unwrap(), info);
    assert_eq!(entry_names(&disk).len(), 1);
}

#[test]
fn another_snapshot_replaces_an_interrupted_transfer() {
    let peer = Peer::new(100);
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let mut incoming = peer.receive(&store);
    peer.send(&mut incoming, 50);
    drop(incoming);
    // The same index, but different content.
    let manifest = manifest::Manifest::new(G, header(9), 3, 0, vec![crc32c::crc32c(b"new")]).encoded;
    let other = store.receive(&manifest, 3).unwrap();
    assert_eq!(other.received_bytes(), 0);
    drop(other);
    let later = manifest::Manifest::new(G, header(10), 3, 0, vec![crc32c::crc32c(b"new")]).encoded;
    let later = store.receive(&later, 3).unwrap();
    assert_eq!(entry_names(&disk).len(), 1);
    drop(later);
    // A newer local snapshot makes the transfer obsolete.
    take_snapshot(&store, 11, b"eleven");
    assert_eq!(entry_names(&disk).len(), 1);
}

#[test]
fn invalid_manifest_is_refused() {
    let peer = Peer::new(100);
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    let assert_refused = |manifest: &Bytes, total_bytes| {
        let error = store.receive(manifest, total_bytes).unwrap_err();
        assert!(matches!(error, StorageError::SnapshotRefused { group: G, .. }), "{error}");
    };
    assert_refused(&peer.manifest(), 99);
    assert_refused(&Bytes::new(), 0);
    assert_refused(&Bytes::from(vec![1; MANIFEST_BYTES_MAX + 1]), 100);
    assert_refused(&manifest::Manifest::new(G, header(9), 100, 0, vec![]).encoded, 100);
    assert_refused(&manifest::Manifest::new(G, header(9), u64::MAX, 0, vec![1]).encoded, u64::MAX);
    let other_group = directory.snapshots(quorate_types::GroupId(8)).unwrap();
    assert!(matches!(other_group.receive(&peer.manifest(), 100), Err(StorageError::SnapshotRefused { .. })));
    assert!(!group_directory(&disk).exists());
}

#[test]
fn transfer_without_manifest_is_removed_on_open() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    drop((directory, store));
    let leftover = group_directory(&disk).join("incoming-9-2");
    fs::create_dir_all(&leftover).unwrap();
    fs::write(leftover.join("data"), "x").unwrap();
    let _snapshots = open_snapshots(&disk);
    assert!(entry_names(&disk).is_empty());
}
