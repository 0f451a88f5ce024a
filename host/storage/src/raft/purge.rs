//! The thread that frees log segments, oldest first, by moving their live data into the database.
//!
//! Entries that are compacted before their segment is purged are written only once.

use super::{
    database::RaftDatabase,
    keys,
    overlay::LiveData,
    records::seal_purged_segment,
    segments::{RecordReader, Segment},
};
use crate::StorageError;
use rocksdb::{WriteBatch, WriteOptions};
use std::{
    collections::VecDeque,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
};

/// Beyond this many sealed segments, the oldest is purged regardless of its contents. The log of a group with
/// a small state can span up to half this many segments, because it keeps the entries since the group's
/// second newest snapshot.
pub(super) const SEGMENTS_MAX: usize = 32;
/// At this many sealed segments, writes block until one is purged.
const SEGMENTS_STALL_THRESHOLD: usize = SEGMENTS_MAX + 8;
/// Beyond this many live entries in segments, the oldest segment is purged, because each entry's location is
/// held in memory.
const ENTRIES_MAX: usize = 128 << 10;
/// The oldest segment is purged immediately if its live entries have at most this size.
const EAGER_PURGE_BYTES_MAX: u64 = 1 << 20;
/// The maximum number of purged segment files that are retained for reuse. It exceeds the number of files
/// that a single log compaction frees.
const SPARE_FILES_MAX: usize = 12;
/// Entries are written to the database in batches of about this size.
const BATCH_BYTES: usize = 256 << 10;

/// The handle of the purge thread. Dropping it stops the thread.
pub(super) struct Purger {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    database: Arc<RaftDatabase>,
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    /// The sealed segments that are not purged yet, oldest first.
    sealed: VecDeque<Arc<Segment>>,
    /// Purged segments whose files are retained for reuse.
    spares: Vec<Arc<Segment>>,
    /// Whether the thread should check if a purge is due.
    needs_check: bool,
    /// Whether to purge all sealed segments, regardless of their contents.
    purges_all: bool,
    is_stopped: bool,
    /// The error that stopped the thread, until it is reported to the writer.
    failure: Option<StorageError>,
}

impl Queue {
    /// Takes a spare file that no reader still references.
    fn take_spare(&mut self) -> Option<Arc<Segment>> {
        let position = self.spares.iter().rposition(|spare| Arc::strong_count(spare) == 1)?;
        Some(self.spares.remove(position))
    }
}

