//! Replaces a group's state with key-value pairs loaded from a snapshot.

use super::{handle::Handle, incarnation::Incarnation, keys::DataKeys, tables::StagedTables};
use crate::StorageError;
use bytes::Bytes;
use quorate_replica::ports::{AppliedPoint, HostFault, StateLoader};
use rocksdb::WriteBatch;
use std::{mem, sync::Arc};

/// A loaded state up to this size is written as an ordinary batch, to avoid tiny table files.
const BATCH_LOAD_BYTES_MAX: u64 = 1 << 20;

/// A load of a new state in progress.
///
/// A small state is stored with one write. A larger one is staged in table files, which are ingested once
/// they are all complete. Until then, the group's record marks the state as loading.
pub(super) struct Loader {
    handle: Arc<Handle>,
    incarnation: Incarnation,
    data: DataKeys,
    pairs: StagedPairs,
}

/// The pairs received so far.
enum StagedPairs {
    InMemory(Vec<(Bytes, Bytes)>, u64),
    InTables(StagedTables),
}

impl Loader {
    pub(super) fn new(handle: Arc<Handle>, incarnation: Incarnation) -> Self {
        let data = DataKeys::new(handle.group, incarnation.number);
        Self { handle, incarnation, data, pairs: StagedPairs::InMemory(Vec::new(), 0) }
    }

    /// Fails if another load has started, or the state has been destroyed.
    fn check_current(&self, current: Option<Incarnation>) -> Result<(), StorageError> {
        if self.handle.require_alive(current)? == self.incarnation {
            return Ok(());
        }
        Err(StorageError::StaleHandle { group: self.handle.group, subject: "keys of an unfinished load" })
    }

    fn add(&mut self, mut added: Vec<(Bytes, Bytes)>) -> Result<(), StorageError> {
        self.check_current(*self.handle.lock())?;
        match &mut self.pairs {
            StagedPairs::InTables(tables) => tables.put(added),
            StagedPairs::InMemory(pairs, bytes) => {
                let size = |(key, value): &(Bytes, Bytes)| key.len().saturating_add(value.len());
                let added_bytes = u64::try_from(added.iter().map(size).sum::<usize>()).unwrap_or(u64::MAX);
                pairs.append(&mut added);
                *bytes = bytes.saturating_add(added_bytes);
                if *bytes <= BATCH_LOAD_BYTES_MAX {
                    return Ok(());
                }
                let pairs = mem::take(pairs);
                let Handle { database, group, .. } = &*self.handle;
                let directory =
                    database.loading_directory().join(format!("{group}-{}", self.incarnation.number));
                let mut tables = StagedTables::begin(database, directory, self.data.clone())?;
                tables.put(pairs)?;
                self.pairs = StagedPairs::InTables(tables);
                Ok(())
            }
        }
    }

    fn complete(mut self, point: &AppliedPoint) -> Result<(), StorageError> {
        if let StagedPairs::InTables(tables) = &mut self.pairs {
            tables.close()?;
        }
        let mut current = self.handle.lock();
        self.check_current(*current)?;
        let Handle { database, group, replica, .. } = &*self.handle;
        let mut writes = WriteBatch::default();
        let mut needs_sync = true;
        match self.pairs {
            StagedPairs::InMemory(pairs, _) => {
                // An empty state needs no sync: if a crash loses it, the replica starts from an empty state
                // again.
                needs_sync = !pairs.is_empty();
                for (key, value) in &pairs {
                    writes.put(self.data.key(key), value);
                }
            }
            StagedPairs::InTables(tables) => {
                // Sync the record of the new incarnation (generation) number first. If a crash lost it but
                // kept the tables, the next state to be loaded would reuse the number and inherit their keys.
                database.sync()?;
                tables.ingest_into(database)?;
            }
        }
        let complete = Incarnation { loading: false, ..self.incarnation };
        complete.put(&mut writes, *group, *replica);
        let sessions = point.tables.rows();
        needs_sync |= !sessions.is_empty();
        let sessions = sessions.iter().map(|(key, value)| (&key[..], Some(&value[..])));
        self.handle.put_sessions(&mut writes, complete, sessions);
        self.handle.put_point(&mut writes, complete, &point.encode());
        database.write(writes)?;
        if needs_sync {
            database.sync()?;
        }
        *current = Some(complete);
        Ok(())
    }
}

impl StateLoader for Loader {
    fn put(&mut self, pairs: Vec<(Bytes, Bytes)>) -> Result<(), HostFault> {
        Ok(self.add(pairs)?)
    }

    fn finish(self: Box<Self>, point: &AppliedPoint) -> Result<(), HostFault> {
        Ok(self.complete(point)?)
    }
}
