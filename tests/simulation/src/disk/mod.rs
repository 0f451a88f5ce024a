//! Simulates a node's disk. Synced data survives a crash, and writes in flight do not.
//!
//! A power failure also tears unsynced data: pages may be missing, outdated or half written. The simulator
//! models what `host/storage` recovers from such data when a node starts:
//!
//! | Data | Synced | If torn |
//! | --- | --- | --- |
//! | Logs, hard states, plugins | After each write, before the next begins | The last write is truncated as a whole |
//! | States | Periodically, and before a log is compacted without a snapshot | The state ends before the first incomplete commit |
//! | Snapshots, the cluster ID | Before the file gets its final name | Temporary files are removed |

mod group_log;
mod log_queue;
mod snapshots;
mod state;

pub(crate) use group_log::{GroupLog, LogHistory};
pub(crate) use log_queue::{LogQueue, LogWork, WriteFate, WriteResult};
pub(crate) use snapshots::{SnapshotStore, WrittenSnapshot};
pub(crate) use state::StateDatabase;

use crate::{
    planted::Bug,
    random::{Random, RandomStream},
};
use quorate_consensus::{LogPoint, RaftState};
use quorate_node::opening::ReplicaDisk;
use quorate_replica::ports::{History, HostFault, Snapshots, StateStore};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A log that the disk shares with its replica's `LogHistory`.
pub(crate) type SharedLog = Arc<Mutex<GroupLog>>;

/// Locks a mutex, ignoring poisoning. The simulation runs on one thread, and nothing panics while it holds a
/// log's lock.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A replica's data other than its log: its state and its snapshots.
#[derive(Debug)]
pub(crate) struct ReplicaDirectory {
    replica: ReplicaId,
    /// Whether the state was damaged, and the snapshots and the log cannot rebuild it.
    is_state_lost: bool,
    pub(crate) state: StateDatabase,
    pub(crate) snapshots: SnapshotStore,
}

/// The handles through which a running replica accesses its data on disk.
pub(crate) struct ReplicaStores {
    pub(crate) state: StateDatabase,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) history: Arc<LogHistory>,
}

impl ReplicaDisk for ReplicaStores {
    fn state(&self) -> Arc<dyn StateStore> {
        Arc::new(self.state.clone())
    }

    fn snapshots(&self) -> Arc<dyn Snapshots> {
        Arc::new(self.snapshots.clone())
    }

    fn history(&self) -> Arc<dyn History> {
        self.history.clone()
    }

    fn remove_foreign_snapshots(&self, belongs: &dyn Fn(LogPoint) -> bool) -> Result<Vec<u64>, HostFault> {
        Ok(self.snapshots.remove_foreign(belongs))
    }
}

/// A node's simulated disk, with the logs, states and snapshots of its replicas.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    logs: BTreeMap<GroupId, SharedLog>,
    /// The replicas whose log and other data have become unreadable.
    damaged: BTreeMap<GroupId, ReplicaId>,
    /// The replicas that were removed, and must never be created again.
    tombstones: BTreeSet<(GroupId, ReplicaId)>,
    directories: BTreeMap<GroupId, ReplicaDirectory>,
    snapshots_retained: usize,
    bug: Option<Bug>,
}

impl Disk {
    pub(crate) fn new(snapshots_retained: usize, bug: Option<Bug>) -> Self {
        Self { snapshots_retained, bug, ..Self::default() }
    }

    /// Returns the replicas on this disk, including damaged replicas.
    pub(crate) fn replicas(&self) -> BTreeMap<GroupId, ReplicaId> {
        let intact = self.logs.iter().map(|(group, log)| (*group, lock(log).replica));
        intact.chain(self.damaged.iter().map(|(group, replica)| (*group, *replica))).collect()
    }

    /// Returns whether exactly this replica is on the disk, intact or damaged.
    pub(crate) fn holds(&self, group: GroupId, replica: ReplicaId) -> bool {
        let intact = self.logs.get(&group).map(|log| lock(log).replica);
        intact.or_else(|| self.damaged.get(&group).copied()) == Some(replica)
    }

    pub(crate) fn log(&self, group: GroupId) -> Option<&SharedLog> {
        self.logs.get(&group)
    }

    /// Creates a replica's log, immediately and durably. Returns `false` if the group already has a replica
    /// here, or if this replica has a tombstone.
    pub(crate) fn create(&mut self, start: &RaftState) -> bool {
        let removed = self.tombstones.contains(&(start.group, start.replica));
        let is_held = self.logs.contains_key(&start.group) || self.damaged.contains_key(&start.group);
        if is_held || (removed && self.bug != Some(Bug::RecreateRemovedReplica)) {
            return false;
        }
        self.logs.insert(start.group, Arc::new(Mutex::new(GroupLog::new(start))));
        true
    }

    /// Returns the directory of a replica, and creates it if necessary. Discards any state that another
    /// replica of the group left there.
    pub(crate) fn directory(&mut self, group: GroupId, replica: ReplicaId) -> &ReplicaDirectory {
        let (retained, bug) = (self.snapshots_retained, self.bug);
        let new = || ReplicaDirectory {
            replica,
            is_state_lost: false,
            state: StateDatabase::new(bug),
            snapshots: SnapshotStore::new(retained, bug),
        };
        let directory = self.directories.entry(group).or_insert_with(new);
        if directory.replica != replica {
            directory.replica = replica;
            directory.is_state_lost = false;
            directory.state = StateDatabase::new(bug);
        }
        directory
    }

