//! A node's disk: what is on it survives a crash, and what is on its way to it does not.
//!
//! A power cut also tears what was not synced: pages are missing, old or half written. What that means here is
//! what `host/storage` makes of it when a node starts:
//!
//! | | synced | torn |
//! | --- | --- | --- |
//! | logs, hard states, plugins | each write, before the next begins | the last write is cut off as a whole |
//! | states | now and then, and before a log is cut without a snapshot | a state ends before the first commit that is not whole |
//! | snapshots, the cluster's id | before they get their names | what has no name yet is removed |

mod group_log;
mod log_queue;
mod snapshots;
mod state;

pub(crate) use group_log::{GroupLog, LogHistory};
pub(crate) use log_queue::{LogQueue, LogWork, Remains, Written};
pub(crate) use snapshots::{SnapshotIndex, WrittenSnapshot};
pub(crate) use state::State;

use crate::{
    planted::Bug,
    random::{Random, Stream},
};
use quorate_consensus::{LogPoint, RaftState};
use quorate_node::opening::ReplicaDisk;
use quorate_replica::ports::{History, HostFault, Snapshots, StateStore};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A log that its replica's history reads as well.
pub(crate) type SharedLog = Arc<Mutex<GroupLog>>;

/// Nothing that panics runs while a log is locked, and all is on one thread.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What a replica has beside its log.
#[derive(Debug)]
pub(crate) struct Folder {
    replica: ReplicaId,
    /// Whether the state was damaged, and the snapshots and the log cannot rebuild it.
    is_state_lost: bool,
    pub(crate) state: State,
    pub(crate) snapshots: SnapshotIndex,
}

/// What a replica has on disk, as long as it runs.
pub(crate) struct ReplicaStores {
    pub(crate) state: State,
    pub(crate) snapshots: SnapshotIndex,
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

    fn remove_foreign(&self, belongs: &dyn Fn(LogPoint) -> bool) -> Result<Vec<u64>, HostFault> {
        Ok(self.snapshots.remove_foreign(belongs))
    }
}

/// A node's disk.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    logs: BTreeMap<GroupId, SharedLog>,
    /// Replicas whose logs cannot be read any more, nor anything else that they had.
    damaged: BTreeMap<GroupId, ReplicaId>,
    /// Replicas that were removed, and may never be made again.
    tombstones: BTreeSet<(GroupId, ReplicaId)>,
    folders: BTreeMap<GroupId, Folder>,
    snapshots_kept: usize,
    bug: Option<Bug>,
}

impl Disk {
    pub(crate) fn new(snapshots_kept: usize, bug: Option<Bug>) -> Self {
        Self { snapshots_kept, bug, ..Self::default() }
    }

    /// The replicas whose logs it holds.
    pub(crate) fn replicas(&self) -> BTreeMap<GroupId, ReplicaId> {
        let whole = self.logs.iter().map(|(group, log)| (*group, lock(log).replica));
        whole.chain(self.damaged.iter().map(|(group, replica)| (*group, *replica))).collect()
    }

    /// Whether this very replica is on it.
    pub(crate) fn holds(&self, group: GroupId, replica: ReplicaId) -> bool {
        let whole = self.logs.get(&group).map(|log| lock(log).replica);
        whole.or_else(|| self.damaged.get(&group).copied()) == Some(replica)
    }

    pub(crate) fn log(&self, group: GroupId) -> Option<&SharedLog> {
        self.logs.get(&group)
    }

    /// Makes a replica, as a log writer would: at once and for good. Whether that was possible.
    pub(crate) fn create(&mut self, start: &RaftState) -> bool {
        let removed = self.tombstones.contains(&(start.group, start.replica));
        let is_held = self.logs.contains_key(&start.group) || self.damaged.contains_key(&start.group);
        if is_held || (removed && self.bug != Some(Bug::RemovedReplicaAgain)) {
            return false;
        }
        self.logs.insert(start.group, Arc::new(Mutex::new(GroupLog::new(start))));
        true
    }

    /// The folder of a replica. What another replica of its group left there is not its own.
    pub(crate) fn folder(&mut self, group: GroupId, replica: ReplicaId) -> &Folder {
        let (kept, bug) = (self.snapshots_kept, self.bug);
        let new = || Folder {
            replica,
            is_state_lost: false,
            state: State::new(bug),
            snapshots: SnapshotIndex::new(kept, bug),
        };
        let folder = self.folders.entry(group).or_insert_with(new);
        if folder.replica != replica {
            folder.replica = replica;
            folder.is_state_lost = false;
            folder.state = State::new(bug);
        }
        folder
    }

