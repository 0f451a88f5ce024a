//! Tests of the session data that is stored and sent with a snapshot.

use super::*;
use crate::{
    GroupState,
    testing::{R, flip},
};
use bytes::Bytes;
use quorate_replica::{
    StoreStream,
    ports::{AppliedPoint, StateStore},
    tables::Tables,
};

/// Builds `count` sessions of a few bytes each.
fn sessions(count: u64) -> Tables {
    let row = |number: u64| {
        let key = [2_u64.to_be_bytes(), number.to_be_bytes()].concat();
        (Bytes::from(key), Bytes::from_static(&[8, 5, 24, 1]))
    };
    let mut sessions = Tables::default();
    sessions.load((1..=count).map(row)).unwrap();
    sessions
}

fn take_with_sessions(
    store: &SnapshotStore,
    index: u64,
    content: &[u8],
    sessions: &Tables,
) -> SnapshotHeader {
    let mut writer = store.begin(&header(index)).unwrap();
    writer.write_all(content).unwrap();
    let mut header = header(index);
    header.point.tables = sessions.clone();
    writer.set_header(&header);
    writer.finish().unwrap();
    header
}

fn open_and_read(store: &SnapshotStore, index: u64) -> (SnapshotHeader, Vec<u8>) {
    let (header, mut reader) = store.open(index).unwrap();
    let mut content = Vec::new();
    reader.read_to_end(&mut content).unwrap();
    assert_eq!(reader.read(&mut [0]).unwrap(), 0);
    (header, content)
}

#[test]
fn sessions_round_trip_at_any_chunk_boundary() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let bytes = sessions(10).encode().len();
    // In the last case, the sessions alone span several chunks.
    let lengths = [0, 1, CHUNK - bytes, CHUNK - bytes / 2, CHUNK, 2 * CHUNK + 17, CHUNK - 5];
    for (index, length) in (10..).zip(lengths) {
        let sessions = sessions(if length == CHUNK - 5 { 80_000 } else { 10 });
        let content = content(index, length);
        let header = take_with_sessions(&store, index, &content, &sessions);
        assert_eq!(open_and_read(&store, index), (header, content), "{length} bytes");
    }
}

#[test]
fn sent_snapshot_includes_sessions() {
    let (disk, other) = (Disk::new(), Disk::new());
    let (_directory, store) = open_snapshots(&disk);
    let header = take_with_sessions(&store, 5, b"content", &sessions(3));
    let (_directory, received) = open_snapshots(&other);
    let mut sent = store.send(5).unwrap();
    let (manifest, total) = (sent.manifest(), sent.total_bytes());
    let mut incoming = received.receive(&manifest, total).unwrap();
    let bytes = sent.read_at(0, usize::try_from(total).unwrap()).unwrap();
    incoming.write(0, &bytes).unwrap();
    incoming.finish().unwrap();
    assert_eq!(open_and_read(&received, 5), (header, b"content".to_vec()));
}

#[test]
fn damaged_sessions_are_detected_on_open() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    take_with_sessions(&store, 5, b"content", &sessions(3));
    drop((directory, store));
    let name = entry_names(&disk).pop().unwrap();
    flip(&group_directory(&disk).join(name).join("data"), 20);
    let (_directory, store) = open_snapshots(&disk);
    assert!(matches!(store.read(5), Err(StorageError::Corruption { group: G, index: Some(5), .. })));
}

/// Creates a state at index 40 with `values` values of about 70 kB, and `count` sessions.
fn state_with_sessions(
    disk: &Disk,
    values: usize,
    count: u64,
) -> (Arc<SnapshotStore>, Arc<GroupState>, AppliedPoint) {
    let directory = disk.open();
    let (store, state) = (directory.snapshots(G).unwrap(), directory.state(G, R).unwrap());
    let value = Bytes::from(TestRng(5).bytes(70_000));
    let pairs = (0..values).map(|key| (format!("key-{key:03}").into(), value.slice(key..))).collect();
    let expected = AppliedPoint { tables: sessions(count), ..point(40) };
    let mut loader = state.begin_load().unwrap();
    loader.put(pairs).unwrap();
    loader.finish(&expected).unwrap();
    (store, state, expected)
}

#[test]
fn streamed_state_includes_sessions() {
    for (values, count) in [(60, 60_000), (60, 3), (60, 0), (1, 3), (1, 60_000)] {
        let (from, disk) = (Disk::new(), Disk::new());
        let (store, state, expected) = state_with_sessions(&from, values, count);
        let store_header = SnapshotHeader { kind: MachineKind::Store, ..header(40) };
        let sent = SnapshotHeader { point: expected.clone(), ..store_header };
        let source = || store.send_stream(StoreStream::new(sent.clone(), state.view().unwrap())).unwrap();
        let open = |disk: &Disk| {
            let directory = disk.open();
            (directory.snapshots(G).unwrap(), directory.state(G, R).unwrap())
        };
        let mut disk = disk;
        // Interrupt the transfer and crash repeatedly, both within the sessions and within the state.
        for bytes_max in [700_000, 900_000, 2_000_000, u64::MAX] {
            let mut source = source();
            let (snapshots, state) = open(&disk);
            let mut bytes = 0;
            if let Some(total) = source.total_bytes() {
                let mut incoming = snapshots.receive(&source.manifest(), total).unwrap();
                let mut offset = incoming.received_bytes();
                while bytes < bytes_max && offset < total {
                    let part = source.read_at(offset, 300_000).unwrap();
                    incoming.write(offset, &part).unwrap();
                    (offset, bytes) = (offset + part.len() as u64, bytes + part.len() as u64);
                }
                if offset == total {
                    incoming.finish().unwrap();
                }
            } else {
                let mut incoming = snapshots.receive_stream(&state, &source.manifest()).unwrap();
                while let Some(offset) = incoming.received_bytes().filter(|_| bytes < bytes_max) {
                    let part = source.read_at(offset, 300_000).unwrap();
                    if part.is_empty() {
                        incoming.finish().unwrap();
                        break;
                    }
                    incoming.write(offset, &part).unwrap();
                    bytes += part.len() as u64;
                }
            }
            if bytes_max == u64::MAX {
                let (found, mut content) = snapshots.open(40).unwrap();
                assert_eq!(found, sent, "{values} values, {count} sessions");
                content.read_to_end(&mut Vec::new()).unwrap();
                if values > 1 {
                    assert!(state.ingest_prepared(&found.point).unwrap());
                    assert_eq!(state.applied().unwrap(), Some(expected.clone()));
                }
            }
            drop((snapshots, state));
            disk = disk.crash();
        }
        let (snapshots, state) = open(&disk);
        assert_eq!(snapshots.open(40).unwrap().0, sent, "after the node was killed");
        if values > 1 {
            assert_eq!(state.applied().unwrap(), Some(expected));
        }
    }
}
