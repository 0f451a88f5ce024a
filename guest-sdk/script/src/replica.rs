//! The replica that a script is run on.

use bytes::Bytes;
use quorate_replica::in_memory::{InMemoryReplica, MemoryDisk, MemoryLog};
use quorate_replica::interception::{InterceptedPlugin, Interceptor, Request};
use quorate_replica::ports::{
    Call, Callback, GroupLimits, HostFault, Instance, LifecycleEvent, LogLine, Plugin,
};
use quorate_replica::{
    CheckpointResult, Command, EntryBody, EntryResult, RangeOrder, Replica, ReplicaFault, ReplicaStart,
};
use quorate_types::{Caller, PluginDigest, Position, RangeState, Route};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The log's time before the first entry.
pub const TIME_MS: u64 = 1_000;

/// A replica that is alone in its group, in memory, with a clock that only its log moves.
pub struct ScriptReplica {
    memory: InMemoryReplica,
    /// What the plugin logs while its state is saved or loaded.
    log: MemoryLog,
    time_ms: u64,
    caller: Option<Caller>,
    route: Option<Route>,
    /// Whether a checkpoint follows each entry.
    takes_checkpoints: bool,
}

/// Tells a plugin the positions that its calls would have if no checkpoint followed each entry.
#[derive(Clone, Copy)]
struct WithoutCheckpoints;

impl Interceptor for WithoutCheckpoints {
    fn before(&self, _: Request, at: Position, _: &mut dyn Instance) -> Result<Position, HostFault> {
        // The entries are at 2, 4 and 6, and would be at 2, 3 and 4.
        Ok(Position { index: at.index / 2 + 1, ..at })
    }
}

impl ScriptReplica {
    /// Opens the replica of a group that was just made: number 7, called `acme/seven`.
    ///
    /// # Errors
    /// When the host cannot start the plugin.
    pub fn new(
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
        limits: GroupLimits,
    ) -> Result<Self, ReplicaFault> {
        Self::open(plugin, digest, limits, None)
    }

    /// Opens an unsharded group, or one range of a sharded group.
    pub(crate) fn open(
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
        limits: GroupLimits,
        range: Option<RangeState>,
    ) -> Result<Self, ReplicaFault> {
        let (disk, log) = (MemoryDisk::default(), MemoryLog::default());
        let mut start =
            ReplicaStart { log_sink: Arc::new(log.clone()), ..disk.start(plugin, digest, limits) };
        start.initial.range = range.map(Arc::new);
        let memory = InMemoryReplica::open_on(start, disk)?;
        Ok(Self { memory, log, time_ms: TIME_MS, caller: None, route: None, takes_checkpoints: false })
    }

    /// Opens such a replica that takes a checkpoint after each entry, of which its plugin is not to notice.
    ///
    /// # Errors
    /// When the host cannot start the plugin.
    pub fn with_checkpoints(
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
        limits: GroupLimits,
    ) -> Result<Self, ReplicaFault> {
        let plugin = Arc::new(InterceptedPlugin { plugin, interceptor: WithoutCheckpoints });
        Ok(Self { takes_checkpoints: true, ..Self::new(plugin, digest, limits)? })
    }

