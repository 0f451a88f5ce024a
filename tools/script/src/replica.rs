//! Provides the in-memory replica that a script runs on.

use crate::{GroupSetup, PluginUnderTest};
use bytes::Bytes;
use quorate_replica::in_memory::{InMemoryReplica, MemoryDisk, MemoryLog, group};
use quorate_replica::interception::{CallKind, InterceptedPlugin, Interceptor};
use quorate_replica::ports::{
    Call, CallFailure, Callback, Event, GroupLimits, HostFault, Instance, LifecycleEvent, LogLine, Plugin,
    StateStore, Trap,
};
use quorate_replica::tables::Outbox;
use quorate_replica::{
    Activation, CheckpointResult, Command, EntryBody, EntryResult, Order, Overlay, RangeOrder, Replica,
    ReplicaFault, ReplicaStart,
};
use quorate_types::{Bounds, Caller, GroupId, MachineKind, PluginDigest, Position, RangeState, Route};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The log time before the first entry.
pub const INITIAL_TIME_MS: u64 = 1_000;

/// The only replica of an in-memory group. Its clock advances only with its log.
pub struct ScriptReplica {
    inner: InMemoryReplica,
    /// Collects the lines that the plugin logs while its state is saved or loaded.
    log: MemoryLog,
    /// The clock, from which entries take their log time.
    pub(crate) time_ms: u64,
    caller: Option<Caller>,
    route: Option<Route>,
    /// Whether a checkpoint entry is appended after each entry.
    takes_checkpoints: bool,
    /// Why the first of those checkpoints that failed did so.
    pub(crate) checkpoint_failure: Option<CallFailure>,
    /// The trap of a migration, a slice or a checkpoint in the latest entry.
    trap: Option<Trap>,
    /// Collects the emitted events, if it is set.
    pub(crate) events: Option<Vec<Event>>,
}

/// Hides the checkpoint entries from the plugin, by passing it the log positions that its calls would have
/// without them.
#[derive(Clone, Copy)]
struct HideCheckpoints;

impl Interceptor for HideCheckpoints {
    fn before(&self, _: CallKind, position: Position, _: &mut dyn Instance) -> Result<Position, HostFault> {
        // Maps the indexes 2, 4, 6, ... to 2, 3, 4, ...
        Ok(Position { index: position.index / 2 + 1, ..position })
    }
}

impl ScriptReplica {
    /// Opens the replica of a new group, which has the ID 7 and the name `acme/seven`.
    ///
    /// # Errors
    /// Fails if the host cannot start the plugin.
    pub fn new(
        plugin: Arc<dyn Plugin>,
        digest: PluginDigest,
        limits: GroupLimits,
    ) -> Result<Self, ReplicaFault> {
        Self::open(&GroupSetup::new(group(), PluginUnderTest { plugin, digest, limits }), Bounds::all())
    }

    /// Opens an unsharded group, or the range of a sharded group that has these bounds.
    pub(crate) fn open(setup: &GroupSetup, bounds: Bounds) -> Result<Self, ReplicaFault> {
        let GroupSetup { info, subject, partitioning, takes_checkpoints } = setup.clone();
        let PluginUnderTest { mut plugin, digest, limits } = subject;
        if takes_checkpoints {
            plugin = Arc::new(InterceptedPlugin { plugin, interceptor: HideCheckpoints });
        }
        let (disk, log) = (MemoryDisk::default(), MemoryLog::default());
        let mut start = ReplicaStart {
            group: info,
            log_sink: Arc::new(log.clone()),
            ..disk.start(plugin, digest, limits)
        };
        start.initial.range =
            partitioning.map(|partitioning| Arc::new(RangeState::new(partitioning, bounds)));
        let inner = InMemoryReplica::open_on(start, disk)?;
        Ok(Self {
            inner,
            log,
            time_ms: INITIAL_TIME_MS,
            caller: None,
            route: None,
            takes_checkpoints,
            checkpoint_failure: None,
            trap: None,
            events: None,
        })
    }

