//! Loads and validates the Raft state of stored replicas.

use super::{RaftStore, slots::ReplicaSlot};
use crate::{StorageError, damage::corruption};
use quorate_consensus::{Configuration, HardState, LogEntry, LogIndex, LogPoint, RaftState};
use quorate_types::{GroupId, PluginDigest, ReplicaId};
use std::{collections::VecDeque, sync::PoisonError};

/// The replicas that a node finds on disk at startup.
#[derive(Debug, Default)]
pub struct LoadedReplicas {
    /// The intact replicas, ordered by group.
    pub replicas: Vec<StoredReplica>,
    /// The damaged replicas, which cannot run. They do not affect the others.
    pub damaged: Vec<DamagedReplica>,
}

/// A replica's Raft state, as loaded from disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredReplica {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub hard_state: HardState,
    /// The log starts after this point.
    pub truncated: LogPoint,
    pub configuration: Configuration,
    /// The last entry, or `truncated` when the log is empty.
    pub last: LogPoint,
    /// The metadata of all entries, without their data.
    pub log: LogIndex,
    /// The newest entries: a contiguous suffix of the log.
    pub entries: Vec<LogEntry>,
    /// The group's plugin, if known.
    pub plugin: Option<PluginDigest>,
}

/// A replica whose log or records cannot be read.
#[derive(Debug)]
pub struct DamagedReplica {
    pub group: GroupId,
    /// The replica's ID, if it is readable.
    pub replica: Option<ReplicaId>,
    /// Describes the damage and its remedy.
    pub error: StorageError,
}

impl StoredReplica {
    /// Converts this into the state from which Raft starts. The applied index is 0, because it is stored in
    /// the state database.
    #[must_use]
    pub fn into_raft_state(self) -> RaftState {
        let Self { group, replica, hard_state, truncated, configuration, log, entries, .. } = self;
        RaftState {
            group,
            replica,
            is_witness: false,
            hard_state,
            truncated,
            configuration,
            log,
            entries,
            applied: 0,
            applied_time_ms: 0,
        }
    }
}

impl RaftStore {
    /// Loads every replica, and validates its whole log.
    ///
    /// # Errors
    /// If the database fails. Damage to a single group is reported in the result instead.
    pub fn load(&self) -> Result<LoadedReplicas, StorageError> {
        let slots = self.replicas.read().unwrap_or_else(PoisonError::into_inner).clone();
        let mut loaded = LoadedReplicas::default();
        for (group, slot) in slots {
            match self.load_replica(group) {
                Ok(replica) => loaded.replicas.push(replica),
                Err(error @ StorageError::Corruption { .. }) => {
                    let replica = match slot {
                        ReplicaSlot::Intact(cached) => Some(cached.metadata.replica),
                        ReplicaSlot::Damaged { replica, .. } => replica,
                    };
                    loaded.damaged.push(DamagedReplica { group, replica, error });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(loaded)
    }

    /// Loads one group's replica, and validates its whole log.
    ///
    /// # Errors
    /// If this node does not hold the group, or its data is damaged.
    pub fn load_replica(&self, group: GroupId) -> Result<StoredReplica, StorageError> {
        let cached = self.intact_replica(group)?;
        let hard_state = self.hard_state(group)?;
        let truncated = cached.metadata.truncated;
        let mut log = LogIndex::default();
        let mut last = truncated;
        let mut newest = VecDeque::new();
        let mut newest_bytes = 0;
        for entry in self.scan(group, truncated.index.saturating_add(1), cached.last.index) {
            let entry = entry?;
            if entry.term < last.term {
                let detail =
                    format!("its term {} is lower than the preceding term {}", entry.term, last.term);
                return Err(corruption(group, Some(entry.index), detail));
            }
            log.push(&entry).map_err(|error| corruption(group, Some(entry.index), error.to_string()))?;
            last = entry.point();
            newest_bytes += entry.data.len();
            newest.push_back(entry);
            while newest_bytes > self.load_entries_bytes_max
                && newest.len() > 1
                && let Some(oldest) = newest.pop_front()
            {
                newest_bytes -= oldest.data.len();
            }
        }
        if last != cached.last {
            return Err(corruption(group, Some(last.index.saturating_add(1)), "the entry is missing"));
        }
        Ok(StoredReplica {
            group,
            replica: cached.metadata.replica,
            hard_state,
            truncated,
            configuration: cached.metadata.configuration.clone(),
            last,
            log,
            entries: newest.into(),
            plugin: cached.metadata.plugin,
        })
    }
}
