//! Reads a replica's log from disk, without involving the Raft worker or the apply worker.

use super::{Cursor, Gap, PluginIdentity};
use crate::requests::Router;
use quorate_consensus::{EntryBody, LogEntry};
use quorate_node::backup::ReplicaLog;
use quorate_replica::ports::{AppliedPoint, StateDigest};
use quorate_storage::{RaftStore, StorageError};
use quorate_types::{GroupId, ReplicaId};
use std::{ops::RangeInclusive, sync::Arc};

/// The maximum size of a batch, in bytes, unless it is a single entry.
const BATCH_BYTES_MAX: usize = 1024 * 1024;
/// The maximum number of entries in a batch.
const BATCH_ENTRIES_MAX: u64 = 4_096;

/// The position of an applied entry, with the log time and digest at that point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPosition {
    pub cursor: Cursor,
    /// The latest timestamp up to the entry, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The rolling digest up to the entry.
    pub digest: StateDigest,
}

impl From<&AppliedPoint> for LogPosition {
    fn from(point: &AppliedPoint) -> Self {
        Self { cursor: point.into(), time_ms: point.time_ms, digest: point.digest }
    }
}

/// Consecutive committed entries.
#[derive(Clone, Debug)]
pub struct EntryBatch {
    /// The entries in log order. Never empty.
    pub entries: Vec<LogEntry>,
    /// The plugins that the entries activate.
    pub plugins: Vec<PluginIdentity>,
}

/// Reads the log of one replica. All reads block.
#[derive(Clone)]
pub(super) struct LogReader {
    pub(super) router: Arc<Router>,
    pub(super) store: Arc<RaftStore>,
    pub(super) group: GroupId,
    pub(super) replica: ReplicaId,
}

impl LogReader {
    /// Fails if the replica has stopped or was replaced. Call it after every read: the store is keyed by
    /// group, so a read may have returned another replica's entries.
    pub(super) fn check_replica(&self) -> Result<(), Gap> {
        let is_same = self.router.replica(self.group).is_ok_and(|found| found.shared.replica == self.replica);
        if is_same { Ok(()) } else { Err(Gap::NoReplica) }
    }

    pub(super) fn extent(&self, applied: Cursor) -> Result<ReplicaLog, Gap> {
        let (truncated, last) = self.check_read(self.store.log_bounds(self.group))?;
        Ok(ReplicaLog { truncated, applied, last_index: last.index })
    }

    pub(super) fn entry(&self, index: u64) -> Result<LogEntry, Gap> {
        self.check_read(self.store.entries(self.group, index, index, 0))?.pop().ok_or(Gap::NoReplica)
    }

    /// Reads a batch of entries from the start of `indexes`, and advances the range past them. Returns `None`
    /// if the range is empty.
    pub(super) fn next_batch(&self, indexes: &mut RangeInclusive<u64>) -> Result<Option<EntryBatch>, Gap> {
        let (first, end) = indexes.clone().into_inner();
        if first > end {
            return Ok(None);
        }
        let last = end.min(first + BATCH_ENTRIES_MAX - 1);
        let entries = self.check_read(self.store.entries(self.group, first, last, BATCH_BYTES_MAX))?;
        *indexes = first + entries.len() as u64..=end;
        let orders = entries.iter().filter(|entry| EntryBody::is_order(&entry.data));
        let plugins = orders.filter_map(|entry| self.plugin_activated_by(entry)).collect();
        Ok(Some(EntryBatch { entries, plugins }))
    }

    fn plugin_activated_by(&self, entry: &LogEntry) -> Option<PluginIdentity> {
        let Ok(EntryBody::Order { order, .. }) = EntryBody::decode(&entry.data) else { return None };
        let digest = order.activation()?.plugin;
        Some(match self.router.cluster.catalog_state().group(self.group) {
            Some(group) => PluginIdentity::in_group(group, digest),
            None => PluginIdentity { digest, reference: None },
        })
    }

    fn check_read<T>(&self, read: Result<T, StorageError>) -> Result<T, Gap> {
        self.check_replica()?;
        read.map_err(|error| match error {
            StorageError::Compacted { .. } => Gap::Compacted,
            error => {
                tracing::warn!(group = %self.group, %error, "failed to read the log for a backup");
                Gap::NoReplica
            }
        })
    }
}
