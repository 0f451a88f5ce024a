//! A whole replica in memory, for whoever wants to know what a plugin does without a node around it: tests,
//! scripts, checks of a plugin before it is published, and copies of groups. What it holds ends with it.

mod disk;
mod history;
mod plugin_log;
mod snapshots;
mod state_store;

pub use disk::{CompiledPlugins, MemoryDisk};
pub use history::MemoryHistory;
pub use plugin_log::MemoryLog;
pub use snapshots::MemorySnapshots;
pub use state_store::MemoryStore;

use crate::{
    CommittedEntry, EntryBody, EntryResult, Observer, Replica, ReplicaFault, ReplicaStart, StoreSnapshot,
    ports::{Call, Callback, GroupInfo, GroupLimits, LifecycleEvent, Plugin, SnapshotInfo, Snapshots},
};
use bytes::Bytes;
use quorate_types::{Caller, GroupId, GroupName, PluginDigest, Route};
use std::sync::Arc;

const GROUP: u64 = 7;
const TERM: u64 = 1;

/// The group of a replica in memory, unless its start names another: number 7, called `acme/seven`.
#[must_use]
pub fn group() -> GroupInfo {
    GroupInfo { id: GroupId(GROUP), name: name() }
}

#[allow(clippy::expect_used, reason = "the name is a constant, and every test reads it")]
fn name() -> GroupName {
    "acme/seven".parse().expect("a name")
}

/// A replica with its log, its state and its snapshots in memory, and an observer of it.
pub struct InMemoryReplica {
    /// What it is opened with.
    pub start: ReplicaStart,
    /// The disk of the replica.
    pub disk: MemoryDisk,
    pub replica: Replica,
    /// The observer that is asked and told things.
    pub observer: Observer,
}

impl InMemoryReplica {
    /// Opens the only replica of a new group.
    ///
    /// # Errors
    /// When the host cannot start the plugin.
    pub fn open(
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
        limits: GroupLimits,
    ) -> Result<Self, ReplicaFault> {
        let disk = MemoryDisk::default();
        Self::open_on(disk.start(plugin, digest, limits), disk)
    }

    /// Opens a replica on this disk, with a start that was made [of it](MemoryDisk::start).
    ///
    /// # Errors
    /// When the host fails, or the disk does not hold what it should.
    pub fn open_on(start: ReplicaStart, disk: MemoryDisk) -> Result<Self, ReplicaFault> {
        let replica = Replica::open(start.clone())?;
        let observer = replica.observer();
        Ok(Self { start, disk, replica, observer })
    }

    /// The last entry that is applied.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.replica.applied().index
    }

    /// Adds an entry to the log, and applies it.
    ///
    /// # Errors
    /// When the replica meets a fault.
    pub fn append(&mut self, body: EntryBody) -> Result<EntryResult, ReplicaFault> {
        let entry = self.disk.history.push(TERM, body);
        self.replica.apply(&entry)
    }

    /// Applies an entry that was made elsewhere, which the log holds from then on.
    ///
    /// # Errors
    /// When the replica meets a fault.
    pub fn apply(&mut self, entry: &CommittedEntry) -> Result<EntryResult, ReplicaFault> {
        if self.disk.history.entry(entry.index).is_none() {
            self.disk.history.insert(entry.clone());
        }
        self.replica.apply(entry)
    }

    /// Opens the replica again from its disk, and applies nothing yet.
    ///
    /// # Errors
    /// As [`InMemoryReplica::open_on`].
    pub fn reopen(&mut self) -> Result<(), ReplicaFault> {
        self.replica = Replica::open(self.start.clone())?;
        self.observer = self.replica.observer();
        Ok(())
    }

    /// Applies what the log holds behind the last entry that is applied.
    ///
    /// # Errors
    /// When the replica meets a fault.
    pub fn catch_up(&mut self) -> Result<Vec<EntryResult>, ReplicaFault> {
        let mut results = Vec::new();
        while let Some(entry) = self.disk.history.entry(self.index() + 1) {
            results.push(self.replica.apply(&entry)?);
        }
        Ok(results)
    }

    /// Lets go of every instance that can be made again, as a group that sleeps.
    pub fn rest(&mut self) {
        self.replica.rest();
        self.observer.rest();
    }

    /// Answers a query as of now.
    ///
    /// # Errors
    /// When the host fails.
    pub fn query(&mut self, request: &Bytes) -> Result<Call, ReplicaFault> {
        self.query_as(request, None)
    }

    /// Like [`query`](Self::query), for a caller.
    ///
    /// # Errors
    /// When the host fails.
    pub fn query_as(&mut self, request: &Bytes, caller: Option<&Caller>) -> Result<Call, ReplicaFault> {
        self.query_routed(request, caller, None)
    }

    /// Like [`query_as`](Self::query_as), with a route.
    ///
    /// # Errors
    /// When the host fails.
    pub fn query_routed(
        &mut self,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> Result<Call, ReplicaFault> {
        let answered = self.observer.query_sharing(&self.replica.read_point()?, request, caller, route);
        self.observer.end_sharing();
        answered
    }

    /// Tells the plugin of its replica's life.
    ///
    /// # Errors
    /// When the host fails.
    pub fn tell(&mut self, event: &LifecycleEvent) -> Result<Callback, ReplicaFault> {
        let point = self.replica.read_point()?;
        self.observer.lifecycle(&point, event)
    }

    /// Writes a snapshot of a store machine, if anything is new; never of a memory machine, whose log says
    /// when.
    ///
    /// # Errors
    /// When the host fails.
    pub fn write_snapshot(&mut self) -> Result<Option<SnapshotInfo>, ReplicaFault> {
        self.replica.snapshot()?.map(StoreSnapshot::write).transpose()
    }

    /// Installs the newest snapshot of another replica if it is ahead, and gives the index at which this one
    /// then stands.
    ///
    /// # Errors
    /// When the host fails, or the snapshot does not load.
    pub fn install_newest(&mut self, theirs: &MemorySnapshots) -> Result<Option<u64>, ReplicaFault> {
        let newest = theirs.newest().map_err(ReplicaFault::while_doing("listing the snapshots"))?;
        let newest = newest.map_or(0, |newest| newest.header.point.index);
        if newest <= self.index() {
            return Ok(None);
        }
        self.disk.snapshots.receive_newest(theirs);
        self.disk.history.cut_through(newest);
        self.replica.install_snapshot(newest)?;
        Ok(Some(newest))
    }
}