    /// Loads the Raft state and the stores of the group's replica, in order to open it.
    pub(crate) fn load(&mut self, group: GroupId) -> Option<(RaftState, ReplicaStores)> {
        let (bug, log) = (self.bug, self.logs.get(&group)?.clone());
        let replica = lock(&log).replica;
        let directory = self.directory(group, replica);
        let (state, snapshots) = (directory.state.clone(), directory.snapshots.clone());
        let applied = state.applied().ok().flatten().map_or(0, |applied| applied.index);
        let saved = snapshots.latest().map_or(0, |newest| newest.header.point.index);
        let history = Arc::new(LogHistory::new(log.clone()));
        let raft_state = lock(&log).load(group, applied.max(saved), bug);
        Some((raft_state, ReplicaStores { state, snapshots, history }))
    }

    /// Removes a replica's log, and leaves a tombstone so that the replica is never created again.
    pub(crate) fn remove_log(&mut self, group: GroupId, replica: ReplicaId) {
        if self.logs.get(&group).is_some_and(|log| lock(log).replica == replica) {
            self.logs.remove(&group);
        }
        if self.damaged.get(&group) == Some(&replica) {
            self.damaged.remove(&group);
        }
        self.tombstones.insert((group, replica));
    }

    /// Makes all of a replica's data except its ID unreadable, while its node is down. If the replica has not
    /// been created yet, it never will be.
    pub(crate) fn damage(&mut self, group: GroupId, replica: ReplicaId) {
        self.logs.remove(&group);
        self.directories.remove(&group);
        self.damaged.insert(group, replica);
    }

    /// Returns the index after which a group's log starts.
    pub(crate) fn log_start(&self, group: GroupId) -> Option<u64> {
        self.logs.get(&group).map(|log| lock(log).truncated.index)
    }

    /// Returns the index of the newest snapshot from which the log on disk continues.
    pub(crate) fn usable_snapshot(&self, group: GroupId) -> Option<u64> {
        let log = lock(self.logs.get(&group)?);
        self.directories.get(&group)?.snapshots.newest_where(|point| {
            point == log.truncated
                || log.entries.get(&point.index).is_some_and(|entry| entry.point() == point)
        })
    }

    /// Returns whether the replica's state could be rebuilt completely from the snapshots and the log on this
    /// disk.
    pub(crate) fn can_rebuild_state(&self, group: GroupId) -> bool {
        self.log_start(group) <= Some(RaftState::BOOTSTRAP.index) || self.usable_snapshot(group).is_some()
    }

    /// Empties a replica's state while its node is down, as happens when a real node quarantines a damaged
    /// database.
    pub(crate) fn damage_state(&mut self, group: GroupId) {
        let is_lost = !self.can_rebuild_state(group);
        if let Some(directory) = self.directories.get_mut(&group) {
            (directory.state, directory.is_state_lost) = (StateDatabase::new(self.bug), is_lost);
        }
    }

    /// Returns whether the group's state on this disk can be restored only from another replica.
    pub(crate) fn has_lost_state(&self, group: GroupId) -> bool {
        self.directories.get(&group).is_some_and(|directory| directory.is_state_lost)
    }

    /// Returns whether the disk had this replica, and lost or removed it.
    pub(crate) fn has_lost(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.damaged.get(&group) == Some(&replica) || self.tombstones.contains(&(group, replica))
    }

    /// Returns the replicas whose data is unreadable.
    pub(crate) fn damaged(&self) -> &BTreeMap<GroupId, ReplicaId> {
        &self.damaged
    }

    /// Removes a replica's state and snapshots.
    pub(crate) fn remove_directory(&mut self, group: GroupId) {
        self.directories.remove(&group);
    }

    /// Returns a group that has a directory but no log on this disk, if there is one.
    pub(crate) fn orphaned_directory(&self) -> Option<GroupId> {
        self.directories.keys().find(|group| !self.logs.contains_key(group)).copied()
    }

    /// Removes the directories that have no log, as a node does at startup.
    pub(crate) fn remove_orphaned_directories(&mut self) {
        let logs = &self.logs;
        self.directories.retain(|group, _| logs.contains_key(group));
    }

    /// Simulates a power failure. Each state database loses all unflushed commits or, with a `tear_seed`,
    /// those from a randomly chosen torn commit onward. Returns the number of databases that lost intact
    /// commits after a torn one.
    pub(crate) fn crash(&mut self, tear_seed: Option<u64>) -> u64 {
        let mut random = tear_seed.map(|seed| Random::new(seed, RandomStream::TornWrites));
        let mut torn = 0;
        for directory in self.directories.values() {
            torn += u64::from(directory.state.crash(random.as_mut()));
            directory.snapshots.crash(random.as_mut().is_some_and(|random| random.chance(500)));
        }
        torn
    }
}