    fn append(&mut self, body: EntryBody) -> Result<EntryResult, ReplicaFault> {
        // An automatic checkpoint may have left one.
        drop(self.log.take_trap());
        let result = self.inner.append(body)?;
        self.trap = self.log.take_trap();
        if let Some(events) = &mut self.events {
            events.extend(result.commands.iter().flat_map(|call| &call.events).cloned());
        }
        if self.takes_checkpoints
            && let Some(CheckpointResult::Failed(failure)) =
                self.inner.append(EntryBody::Checkpoint { time_ms: self.time_ms })?.checkpoint
        {
            self.checkpoint_failure.get_or_insert(failure);
        }
        Ok(result)
    }

    /// Completes the stack in the shortened text of a failed upgrade or slice, if the plugin trapped in the latest entry.
    pub(crate) fn with_whole_stack(&self, failure: String) -> String {
        let Some(trap) = &self.trap else { return failure };
        Vec::from_iter(failure.lines().take(1).chain(trap.message.lines().skip(1))).join("\n")
    }

    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.inner.replica
    }

    /// Sets the caller of later commands and queries.
    pub fn set_caller(&mut self, caller: Option<Caller>) {
        self.caller = caller;
    }

    /// Sets the routing key of later commands and queries.
    pub fn set_routing_key(&mut self, key: Option<Bytes>) {
        self.route = key.map(Route::to);
    }

    /// Returns the replica's sharding state, including the part of the key space that it owns. An unsharded
    /// group owns all keys.
    pub(crate) fn range(&self) -> Arc<RangeState> {
        self.replica().applied().range.clone().unwrap_or_default()
    }

    pub(crate) fn group_id(&self) -> GroupId {
        self.inner.start.group.id
    }

    pub(crate) fn outbox(&self) -> &Outbox {
        &self.replica().applied().tables.messages.outbox
    }

    pub(crate) fn apply_order(&mut self, order: RangeOrder) -> Result<Arc<RangeState>, ReplicaFault> {
        self.append(EntryBody::Order { time_ms: self.time_ms, order: order.into() })?;
        Ok(self.range())
    }

    /// Appends no-op entries until the log has reached `index` and `time_ms`.
    pub(crate) fn skip_to(&mut self, index: u64, time_ms: u64) -> Result<(), ReplicaFault> {
        self.time_ms = self.time_ms.max(time_ms);
        while self.inner.index() < index || self.replica().applied().time_ms < time_ms {
            self.apply_order(RangeOrder::Shard)?;
        }
        Ok(())
    }

    /// Returns the contents of a store machine's store.
    #[must_use]
    pub fn pairs(&self) -> BTreeMap<Bytes, Bytes> {
        self.inner.disk.state.pairs()
    }

    /// Advances log time by one millisecond, and applies the commands as one entry.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn apply_entry(&mut self, commands: Vec<Bytes>) -> Result<Vec<Call>, ReplicaFault> {
        let commands = commands
            .into_iter()
            .map(|bytes| Command::new(bytes).with_caller(self.caller.clone()).with_route(self.route.clone()));
        self.apply_commands(commands.collect())
    }

    /// Like [`apply_entry`](Self::apply_entry), for commands that have their own callers and routing keys.
    pub(crate) fn apply_commands(&mut self, commands: Vec<Command>) -> Result<Vec<Call>, ReplicaFault> {
        self.time_ms = self.time_ms.saturating_add(1);
        let body = EntryBody::commands(self.time_ms, commands);
        Ok(self.append(body)?.commands)
    }

    /// Advances log time, and fires the timers that are then due.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn advance_time(&mut self, milliseconds: u64) -> Result<Vec<Call>, ReplicaFault> {
        self.time_ms = self.time_ms.saturating_add(milliseconds);
        Ok(self.append(EntryBody::Timers { time_ms: self.time_ms })?.commands)
    }

    /// Upgrades the group to another plugin, and keeps its limits. Returns the reason if the upgrade fails.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn upgrade(&mut self, subject: &PluginUnderTest) -> Result<Option<String>, ReplicaFault> {
        let mut plugin = subject.plugin.clone();
        if self.takes_checkpoints {
            plugin = Arc::new(InterceptedPlugin { plugin, interceptor: HideCheckpoints });
        }
        self.inner.disk.plugins.add(subject.digest, plugin);
        let order = Order::Activate(Activation { number: self.inner.index(), plugin: subject.digest });
        let result = self.append(EntryBody::Order { time_ms: self.time_ms, order })?;
        let failure = result.activation.and_then(|record| record.failure.clone());
        Ok(failure.map(|failure| self.with_whole_stack(failure)))
    }

    /// Runs a command on a temporary instance, as if it were the next entry, and discards its effects. Returns `None`
    /// for a memory machine, whose state such an instance lacks.
    pub(crate) fn try_command(
        &self,
        GroupSetup { subject, partitioning, .. }: &GroupSetup,
        command: &Bytes,
        key: &Bytes,
        caller: Option<&Caller>,
    ) -> Result<Option<Call>, HostFault> {
        if subject.plugin.kind() == MachineKind::Memory {
            return Ok(None);
        }
        let mut instance = subject.plugin.start(&self.inner.start.group, &subject.limits)?;
        if partitioning.is_some() {
            instance.set_range(&self.range());
        }
        if partitioning.is_some() || !key.is_empty() {
            instance.set_route(&Route::to(key.clone()));
        }
        instance.set_caller(caller);
        let position =
            Position { index: self.inner.index() + 1, ordinal: 0, time_ms: self.time_ms.saturating_add(1) };
        let store = Overlay::new(self.inner.disk.state.view()?, &subject.limits);
        Ok(Some(instance.apply(position, command, store)?.0))
    }

    /// Runs a query.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn query(&mut self, request: &Bytes) -> Result<Call, ReplicaFault> {
        self.inner.query_routed(request, self.caller.as_ref(), self.route.as_ref())
    }

    /// Runs the plugin's lifecycle callback for `event`.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn run_callback(&mut self, event: &LifecycleEvent) -> Result<Callback, ReplicaFault> {
        self.inner.run_callback(event)
    }

    /// Takes a checkpoint: a memory machine saves its state, and continues from the saved state. Returns
    /// `None` for a store machine.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn checkpoint(&mut self) -> Result<Option<CheckpointResult>, ReplicaFault> {
        Ok(self.append(EntryBody::Checkpoint { time_ms: self.time_ms })?.checkpoint)
    }

    /// Takes the lines that the plugin has logged during `save` and `load` since the previous call. Other
    /// calls return their lines with their results.
    #[must_use]
    pub fn take_logs(&self) -> Vec<LogLine> {
        self.log.take()
    }

    /// Returns the snapshot that the latest checkpoint wrote.
    #[must_use]
    pub fn saved_state(&self) -> Option<Bytes> {
        let snapshots = &self.inner.disk.snapshots;
        snapshots.content(*snapshots.indexes().last()?)
    }

    /// Restarts the replica and replays its log. Returns whether it reached the same state.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn restart(&mut self) -> Result<bool, ReplicaFault> {
        let applied = self.inner.replica.applied().clone();
        self.inner.reopen()?;
        self.inner.catch_up()?;
        Ok(*self.inner.replica.applied() == applied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_replica::ports::{LogSink, TrapKind};
    use quorate_replica_testing::NativePlugin;

    #[test]
    fn failure_gets_the_whole_stack_of_its_own_trap_only() {
        let subject = |kind, name: &[u8]| PluginUnderTest {
            plugin: Arc::new(NativePlugin::with_state_version(kind, 0)),
            digest: PluginDigest::of(name),
            limits: GroupLimits::default(),
        };
        let setup = GroupSetup::new(group(), subject(MachineKind::Memory, b"old"));
        let mut replica = ScriptReplica::open(&setup, Bounds::all()).unwrap();
        let trap = Trap { kind: TrapKind::Instruction, message: "boom\n    at convert".to_owned() };
        replica.log.write_trap(1, "save", &trap);
        let refusal = replica.upgrade(&subject(MachineKind::Store, b"new")).unwrap().unwrap();
        assert_eq!(refusal.lines().count(), 1, "{refusal}");

        replica.trap = Some(trap);
        assert_eq!(replica.with_whole_stack("trapped\n    at con".to_owned()), "trapped\n    at convert");
    }
}
