//! A complete replica in memory, for running a plugin without a node: in tests, scripts, checks before
//! publishing, and copies of groups. Nothing is persisted.

mod disk;
mod history;
mod plugin_log;
mod snapshots;
mod state_store;

pub use disk::{CompiledPlugins, MemoryDisk};
pub use history::MemoryHistory;
pub(crate) use plugin_log::LastTrap;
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

/// Returns the default group of an in-memory replica, with the ID 7 and the name `acme/seven`.
#[must_use]
pub fn group() -> GroupInfo {
    GroupInfo { id: GroupId(GROUP), name: name() }
}

#[allow(clippy::expect_used, reason = "the name is a constant, and every test reads it")]
fn name() -> GroupName {
    "acme/seven".parse().expect("a valid name")
}

/// A replica whose log, state and snapshots are in memory, together with the `Observer` that runs its queries
/// and callbacks.
pub struct InMemoryReplica {
    /// The parameters that the replica is opened with.
    pub start: ReplicaStart,
    pub disk: MemoryDisk,
    pub replica: Replica,
    /// The observer that runs queries and lifecycle callbacks.
    pub observer: Observer,
}

impl InMemoryReplica {
    /// Opens the only replica of a new group.
    ///
    /// # Errors
    /// If the host cannot start the plugin.
    pub fn open(
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
        limits: GroupLimits,
    ) -> Result<Self, ReplicaFault> {
        let disk = MemoryDisk::default();
        Self::open_on(disk.start(plugin, digest, limits), disk)
    }

    /// Opens a replica on `disk`. `start` must have been [created from that disk](MemoryDisk::start).
    ///
    /// # Errors
    /// If the host fails, or the disk's contents are invalid.
    pub fn open_on(start: ReplicaStart, disk: MemoryDisk) -> Result<Self, ReplicaFault> {
        let replica = Replica::open(start.clone())?;
        let observer = replica.observer();
        Ok(Self { start, disk, replica, observer })
    }

    /// Returns the index of the last applied entry.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.replica.applied().index
    }

    /// Appends an entry to the log, and applies it.
    ///
    /// # Errors
    /// If the replica faults.
    pub fn append(&mut self, body: EntryBody) -> Result<EntryResult, ReplicaFault> {
        let entry = self.disk.history.push(TERM, body);
        self.replica.apply(&entry)
    }

    /// Applies an entry that already has an index, and adds it to the log if it is missing there.
    ///
    /// # Errors
    /// If the replica faults.
    pub fn apply(&mut self, entry: &CommittedEntry) -> Result<EntryResult, ReplicaFault> {
        if self.disk.history.entry(entry.index).is_none() {
            self.disk.history.insert(entry.clone());
        }
        self.replica.apply(entry)
    }

    /// Reopens the replica from its disk, without applying any entries.
    ///
    /// # Errors
    /// As for [`InMemoryReplica::open_on`].
    pub fn reopen(&mut self) -> Result<(), ReplicaFault> {
        self.replica = Replica::open(self.start.clone())?;
        self.observer = self.replica.observer();
        Ok(())
    }

    /// Applies all entries in the log after the last applied entry.
    ///
    /// # Errors
    /// If the replica faults.
    pub fn catch_up(&mut self) -> Result<Vec<EntryResult>, ReplicaFault> {
        let mut results = Vec::new();
        while let Some(entry) = self.disk.history.entry(self.index() + 1) {
            results.push(self.replica.apply(&entry)?);
        }
        Ok(results)
    }

    /// Drops every instance that can be rebuilt, as a hibernating group does.
    pub fn drop_instances(&mut self) {
        self.replica.release_instance();
        self.observer.drop_instances();
    }

    /// Answers a query from the current state.
    ///
    /// # Errors
    /// If the host fails.
    pub fn query(&mut self, request: &Bytes) -> Result<Call, ReplicaFault> {
        self.query_as(request, None)
    }

    /// Like [`query`](Self::query), on behalf of `caller`.
    ///
    /// # Errors
    /// If the host fails.
    pub fn query_as(&mut self, request: &Bytes, caller: Option<&Caller>) -> Result<Call, ReplicaFault> {
        self.query_routed(request, caller, None)
    }

    /// Like [`query_as`](Self::query_as), but a replica of a sharded group first checks that its key range
    /// serves `route`.
    ///
    /// # Errors
    /// If the host fails.
    pub fn query_routed(
        &mut self,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> Result<Call, ReplicaFault> {
        let result = self.observer.query_sharing(&self.replica.read_point()?, request, caller, route);
        self.observer.end_sharing();
        result
    }

    /// Runs the plugin's lifecycle callback for `event`.
    ///
    /// # Errors
    /// If the host fails.
    pub fn run_callback(&mut self, event: &LifecycleEvent) -> Result<Callback, ReplicaFault> {
        let point = self.replica.read_point()?;
        self.observer.lifecycle(&point, event)
    }

    /// Writes a snapshot of a store machine, if its state has changed. Does nothing for a memory machine,
    /// whose snapshots are triggered by log entries.
    ///
    /// # Errors
    /// If the host fails.
    pub fn write_snapshot(&mut self) -> Result<Option<SnapshotInfo>, ReplicaFault> {
        self.replica.snapshot()?.map(StoreSnapshot::write).transpose()
    }

    /// Installs another replica's newest snapshot and returns its index, or returns `None` if it is not ahead
    /// of this replica.
    ///
    /// # Errors
    /// If the host fails, or the snapshot cannot be loaded.
    pub fn install_newest(&mut self, source: &MemorySnapshots) -> Result<Option<u64>, ReplicaFault> {
        let newest = source.newest().map_err(ReplicaFault::context("listing the snapshots"))?;
        let newest = newest.map_or(0, |newest| newest.header.point.index);
        if newest <= self.index() {
            return Ok(None);
        }
        self.disk.snapshots.receive_newest(source);
        self.disk.history.compact_through(newest);
        self.replica.install_snapshot(newest)?;
        Ok(Some(newest))
    }
}
