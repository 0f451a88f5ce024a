//! The interfaces of a plugin and of its running instances.

use super::{
    Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, LifecycleEvent, LogLine, StoreView, Trap,
};
use crate::{MessageAnswer, Overlay};
use bytes::Bytes;
use quorate_types::{Caller, ExecutionVersion, MachineKind, Position, RangeState, Route};
use std::{
    io::{Read, Write},
    sync::Arc,
};

/// The code of a state machine, ready to run: a compiled WebAssembly component or native code.
pub trait Plugin: Send + Sync {
    /// Returns whether the plugin keeps its state in the store or in its own memory.
    fn kind(&self) -> MachineKind;

    /// Returns the version of the deterministic execution rules, such as fuel costs, that this code
    /// implements.
    fn execution(&self) -> ExecutionVersion {
        ExecutionVersion::V1
    }

    /// Returns whether the plugin exports lifecycle callbacks.
    fn has_lifecycle(&self) -> bool;

    /// Returns whether the plugin exports a timer handler. Without one, it cannot set timers.
    fn has_timers(&self) -> bool {
        false
    }

    /// Returns whether the plugin exports a handler for the outcomes of messages. Without one, it cannot send
    /// messages that have a tag.
    fn has_answers(&self) -> bool {
        false
    }

    /// Returns whether an upgrade to this plugin [fires a timer](crate::fire_upgrade_timer) in its log entry.
    /// Only a store machine that [has timers](Plugin::has_timers) may return `true`.
    fn requests_upgrade_timer(&self) -> bool {
        false
    }

    /// Returns whether the plugin can read the identity of the client that calls it. If so, a cached outcome
    /// is returned only to the original caller.
    fn imports_caller(&self) -> bool {
        false
    }

    /// Returns whether the plugin is open to end users. If not, the host [rejects](crate::refuse_user) their
    /// commands and queries.
    fn imports_user(&self) -> bool {
        false
    }

    /// Returns the method that a request calls, for the message of its trap.
    fn method(&self, _request: &[u8]) -> Option<String> {
        None
    }

    /// Returns the version of the plugin's state format, or 0 if it declares none.
    fn state_version(&self) -> u32 {
        0
    }

    /// Returns whether the plugin can migrate a state of another version.
    fn migrates(&self) -> bool {
        false
    }

    /// Returns whether the plugin supports splitting and merging key ranges, by handing over and taking in
    /// parts of its state.
    fn reshards(&self) -> bool {
        false
    }

    /// Returns whether the node has capacity for one more long-lived instance. [`Plugin::start`] may exceed
    /// that limit, for short-lived instances and replacements. Callers that can wait, or do not need the
    /// instance yet, should check this first.
    fn has_capacity(&self) -> bool {
        true
    }

    /// Starts a fresh instance. Two fresh instances of a plugin with the same limits must behave identically
    /// on every node, down to the last unit of fuel.
    fn start(&self, group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault>;
}

/// A running instance of a plugin, such as a wasmtime store with its linear memory.
///
/// A call's result may depend on all earlier calls on the same instance, so the replica strictly controls
/// which calls an instance receives. After a trap in any call, the instance is dropped and never called
/// again.
///
/// An outer `Err` is always a failure of the host. The plugin's own outcome is inside the `Ok` value.
pub trait Instance: Send {
    /// Returns the trap that occurred while the instance started, if any. Every call then returns this trap.
    fn start_trap(&self) -> Option<&Trap> {
        None
    }

    /// Returns the size of the instance's linear memory. Like fuel, it must be the same on every replica.
    fn memory_bytes(&self) -> u64 {
        0
    }

    /// Replaces the limits for all later calls. Used only to reconfigure a group, and to move a slice.
    fn set_limits(&mut self, _limits: &GroupLimits) {}

    /// Sets the caller's identity for the next call only, which must be a command or a query.
    fn set_caller(&mut self, _caller: Option<&Caller>) {}

    /// Sets the routing key for the next call only, which must be a command or a query.
    fn set_route(&mut self, _route: &Route) {}

    /// Sets the group's key range for all later calls. Only the range's partitioning scheme and bounds may be
    /// exposed to the plugin. By default, an instance sees ordered partitioning and owns the whole key space.
    fn set_range(&mut self, _range: &Arc<RangeState>) {}