    fn append(&mut self, body: EntryBody) -> Result<EntryResult, ReplicaFault> {
        let result = self.memory.append(body)?;
        if self.takes_checkpoints {
            self.memory.append(EntryBody::Checkpoint { time_ms: self.time_ms })?;
        }
        Ok(result)
    }

    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.memory.replica
    }

    /// The caller of commands and queries. There is none at first.
    #[must_use]
    pub fn caller(&self) -> Option<&Caller> {
        self.caller.as_ref()
    }

    /// Sets the caller of later commands and queries.
    pub fn set_caller(&mut self, caller: Option<Caller>) {
        self.caller = caller;
    }

    /// Sets the routing key of later commands and queries.
    pub fn set_routing_key(&mut self, key: Option<Bytes>) {
        self.route = key.map(Route::to);
    }

    /// The state of the range. An unsharded group owns all positions.
    pub(crate) fn range(&self) -> Arc<RangeState> {
        self.replica().applied().range.clone().unwrap_or_default()
    }

    pub(crate) fn order(&mut self, order: RangeOrder) -> Result<Arc<RangeState>, ReplicaFault> {
        self.append(EntryBody::Order { time_ms: self.time_ms, order: order.into() })?;
        Ok(self.range())
    }

    /// Appends entries without effect, until the log has reached `index` and `time_ms`.
    pub(crate) fn skip_to(&mut self, index: u64, time_ms: u64) -> Result<(), ReplicaFault> {
        self.time_ms = self.time_ms.max(time_ms);
        while self.memory.index() < index || self.replica().applied().time_ms < time_ms {
            self.order(RangeOrder::Shard)?;
        }
        Ok(())
    }

    /// Returns the contents of a store machine's store.
    #[must_use]
    pub fn pairs(&self) -> BTreeMap<Bytes, Bytes> {
        self.memory.disk.state.pairs()
    }

    /// Applies the commands as one entry, a millisecond after the one before.
    ///
    /// # Errors
    /// When the host fails.
    pub fn entry(&mut self, commands: Vec<Bytes>) -> Result<Vec<Call>, ReplicaFault> {
        self.time_ms = self.time_ms.saturating_add(1);
        let commands = commands
            .into_iter()
            .map(|bytes| Command::new(bytes).with_caller(self.caller.clone()).with_route(self.route.clone()));
        let body = EntryBody::commands(self.time_ms, commands);
        Ok(self.append(body)?.commands)
    }

    /// Lets time pass, and the timers fire that are due by then.
    ///
    /// # Errors
    /// When the host fails.
    pub fn pass(&mut self, milliseconds: u64) -> Result<Vec<Call>, ReplicaFault> {
        self.time_ms = self.time_ms.saturating_add(milliseconds);
        Ok(self.append(EntryBody::Timers { time_ms: self.time_ms })?.commands)
    }

    /// Asks a query.
    ///
    /// # Errors
    /// When the host fails.
    pub fn query(&mut self, request: &Bytes) -> Result<Call, ReplicaFault> {
        self.memory.query_routed(request, self.caller.as_ref(), self.route.as_ref())
    }

    /// Tells the plugin of its replica's life.
    ///
    /// # Errors
    /// When the host fails.
    pub fn tell(&mut self, event: &LifecycleEvent) -> Result<Callback, ReplicaFault> {
        self.memory.tell(event)
    }

    /// Has a memory machine save its state and go on from what it saved; nothing of a store machine.
    ///
    /// # Errors
    /// When the host fails.
    pub fn checkpoint(&mut self) -> Result<Option<CheckpointResult>, ReplicaFault> {
        Ok(self.append(EntryBody::Checkpoint { time_ms: self.time_ms })?.checkpoint)
    }

    /// Takes what the plugin logged since this was last called, as its state was saved and loaded. The lines
    /// of other calls are part of what they give.
    #[must_use]
    pub fn take_logs(&self) -> Vec<LogLine> {
        self.log.take()
    }

    /// What the newest checkpoint wrote.
    #[must_use]
    pub fn saved(&self) -> Option<Bytes> {
        let snapshots = &self.memory.disk.snapshots;
        snapshots.content(*snapshots.indexes().last()?)
    }

    /// Takes the replica down and up again, and applies what it had applied. Whether it came to the same
    /// state.
    ///
    /// # Errors
    /// When the host fails.
    pub fn restart(&mut self) -> Result<bool, ReplicaFault> {
        let applied = self.memory.replica.applied().clone();
        self.memory.reopen()?;
        self.memory.catch_up()?;
        Ok(*self.memory.replica.applied() == applied)
    }
}
