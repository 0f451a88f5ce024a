//! Wraps an in-memory replica for the hostile cases, and reports its host faults as errors.

use bytes::Bytes;
use quorate_replica::{
    Activation, CheckpointResult, EntryBody, EntryResult, Order, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{AppliedPoint, Call, Callback, GroupInfo, GroupLimits, LifecycleEvent, Plugin},
};
use quorate_types::{GroupId, PluginDigest};
use std::{collections::BTreeMap, sync::Arc};

/// One replica of a group, with an in-memory disk. A host fault fails the test, because no plugin may cause
/// one.
pub(crate) struct Group {
    inner: InMemoryReplica,
    upgrades: u64,
}

/// A result whose error describes a host fault and the operation that hit it.
pub(crate) type HostResult<T> = Result<T, String>;

impl Group {
    pub(crate) fn open(
        id: u64,
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
        limits: &GroupLimits,
    ) -> HostResult<Self> {
        let disk = MemoryDisk::default();
        let start = ReplicaStart {
            group: GroupInfo {
                id: GroupId(id),
                name: format!("acme/group-{id}").parse().expect("the group name is valid"),
            },
            ..disk.start(plugin, digest, limits.clone())
        };
        let inner = InMemoryReplica::open_on(start, disk).map_err(|fault| format!("opening: {fault}"))?;
        Ok(Self { inner, upgrades: 0 })
    }

    /// Returns the log time for the next entry, one second after the previous entry.
    fn time_ms(&self) -> u64 {
        1_000 * self.inner.index()
    }

    pub(crate) fn apply(&mut self, body: EntryBody) -> HostResult<EntryResult> {
        self.inner.append(body).map_err(|fault| format!("applying: {fault}"))
    }

    pub(crate) fn apply_commands(&mut self, commands: Vec<Bytes>) -> HostResult<EntryResult> {
        self.apply(EntryBody::commands(self.time_ms(), commands))
    }

    pub(crate) fn fire_timers(&mut self) -> HostResult<EntryResult> {
        self.apply(EntryBody::Timers { time_ms: self.time_ms() })
    }

    pub(crate) fn checkpoint(&mut self) -> HostResult<Option<CheckpointResult>> {
        Ok(self.apply(EntryBody::Checkpoint { time_ms: self.time_ms() })?.checkpoint)
    }

    /// Starts a background checkpoint, and returns its log index.
    pub(crate) fn begin_checkpoint(&mut self) -> HostResult<u64> {
        match self.apply(EntryBody::BackgroundCheckpoint { time_ms: self.time_ms() })?.checkpoint {
            Some(CheckpointResult::InProgress { checkpoint }) => Ok(checkpoint),
            other => Err(format!("starting a background checkpoint returned {other:?}")),
        }
    }

    /// Runs the background work of the checkpoint in progress, and passes the result to the replica.
    pub(crate) fn prepare_checkpoint(&mut self) -> HostResult<()> {
        let work = self.inner.replica.background_checkpoint().ok_or("no checkpoint is in progress")?;
        let prepared = work.run().map_err(|fault| format!("preparing a checkpoint: {fault}"))?;
        self.inner
            .replica
            .checkpoint_prepared(prepared)
            .map_err(|fault| format!("delivering a prepared checkpoint: {fault}"))
    }

    pub(crate) fn take_over(&mut self, checkpoint: u64) -> HostResult<Option<CheckpointResult>> {
        Ok(self.apply(EntryBody::TakeOver { time_ms: self.time_ms(), checkpoint })?.checkpoint)
    }

    /// Applies an entry that upgrades the group to `plugin`, if that plugin can load the state.
    pub(crate) fn upgrade(
        &mut self,
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
    ) -> HostResult<EntryResult> {
        self.inner.disk.plugins.add(digest, plugin);
        self.upgrades += 1;
        let order = Order::Activate(Activation { number: self.upgrades, plugin: digest });
        self.apply(EntryBody::Order { time_ms: self.time_ms(), order })
    }

    pub(crate) fn query(&mut self, request: &Bytes) -> HostResult<Call> {
        self.inner.query(request).map_err(|fault| format!("querying: {fault}"))
    }

    pub(crate) fn run_callback(&mut self, event: &LifecycleEvent) -> HostResult<Callback> {
        self.inner.run_callback(event).map_err(|fault| format!("running a callback: {fault}"))
    }

    /// Reopens the replica from its disk, and replays the log entries that follow the stored state.
    pub(crate) fn restart(&mut self) -> HostResult<()> {
        self.inner.reopen().map_err(|fault| format!("reopening: {fault}"))?;
        self.inner.catch_up().map(drop).map_err(|fault| format!("replaying the log: {fault}"))
    }

    pub(crate) fn applied(&self) -> &AppliedPoint {
        self.inner.replica.applied()
    }

    pub(crate) fn pairs(&self) -> BTreeMap<Bytes, Bytes> {
        self.inner.disk.state.pairs()
    }
}
