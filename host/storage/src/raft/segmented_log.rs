//! Manages the sequence of log segments: replays it at startup, appends to the newest segment, and has the
//! oldest ones purged.

use super::{
    database::RaftDatabase,
    keys,
    purge::Purger,
    records::{seal_purged_segment, unseal_purged_segment},
    segments::{Segment, SegmentEnd, SegmentWriter, replay},
    updates::{Updates, each_update, removed_prefix_end},
};
use crate::{
    StorageError,
    disk::{create_directory, sync, sync_directory},
};
use quorate_consensus::RaftState;
use quorate_proto::storage::v1::replica_update::Update;
use rocksdb::WriteBatch;
use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, ErrorKind},
    path::PathBuf,
    sync::Arc,
};

/// The subdirectory of the database that holds the segments.
const SEGMENTS_DIRECTORY: &str = "segments";

pub(super) struct SegmentedLog {
    directory: PathBuf,
    newest: SegmentWriter,
    purger: Purger,
    /// The kind of an earlier write failure, after which the newest segment's contents are unknown. Every
    /// later write reports the same kind, because a node recovers automatically only from a full disk.
    failure: Option<ErrorKind>,
}

impl SegmentedLog {
    /// Replays the segments into the database's overlay. Creates the first segment if there has never been
    /// one.
    pub(super) fn open(database: &Arc<RaftDatabase>) -> Result<Self, StorageError> {
        let directory = database.path.join(SEGMENTS_DIRECTORY);
        let purged = match database.get(keys::LAST_PURGED_SEGMENT)? {
            Some(record) => {
                unseal_purged_segment(&record).map_err(|detail| database.damaged_record(detail))?
            }
            None => {
                create_directory(&directory)?;
                SegmentWriter::begin(Arc::new(Segment::in_directory(&directory, 1)))?;
                sync_directory(&directory)?;
                // Record that the first segment exists. From now on, a missing segment is an error, and is
                // not recreated.
                let mut writes = WriteBatch::default();
                writes.put(keys::LAST_PURGED_SEGMENT, seal_purged_segment(0));
                database.write_synced(writes).map(|()| 0)?
            }
        };
        let mut sealed = VecDeque::new();
        let (newest, offset) = loop {
            let segment = Arc::new(Segment::in_directory(&directory, purged + 1 + sealed.len() as u64));
            match replay(&segment, |write, entries| {
                database.overlay_mut().add_write(&segment, write, entries);
            })? {
                SegmentEnd::Sealed => sealed.push_back(segment),
                SegmentEnd::Open { offset } => break (segment, offset),
            }
        };
        let mut others = Segment::list(&directory)?;
        others.retain(|other| other.number <= purged || other.number > newest.number);
        // A crash between creating the next segment and sealing the newest one can leave an extra segment,
        // but it must have no writes.
        for next in others.iter().filter(|other| other.number > newest.number) {
            if replay(next, |_, _| {})? != (SegmentEnd::Open { offset: 0 }) {
                return Err(newest.damaged(format!("byte {offset}: the segment is truncated")));
            }
        }
        if let Some(last) = sealed.back() {
            // The previous process may have stopped before syncing this segment's end marker, on which later
            // writes depend.
            let synced = File::open(&last.path).and_then(|file| sync(&file));
            synced.map_err(StorageError::io("sync", &last.path))?;
        }
        others.iter().try_for_each(Segment::remove)?;
        sync_directory(&directory)?;
        let newest = SegmentWriter::resume(newest, offset)?;
        Ok(Self { directory, newest, purger: Purger::start(database.clone(), sealed)?, failure: None })
    }

    /// Writes and syncs the updates. Returns the segment, and the offset of the first entry's record in it.
    ///
    /// # Errors
    /// If this or an earlier write failed.
    pub(super) fn write(&mut self, updates: &Updates<'_>) -> Result<(&Arc<Segment>, u32), StorageError> {
        if let Some(kind) = self.failure {
            let cause = io::Error::new(kind, format!("an earlier write has failed ({kind})"));
            return Err(StorageError::io("write", &self.directory)(cause));
        }
        // Record a failure in advance, so that later writes are refused if this one panics.
        self.failure = Some(ErrorKind::Other);
        let written = self.write_next(updates);
        let kind = |error: &StorageError| {
            if error.is_disk_full() { ErrorKind::StorageFull } else { ErrorKind::Other }
        };
        self.failure = written.as_ref().err().map(kind);
        Ok((self.newest.segment(), written?))
    }

    fn write_next(&mut self, updates: &Updates<'_>) -> Result<u32, StorageError> {
        self.purger.check_failure()?;
        if self.newest.is_full() {
            self.rotate()?;
        }
        self.newest.write(updates)
    }

    /// Wakes the purge thread if `updates` freed entries. The updates must already be visible to readers.
    pub(super) fn trigger_purge(&self, updates: &Updates<'_>) {
        let frees_entries = |update: &Update| match update {
            // Skip newly created replicas: they have no entries to free, and the purge thread's check visits
            // every group.
            Update::Begun(replica) => replica.truncated_index > RaftState::BOOTSTRAP.index,
            update => removed_prefix_end(update).is_some(),
        };
        if each_update(&updates.write).any(|(_, update)| frees_entries(update)) {
            self.purger.wake();
        }
    }

    pub(super) fn rotate(&mut self) -> Result<(), StorageError> {
        let next = Segment::in_directory(&self.directory, self.newest.segment().number + 1);
        if let Some(spare) = self.purger.wait_for_capacity()? {
            fs::rename(&spare.path, &next.path).map_err(StorageError::io("rename", &spare.path))?;
        }
        let next = SegmentWriter::begin(Arc::new(next))?;
        sync_directory(&self.directory)?;
        self.newest.seal()?;
        self.purger.add(self.newest.segment().clone());
        self.newest = next;
        Ok(())
    }

    #[cfg(test)]
    pub(super) fn purger(&self) -> &Purger {
        &self.purger
    }
}
