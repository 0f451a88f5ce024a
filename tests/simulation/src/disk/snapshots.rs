//! Simulates a replica's snapshot files, of which only the newest are retained. A power failure never tears a
//! snapshot, because each is synced before it gets its final name, and temporary files are removed at
//! startup.

use super::lock;
use crate::planted::Bug;
use bytes::Bytes;
use quorate_consensus::LogPoint;
use quorate_replica::{
    Configuration,
    ports::{AppliedPoint, HostFault, SnapshotHeader, SnapshotInfo, SnapshotWriter, Snapshots},
};
use std::{
    collections::BTreeMap,
    io::{self, Cursor, Read, Write},
    sync::{Arc, Mutex},
};

/// A completely written snapshot.
#[derive(Clone, Debug)]
pub(crate) struct WrittenSnapshot {
    pub(crate) info: SnapshotInfo,
    pub(crate) content: Bytes,
}

/// The snapshots of one replica.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotStore {
    stored: Arc<Mutex<BTreeMap<u64, WrittenSnapshot>>>,
    /// For each received snapshot that is not installed yet: how many times it was received without Raft
    /// having accepted or rejected it so far.
    deliveries: Arc<Mutex<BTreeMap<u64, u32>>>,
    /// Snapshots whose deletion a power failure can undo.
    discarded: Arc<Mutex<BTreeMap<u64, WrittenSnapshot>>>,
    retained_max: usize,
    bug: Option<Bug>,
}

impl SnapshotStore {
    pub(crate) fn new(retained_max: usize, bug: Option<Bug>) -> Self {
        Self {
            stored: Arc::default(),
            deliveries: Arc::default(),
            discarded: Arc::default(),
            retained_max,
            bug,
        }
    }

    pub(crate) fn get(&self, index: u64) -> Option<WrittenSnapshot> {
        lock(&self.stored).get(&index).cloned()
    }

    pub(crate) fn latest(&self) -> Option<SnapshotInfo> {
        lock(&self.stored).values().next_back().map(|snapshot| snapshot.info.clone())
    }

    /// Returns the index of the newest snapshot whose last entry satisfies the predicate.
    pub(super) fn newest_where(&self, belongs: impl Fn(LogPoint) -> bool) -> Option<u64> {
        let stored = lock(&self.stored);
        let mut points = stored.values().map(|snapshot| &snapshot.info.header.point);
        points
            .rfind(|point| belongs(LogPoint { index: point.index, term: point.term }))
            .map(|point| point.index)
    }

    /// Simulates a power failure, which may undo the last deletion.
    pub(super) fn crash(&self, undoes_deletion: bool) {
        let discarded = std::mem::take(&mut *lock(&self.discarded));
        if undoes_deletion {
            lock(&self.stored).extend(discarded);
        }
    }

    /// Stores a snapshot, and removes the oldest snapshots beyond the retention limit. The new snapshot stays
    /// even if it is among the oldest. Received snapshots that are not installed yet do not count toward the
    /// limit.
    pub(crate) fn insert(&self, snapshot: WrittenSnapshot) {
        let index = snapshot.info.header.point.index;
        let mut stored = lock(&self.stored);
        let mut deliveries = lock(&self.deliveries);
        // Renaming a snapshot syncs the directory, which makes earlier deletions durable.
        lock(&self.discarded).clear();
        deliveries.remove(&index);
        stored.insert(index, snapshot);
        let local: Vec<u64> =
            stored.keys().filter(|local| !deliveries.contains_key(local)).copied().collect();
        let older = local.len().saturating_sub(self.retained_max);
        for index in local.into_iter().take(older).filter(|old| *old != index) {
            stored.remove(&index);
        }
    }

    /// Stores a snapshot from another node, and retains it until Raft has accepted or rejected it.
    pub(crate) fn receive(&self, snapshot: WrittenSnapshot) {
        let index = snapshot.info.header.point.index;
        let mut stored = lock(&self.stored);
        let mut deliveries = lock(&self.deliveries);
        if !stored.contains_key(&index) || deliveries.contains_key(&index) {
            stored.insert(index, snapshot);
            *deliveries.entry(index).or_default() += 1;
        }
    }

