use super::{RaftStore, slots::Slot};
use crate::{StorageError, damage::corruption};
use quorate_consensus::{Configuration, HardState, LogEntry, LogIndex, LogPoint, RaftState};
use quorate_types::{GroupId, PluginDigest, ReplicaId};
use std::{collections::VecDeque, sync::PoisonError};

/// The replicas that a node finds on its disk when it starts.
#[derive(Debug, Default)]
pub struct LoadedReplicas {
    /// The replicas that can be driven, in the order of their groups.
    pub replicas: Vec<StoredReplica>,
    /// Replicas that cannot be driven. They hurt no other.
    pub damaged: Vec<DamagedReplica>,
}

/// A replica as it was found on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredReplica {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub hard_state: HardState,
    /// The log begins behind this point.
    pub truncated: LogPoint,
    pub configuration: Configuration,
    /// The last entry, or `truncated` when the log is empty.
    pub last: LogPoint,
    /// All entries, without their content.
    pub log: LogIndex,
    /// The newest of the entries, without gaps, up to the last.
    pub entries: Vec<LogEntry>,
    /// The plugin of the group, where it was known.
    pub plugin: Option<PluginDigest>,
}

/// A replica whose log or records cannot be read.
#[derive(Debug)]
pub struct DamagedReplica {
    pub group: GroupId,
    /// The replica, if that much can be read.
    pub replica: Option<ReplicaId>,
    /// The damage, and what to do about it.
    pub error: StorageError,
}

impl StoredReplica {
    /// Turns the replica into what raft takes up. How far its state has come is in another database: here,
    /// nothing is applied.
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
    /// Reads every replica with all of its log, and checks it.
    ///
    /// # Errors
    /// When the database fails; damage to a group is told of that group.
    pub fn load(&self) -> Result<LoadedReplicas, StorageError> {
        let slots = self.replicas.read().unwrap_or_else(PoisonError::into_inner).clone();
        let mut loaded = LoadedReplicas::default();
        for (group, slot) in slots {
            match self.load_replica(group) {
                Ok(replica) => loaded.replicas.push(replica),
                Err(error @ StorageError::Corruption { .. }) => {
                    let replica = match slot {
                        Slot::Held(held) => Some(held.facts.replica),
                        Slot::Damaged { replica, .. } => replica,
                    };
                    loaded.damaged.push(DamagedReplica { group, replica, error });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(loaded)
    }

    /// Reads the replica of one group with all of its log, and checks it.
    ///
    /// # Errors
    /// When this node does not hold the group, or what it holds is damaged.
    pub fn load_replica(&self, group: GroupId) -> Result<StoredReplica, StorageError> {
        let held = self.held(group)?;
        let hard_state = self.hard_state(group)?;
        let truncated = held.facts.truncated;
        let mut log = LogIndex::default();
        let mut last = truncated;
        let mut newest = VecDeque::new();
        let mut newest_bytes = 0;
        for entry in self.scan(group, truncated.index.saturating_add(1), held.last.index) {
            let entry = entry?;
            if entry.term < last.term {
                let what = format!("its term {} is lower than the preceding term {}", entry.term, last.term);
                return Err(corruption(group, Some(entry.index), what));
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
        if last != held.last {
            return Err(corruption(group, Some(last.index.saturating_add(1)), "the entry is missing"));
        }
        Ok(StoredReplica {
            group,
            replica: held.facts.replica,
            hard_state,
            truncated,
            configuration: held.facts.configuration.clone(),
            last,
            log,
            entries: newest.into(),
            plugin: held.facts.plugin,
        })
    }
}