    /// Applies one committed command. `store` holds the changes of the entry's earlier commands, and receives
    /// this command's. It is returned whatever the outcome, and the replica commits or rolls back the
    /// command's changes. A memory machine receives an empty overlay, and returns it unchanged.
    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;

    /// Fires one of the plugin's timers, under the same rules as [`Instance::apply`]. Never called for a
    /// plugin without timers.
    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        let _ = (position, store);
        Err(HostFault::from_message(format!("timer {id} fired for a plugin that has no timers")))
    }

    /// Reports the outcome of a message, under the same rules as [`Instance::apply`], except that the call must not
    /// send. The reply is empty. Called only if the plugin [has a handler](Plugin::has_answers).
    fn answered(
        &mut self,
        _position: Position,
        _answer: &MessageAnswer,
        _store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        Err(HostFault::from_message("a plugin without `answers` cannot receive the outcome of a message"))
    }

    /// Removes a slice of the state for another key range: about `bytes` of data at the highest key
    /// positions, not below `floor`. Writes it to `sink`, which is dropped before this returns. The reply is
    /// the new end of the range, and a rejection is the plugin's error text.
    ///
    /// Follows the rules of [`Instance::apply`], but its fuel budget is `fuel_per_migration`, and it must not
    /// emit events. The range's bounds still include the slice. Called only if the plugin
    /// [reshards](Plugin::reshards).
    fn release(
        &mut self,
        _position: Position,
        _floor: &[u8],
        _bytes: u32,
        _sink: Box<dyn Write + Send>,
        _store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        Err(HostFault::from_message("a plugin without `resharding` cannot release a slice"))
    }

    /// Adds the slice of state that [`Instance::release`] wrote, under the same rules as that call. The reply
    /// is empty, and the key range's bounds already include the slice's keys.
    fn adopt(
        &mut self,
        _position: Position,
        _source: Box<dyn Read + Send>,
        _store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        Err(HostFault::from_message("a plugin without `resharding` cannot adopt a slice"))
    }

    /// Answers a query, as of the applied position `at`. A memory machine answers from its memory and ignores
    /// `store`.
    fn query(&mut self, at: Position, request: &Bytes, store: Arc<dyn StoreView>) -> Result<Call, HostFault>;

    /// Writes a memory machine's whole state to `sink`, which is dropped before this returns. An error of the
    /// sink is a [`HostFault`].
    fn save(
        &mut self,
        at: Position,
        sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault>;

    /// Reads a memory machine's whole state from `source`. Called at most once, before any other call. An
    /// error of the source is a [`HostFault`].
    fn load(
        &mut self,
        at: Position,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault>;

    /// Migrates a store machine's data from the state version `from` to this plugin's. Called once, before
    /// any other call, and only if the plugin migrates. The overlay is returned whatever the outcome.
    fn migrate_store(
        &mut self,
        at: Position,
        from: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        let _ = (at, from);
        Ok((Err(does_not_migrate()), store))
    }

    /// Reads a state that a memory machine with the state version `from` saved, instead of
    /// [`Instance::load`]. Called only if the plugin migrates.
    fn migrate_memory(
        &mut self,
        at: Position,
        from: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let _ = (at, from, source);
        Ok(Err(does_not_migrate()))
    }

    /// Runs the plugin's lifecycle callback for `event`. The plugin may call `propose` only while this
    /// replica leads, that is, in the callbacks from [`LifecycleEvent::LeaderStart`] until `LeaderStop`. The
    /// caller drops proposals that arrive too late.
    fn lifecycle(
        &mut self,
        at: Position,
        event: &LifecycleEvent,
        store: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault>;

    /// Removes and returns the lines that the plugin logged in the last save, load or migration, whether or
    /// not it succeeded. Other calls return their lines in their result.
    fn take_logs(&mut self) -> Vec<LogLine> {
        Vec::new()
    }

    /// Removes and returns the name and the trap of the last save, load, migration, upgrade timer, `release` or `adopt`.
    /// It is only logged, so unlike the trap in that call's result, it can name the limit and a remedy.
    fn take_trap(&mut self) -> Option<(&'static str, Trap)> {
        None
    }
}

fn does_not_migrate() -> CallFailure {
    CallFailure::Refused("it does not export `upgrade`".to_owned())
}