    /// The log of the replica that is here, as it is read when that is opened, and what else the replica has.
    pub(crate) fn load(&mut self, group: GroupId) -> Option<(RaftState, ReplicaStores)> {
        let (bug, log) = (self.bug, self.logs.get(&group)?.clone());
        let replica = lock(&log).replica;
        let folder = self.folder(group, replica);
        let (state, snapshots) = (folder.state.clone(), folder.snapshots.clone());
        let applied = state.applied().ok().flatten().map_or(0, |applied| applied.index);
        let saved = snapshots.latest().map_or(0, |newest| newest.header.point.index);
        let history = Arc::new(LogHistory::new(log.clone()));
        let raft_state = lock(&log).load(group, applied.max(saved), bug);
        Some((raft_state, ReplicaStores { state, snapshots, history }))
    }

    /// Removes the log of a replica, with a tombstone.
    pub(crate) fn remove_log(&mut self, group: GroupId, replica: ReplicaId) {
        if self.logs.get(&group).is_some_and(|log| lock(log).replica == replica) {
            self.logs.remove(&group);
        }
        if self.damaged.get(&group) == Some(&replica) {
            self.damaged.remove(&group);
        }
        self.tombstones.insert((group, replica));
    }

    /// What a replica has becomes unreadable, while its node is down; but for its number.
    /// One that was to be made here never is.
    pub(crate) fn damage(&mut self, group: GroupId, replica: ReplicaId) {
        self.logs.remove(&group);
        self.folders.remove(&group);
        self.damaged.insert(group, replica);
    }

    /// The index after which a group's log starts.
    pub(crate) fn log_start(&self, group: GroupId) -> Option<u64> {
        self.logs.get(&group).map(|log| lock(log).truncated.index)
    }

    /// The index of the newest snapshot from which the log on disk continues.
    pub(crate) fn usable_snapshot(&self, group: GroupId) -> Option<u64> {
        let log = lock(self.logs.get(&group)?);
        self.folders.get(&group)?.snapshots.newest_where(|point| {
            point == log.truncated
                || log.entries.get(&point.index).is_some_and(|entry| entry.point() == point)
        })
    }

    /// Whether the snapshots and the log hold everything that the state holds.
    pub(crate) fn can_rebuild_state(&self, group: GroupId) -> bool {
        self.log_start(group) <= Some(RaftState::BOOTSTRAP.index) || self.usable_snapshot(group).is_some()
    }

    /// Empties a state while its node is down, as setting a damaged database aside does.
    pub(crate) fn damage_state(&mut self, group: GroupId) {
        let is_lost = !self.can_rebuild_state(group);
        if let Some(folder) = self.folders.get_mut(&group) {
            (folder.state, folder.is_state_lost) = (State::new(self.bug), is_lost);
        }
    }

    /// Whether only another replica can restore a group's state here.
    pub(crate) fn has_lost_state(&self, group: GroupId) -> bool {
        self.folders.get(&group).is_some_and(|folder| folder.is_state_lost)
    }

    /// Whether the disk had this replica, and lost or removed it.
    pub(crate) fn has_lost(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.damaged.get(&group) == Some(&replica) || self.tombstones.contains(&(group, replica))
    }

    /// The replicas that cannot be used.
    pub(crate) fn damaged(&self) -> &BTreeMap<GroupId, ReplicaId> {
        &self.damaged
    }

    /// Removes what a replica had beside its log.
    pub(crate) fn remove_folder(&mut self, group: GroupId) {
        self.folders.remove(&group);
    }

    /// A group of whose replica here more is left than its log.
    pub(crate) fn stray(&self) -> Option<GroupId> {
        self.folders.keys().find(|group| !self.logs.contains_key(group)).copied()
    }

    /// What a node does about its disk when it starts: what belongs to no log is removed.
    pub(crate) fn remove_strays(&mut self) {
        let logs = &self.logs;
        self.folders.retain(|group, _| logs.contains_key(group));
    }

    /// The power fails: states lose what was not flushed, or, with a number that decides, a part of it. Gives
    /// how many of them end at a torn commit.
    pub(crate) fn crash(&mut self, tears: Option<u64>) -> u64 {
        let mut random = tears.map(|seed| Random::new(seed, Stream::Tears));
        let mut torn = 0;
        for folder in self.folders.values() {
            torn += u64::from(folder.state.crash(random.as_mut()));
            folder.snapshots.crash(random.as_mut().is_some_and(|random| random.chance(500)));
        }
        torn
    }
}