    /// Records that Raft does not need one received copy of the snapshot at `index`, and removes the snapshot
    /// if no other copy awaits Raft's decision. Returns whether it was removed.
    pub(crate) fn remove_unused(&self, index: u64) -> bool {
        let mut deliveries = lock(&self.deliveries);
        let Some(waiting) = deliveries.get_mut(&index) else { return false };
        *waiting = waiting.saturating_sub(1);
        if *waiting > 0 {
            return false;
        }
        deliveries.remove(&index);
        lock(&self.stored).remove(&index).is_some()
    }

    /// Marks a received snapshot as installed, so that it is retained like a local snapshot.
    fn mark_installed(&self, index: u64) {
        let was_received = lock(&self.deliveries).contains_key(&index);
        if let Some(snapshot) = self.get(index).filter(|_| was_received) {
            self.insert(snapshot);
        }
    }

    /// Returns the header as it is stored. Some deliberately injected bugs drop parts of it.
    pub(crate) fn stored_header(&self, header: &SnapshotHeader) -> SnapshotHeader {
        let mut header = header.clone();
        let AppliedPoint { configuration, tables, .. } = &mut header.point;
        match self.bug {
            Some(Bug::SnapshotWithoutMembers) => *configuration = Configuration::default(),
            Some(Bug::SnapshotWithoutSessions) => tables.sessions = tables.without_rows().sessions,
            Some(Bug::SnapshotWithoutOutgoing) => tables.outgoing = tables.without_rows().outgoing,
            Some(Bug::SnapshotWithoutEvents) => tables.events = None,
            Some(Bug::SnapshotWithoutKeys) => tables.keys = tables.without_rows().keys,
            _ => {}
        }
        header
    }

    /// Removes the snapshots whose last entry does not match the replica's log, when the replica is opened.
    /// Returns their indexes.
    pub(crate) fn remove_foreign(&self, belongs: impl Fn(LogPoint) -> bool) -> Vec<u64> {
        lock(&self.deliveries).clear();
        let is_foreign = |_: &u64, stored: &mut WrittenSnapshot| {
            let AppliedPoint { index, term, .. } = stored.info.header.point;
            !belongs(LogPoint { index, term })
        };
        lock(&self.stored).extract_if(.., is_foreign).map(|(index, _)| index).collect()
    }
}

impl Snapshots for SnapshotStore {
    fn begin(&self, header: &SnapshotHeader) -> Result<Box<dyn SnapshotWriter>, HostFault> {
        Ok(Box::new(MemorySnapshotWriter {
            header: self.stored_header(header),
            content: Vec::new(),
            snapshots: self.clone(),
        }))
    }

    fn newest(&self) -> Result<Option<SnapshotInfo>, HostFault> {
        Ok(self.latest())
    }

    fn open(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        self.mark_installed(index);
        let snapshot = self.get(index);
        let snapshot = snapshot
            .ok_or_else(|| HostFault::from_message(format!("there is no snapshot at entry {index}")))?;
        Ok((snapshot.info.header, Box::new(Cursor::new(snapshot.content))))
    }

    fn discard_through(&self, index: u64) -> Result<(), HostFault> {
        lock(&self.deliveries).retain(|at, _| *at > index);
        *lock(&self.discarded) = lock(&self.stored).extract_if(..=index, |_, _| true).collect();
        Ok(())
    }

    fn discard(&self, index: u64) -> Result<(), HostFault> {
        lock(&self.stored).remove(&index);
        Ok(())
    }
}

struct MemorySnapshotWriter {
    header: SnapshotHeader,
    content: Vec<u8>,
    snapshots: SnapshotStore,
}

impl Write for MemorySnapshotWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.content.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl SnapshotWriter for MemorySnapshotWriter {
    fn read_back(&mut self) -> Result<Box<dyn Read + Send>, HostFault> {
        Ok(Box::new(Cursor::new(self.content.clone())))
    }

    fn set_header(&mut self, header: &SnapshotHeader) {
        self.header = self.snapshots.stored_header(header);
    }

    fn finish(self: Box<Self>) -> Result<SnapshotInfo, HostFault> {
        let bytes = u64::try_from(self.content.len()).unwrap_or(u64::MAX);
        let info = SnapshotInfo { header: self.header, bytes, table_bytes: 0 };
        self.snapshots.insert(WrittenSnapshot { info: info.clone(), content: self.content.into() });
        Ok(info)
    }
}
