//! Tests of streamed states, which the sender never writes to disk, and the receiver writes only once.

use super::*;
use crate::{
    GroupState, StreamSource,
    testing::{R, flip},
};
use bytes::Bytes;
use quorate_replica::{
    StoreStream,
    ports::{HostFault, ScanRange, StateStore},
};

type Pairs = Vec<(Bytes, Bytes)>;

fn header(index: u64) -> SnapshotHeader {
    SnapshotHeader { kind: MachineKind::Store, ..super::header(index) }
}

/// One node's data directory, snapshot store and state.
struct Node {
    directory: DataDirectory,
    store: Arc<SnapshotStore>,
    state: Arc<GroupState>,
}

impl Node {
    fn open(disk: &Disk) -> Self {
        let directory = disk.open();
        let store = directory.snapshots(G).unwrap();
        let state = directory.state(G, R).unwrap();
        Self { directory, store, state }
    }

    fn load(&self, index: u64, pairs: &Pairs) {
        let mut loader = self.state.begin_load().unwrap();
        loader.put(pairs.clone()).unwrap();
        loader.finish(&point(index)).unwrap();
    }

    fn source(&self, index: u64) -> StreamSource {
        let stream = StoreStream::new(header(index), self.state.view().unwrap());
        self.store.send_stream(stream).unwrap()
    }

    fn pairs(&self) -> Pairs {
        self.state.view().unwrap().scan(&ScanRange::everything()).unwrap()
    }

    /// Loads the state by reading the snapshot at this index, as a replica does when it cannot ingest the
    /// table files.
    fn load_snapshot(&self, index: u64) {
        let (_, mut source) = self.store.open(index).unwrap();
        let mut decoder = quorate_replica::StreamDecoder::default();
        let mut content = Vec::new();
        source.read_to_end(&mut content).unwrap();
        decoder.push(content.into());
        let mut loader = self.state.begin_load().unwrap();
        while let Some(page) = decoder.next_block().unwrap() {
            loader.put(page).unwrap();
        }
        assert!(decoder.has_ended());
        loader.finish(&point(index)).unwrap();
    }
}

/// Builds a few MiB of pairs with incompressible values.
fn pairs(seed: u64) -> Pairs {
    let mut rng = TestRng(seed);
    let value = Bytes::from(rng.bytes(70_000));
    (0..60).map(|key| (format!("key-{key:03}").into(), value.slice(key * 7..))).collect()
}

/// Creates a node with a state at index 40, and returns it with its disk.
fn sender() -> (Disk, Node) {
    let disk = Disk::new();
    let node = Node::open(&disk);
    node.load(40, &pairs(1));
    (disk, node)
}

/// Sends about `bytes` bytes, and returns whether the stream has ended.
fn send(source: &mut StreamSource, incoming: &mut IncomingTables, bytes: u64) -> bool {
    let Some(start) = incoming.received_bytes() else { return true };
    let mut offset = start;
    while offset < start + bytes {
        let part = source.read_at(offset, 100_000).unwrap();
        if part.is_empty() {
            return true;
        }
        incoming.write(offset, &part).unwrap();
        offset += part.len() as u64;
    }
    false
}

fn receive(from: &Node, to: &Node) -> SnapshotInfo {
    let mut source = from.source(40);
    assert_eq!(source.total_bytes(), None);
    let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    assert!(send(&mut source, &mut incoming, u64::MAX / 2));
    incoming.finish().unwrap()
}