impl Purger {
    pub(super) fn start(
        database: Arc<RaftDatabase>,
        sealed: VecDeque<Arc<Segment>>,
    ) -> Result<Self, StorageError> {
        let queue = Mutex::new(Queue { sealed, needs_check: true, ..Queue::default() });
        let shared = Arc::new(Shared { database, queue, changed: Condvar::new() });
        let thread_shared = shared.clone();
        let thread = thread::Builder::new().name("log-purge".to_owned()).spawn(move || thread_shared.run());
        let thread = thread.map_err(StorageError::io("start a thread for", &shared.database.path))?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Queues a sealed segment for purging.
    pub(super) fn add(&self, sealed: Arc<Segment>) {
        self.shared.lock().sealed.push_back(sealed);
        self.wake();
    }

    /// Wakes the thread to check whether a purge is due.
    pub(super) fn wake(&self) {
        self.shared.lock().needs_check = true;
        self.shared.changed.notify_all();
    }

    /// Returns the error of a failed purge, if any.
    pub(super) fn check_failure(&self) -> Result<(), StorageError> {
        self.shared.lock().failure.take().map_or(Ok(()), Err)
    }

    /// Blocks until the segment limit allows another segment. Returns a spare file for it, if there is one.
    pub(super) fn wait_for_capacity(&self) -> Result<Option<Arc<Segment>>, StorageError> {
        let spare = self.wait_while(|queue| queue.sealed.len() >= SEGMENTS_STALL_THRESHOLD).take_spare();
        self.check_failure().map(|()| spare)
    }

    /// Purges all sealed segments, and waits until that is done.
    #[cfg(test)]
    pub(super) fn purge_all(&self) -> Result<(), StorageError> {
        self.shared.lock().purges_all = true;
        self.wake();
        self.wait_while(|queue| !queue.sealed.is_empty()).purges_all = false;
        self.check_failure()
    }

    fn wait_while(&self, condition: impl Fn(&Queue) -> bool) -> MutexGuard<'_, Queue> {
        let waited =
            self.shared.changed.wait_while(self.shared.lock(), |queue| condition(queue) && !queue.is_stopped);
        waited.unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Purger {
    fn drop(&mut self) {
        self.shared.stop(None);
        if let Some(thread) = self.thread.take() {
            // The thread catches its own panics.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stop(&self, failure: Option<StorageError>) {
        let mut queue = self.lock();
        (queue.is_stopped, queue.failure) = (true, failure);
        self.changed.notify_all();
    }

    fn run(&self) {
        let result = catch_unwind(AssertUnwindSafe(|| self.purge_when_due())).unwrap_or_else(|_| {
            let (path, message) = (self.database.path.clone(), "the purge thread panicked".to_owned());
            Err(StorageError::Database { path, action: "import entries from segments", message })
        });
        self.stop(result.err());
    }

    fn purge_when_due(&self) -> Result<(), StorageError> {
        loop {
            let waited =
                self.changed.wait_while(self.lock(), |queue| !queue.needs_check && !queue.is_stopped);
            let mut queue = waited.unwrap_or_else(PoisonError::into_inner);
            if queue.is_stopped {
                return Ok(());
            }
            queue.needs_check = false;
            let Some(oldest) = queue.sealed.front().map(|oldest| oldest.number) else { continue };
            let must_purge = queue.sealed.len() > SEGMENTS_MAX || queue.purges_all;
            drop(queue);
            let overlay = self.database.overlay();
            if must_purge
                || overlay.entry_count() > ENTRIES_MAX
                || overlay.bytes_in_oldest(oldest) <= EAGER_PURGE_BYTES_MAX
            {
                let live = overlay.live_data(oldest);
                drop(overlay);
                self.move_to_database(oldest, live)?;
                self.database.overlay_mut().drop_segment(oldest);
                self.free_oldest()?;
            }
        }
    }

    /// Writes a segment's live data to the database, and records that the segment is purged.
    fn move_to_database(
        &self,
        segment: u64,
        LiveData { entries, updates }: LiveData,
    ) -> Result<(), StorageError> {
        let RaftDatabase { db, path, .. } = &*self.database;
        if !entries.is_empty() {
            // Skip the WAL, which would be a third copy besides the segment and the table file. The segment
            // keeps the entries durable until the database has flushed them.
            let mut options = WriteOptions::default();
            options.disable_wal(true);
            let write =
                |batch| db.write_opt(batch, &options).map_err(StorageError::database("be written", path));
            let (log, mut reader, mut batch) =
                (self.database.family(keys::LOG_FAMILY), RecordReader::default(), WriteBatch::default());
            for (group, index, location) in entries {
                // Copy without validation: a damaged entry stays damaged, and affects only its group.
                batch.put_cf(log, keys::entry(group, index), reader.read(&location)?);
                if batch.size_in_bytes() >= BATCH_BYTES {
                    write(mem::take(&mut batch))?;
                }
            }
            write(batch)?;
            db.flush_cf(log).map_err(StorageError::database("be written", path))?;
        }
        let mut batch = updates.to_write_batch(&self.database);
        batch.put(keys::LAST_PURGED_SEGMENT, seal_purged_segment(segment));
        self.database.write_synced(batch)
    }

    fn free_oldest(&self) -> Result<(), StorageError> {
        let mut queue = self.lock();
        let purged = queue.sealed.pop_front();
        queue.spares.extend(purged);
        queue.needs_check = true;
        let surplus = if queue.spares.len() > SPARE_FILES_MAX { queue.take_spare() } else { None };
        drop(queue);
        self.changed.notify_all();
        surplus.map_or(Ok(()), |surplus| surplus.remove())
    }
}