#[test]
fn streamed_state_is_ingested_and_kept_as_snapshot() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let to = Node::open(&disk);
    to.load(3, &vec![("before".into(), "it".into())]);
    let info = receive(&from, &to);
    assert_eq!(info.header, header(40));
    assert_eq!(to.store.newest().unwrap(), None, "Raft has not accepted the snapshot yet");
    assert_eq!(to.pairs().len(), 1, "the state has not ingested the snapshot yet");

    to.store.open(40).unwrap();
    assert!(!to.state.ingest_prepared(&point(39)).unwrap(), "the index does not match");
    let info = receive(&from, &to);
    assert!(to.store.newest().unwrap().is_some());
    assert_eq!(info.bytes, to.store.newest_bytes().unwrap().unwrap());
    to.store.remove(40).unwrap();
    receive(&from, &to);
    assert!(to.state.ingest_prepared(&point(40)).unwrap());
    assert!(to.pairs() == pairs(1));
    assert_eq!(to.state.applied().unwrap(), Some(point(40)));
    assert!(!to.state.ingest_prepared(&point(40)).unwrap(), "once");

    let content = read_snapshot(&to.store, 40).unwrap();
    let mut source = from.source(40);
    let sent: Vec<u8> = std::iter::successors(Some(Bytes::new()), {
        let mut offset = 0;
        move |_| {
            let part = source.read_at(offset, 1 << 20).unwrap();
            offset += part.len() as u64;
            (!part.is_empty()).then_some(part)
        }
    })
    .flatten()
    .collect();
    assert!(content == sent, "the snapshot reads back as the stream that was sent");
    assert_eq!(content.len() as u64, info.bytes);
    assert!(entry_names(&disk).iter().all(|name| !name.starts_with("reading")), "{:?}", entry_names(&disk));
}

#[test]
fn received_state_and_snapshot_survive_a_crash() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let to = Node::open(&disk);
    receive(&from, &to);
    to.store.open(40).unwrap();
    let before = disk.crash();
    let before = Node::open(&before);
    assert!(to.state.ingest_prepared(&point(40)).unwrap());
    let after = disk.crash();
    let after = Node::open(&after);
    assert_eq!(after.state.applied().unwrap(), Some(point(40)));
    assert!(after.pairs() == pairs(1));

    assert_eq!(before.state.applied().unwrap(), None);
    assert!(
        !before.state.ingest_prepared(&point(40)).unwrap(),
        "after a restart, the tables may be damaged, so they must be read instead of ingested"
    );
    before.load_snapshot(40);
    assert!(before.pairs() == pairs(1));
    assert_eq!(before.state.applied().unwrap(), Some(point(40)));
}

#[test]
fn interrupted_stream_resumes_after_last_complete_sst_file() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let mut to = Node::open(&disk);
    let mut resumed = Vec::new();
    let mut disks = vec![disk];
    // Interrupt the transfer three times, and crash the node after the second.
    for is_killed in [false, true, false] {
        let mut source = from.source(40);
        let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
        resumed.push(incoming.received_bytes().unwrap());
        assert!(!send(&mut source, &mut incoming, 1_200_000));
        drop(incoming);
        if is_killed {
            let Node { directory, store, state } = to;
            drop((store, state, directory));
            let next = disks.last().unwrap().crash();
            to = Node::open(&next);
            disks.push(next);
        }
    }
    let mut source = from.source(40);
    let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    resumed.push(incoming.received_bytes().unwrap());
    assert_eq!(resumed[0], 0);
    assert!(resumed.is_sorted_by(|before, after| before + 500_000 < *after), "{resumed:?}");
    assert!(send(&mut source, &mut incoming, u64::MAX / 2));
    incoming.finish().unwrap();
    to.store.open(40).unwrap();
    assert!(to.state.ingest_prepared(&point(40)).unwrap());
    assert!(to.pairs() == pairs(1));
}

#[test]
fn transfer_starts_over_if_the_senders_state_has_changed() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let to = Node::open(&disk);
    let mut source = from.source(40);
    let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    send(&mut source, &mut incoming, 1_200_000);
    drop(incoming);
    from.load(41, &pairs(2));
    let mut source = from.source(41);
    let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    assert_eq!(incoming.received_bytes(), Some(0));
    assert!(send(&mut source, &mut incoming, u64::MAX / 2));
    assert_eq!(entry_names(&disk).len(), 1, "the earlier transfer's files are removed");
    incoming.finish().unwrap();
    assert!(to.state.ingest_prepared(&point(41)).unwrap());
    assert!(to.pairs() == pairs(2));
}

#[test]
fn state_damaged_in_transit_is_discarded() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let to = Node::open(&disk);
    let mut source = from.source(40);
    let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    send(&mut source, &mut incoming, 1_200_000);
    let offset = incoming.received_bytes().unwrap();
    let mut part = source.read_at(offset, 100_000).unwrap().to_vec();
    part[50_000] ^= 1;
    let mut damaged = incoming.write(offset, &part.clone().into());
    let mut next = offset + part.len() as u64;
    while damaged.is_ok() {
        let part = source.read_at(next, 100_000).unwrap();
        assert!(!part.is_empty(), "the damage was never detected");
        damaged = incoming.write(next, &part);
        next += part.len() as u64;
    }
    assert!(matches!(damaged, Err(StorageError::SnapshotDamaged { .. })), "{damaged:?}");
    drop(incoming);
    let incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    assert_eq!(incoming.received_bytes(), Some(0));
}

#[test]
fn incomplete_stream_is_not_installed() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let to = Node::open(&disk);
    let mut source = from.source(40);
    let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    send(&mut source, &mut incoming, 1_200_000);
    assert!(matches!(incoming.finish(), Err(StorageError::SnapshotDamaged { .. })));
    assert!(indexes(&to.store).is_empty());
    let incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    assert!(incoming.received_bytes().unwrap() > 0, "the received data is retained");
}

#[test]
fn streamed_state_replaces_a_state_loaded_during_the_transfer() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let to = Node::open(&disk);
    let mut source = from.source(40);
    let mut incoming = to.store.receive_stream(&to.state, &source.manifest()).unwrap();
    send(&mut source, &mut incoming, 1_200_000);
    to.load(7, &pairs(3));
    assert!(send(&mut source, &mut incoming, u64::MAX / 2));
    incoming.finish().unwrap();
    assert!(to.pairs() == pairs(3));
    assert!(to.state.ingest_prepared(&point(40)).unwrap());
    assert!(to.pairs() == pairs(1));
    to.load(50, &pairs(3));
    assert!(to.pairs() == pairs(3));
}

#[test]
fn damaged_table_is_detected_on_read() {
    let ((_disk, from), disk) = (sender(), Disk::new());
    let to = Node::open(&disk);
    receive(&from, &to);
    to.store.open(40).unwrap();
    let Node { directory, store, state } = to;
    drop((store, state, directory));
    let table = group_directory(&disk).join(&entry_names(&disk)[0]).join("0.sst");
    flip(&table, 1_000_000);
    let to = Node::open(&disk);
    let fault = HostFault::from(read_snapshot(&to.store, 40).unwrap_err());
    assert!(fault.is_corruption(), "{fault}");
    drop(to);
    std::fs::remove_file(table).unwrap();
    let to = Node::open(&disk);
    assert!(indexes(&to.store).is_empty(), "a snapshot with a missing table is ignored");
}

#[test]
fn small_state_is_sent_as_a_snapshot_file_instead_of_a_stream() {
    let (_disk, from) = sender();
    from.load(41, &pairs(1)[..3].to_vec());
    let mut source = from.source(41);
    let total = source.total_bytes().unwrap();
    let disk = Disk::new();
    let to = Node::open(&disk);
    let mut incoming = to.store.receive(&source.manifest(), total).unwrap();
    while incoming.received_bytes() < total {
        let offset = incoming.received_bytes();
        incoming.write(offset, &source.read_at(offset, 9_000).unwrap()).unwrap();
    }
    incoming.finish().unwrap();
    to.load_snapshot(41);
    assert!(to.pairs() == pairs(1)[..3]);
}
