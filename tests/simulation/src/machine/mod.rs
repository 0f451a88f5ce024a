//! The state machine that simulated groups run: named counters, implemented in native code. As with a
//! WebAssembly plugin, the cost of a call depends on the instance's history.
//!
//! The machine has several versions, each with different costs. The command `version` returns the running
//! version. The command `draw` adds a number that depends on the group's ID and name and on the index, as a
//! plugin's random numbers do.

mod versions;

pub(crate) use versions::{
    CompiledPlugins, PluginVersions, VERSIONS, digest, find_by_digest, reference, state_version,
};

use crate::{disk::lock, random::mix, trace::fingerprint};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{
        Call, CallFailure, Callback, EmptyView, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent,
        Outcome, Plugin, StoreView, Trap, TrapKind,
    },
};
use quorate_replica_testing::{CounterPlugin, NativePlugin};
use quorate_types::{Caller, ExecutionVersion, MachineKind, Position};
use std::{
    io::{Read, Write},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

type SharedInstance = Arc<Mutex<Box<dyn Instance>>>;

/// One replica's plugin. It keeps a handle to the instance that applies commands, so that injected bugs and
/// injected corruption can call that instance.
#[derive(Clone)]
pub(crate) struct SimulatedPlugin {
    plugin: NativePlugin,
    /// The plugin that runs instead of `plugin` in the scenario that splits and merges ranges.
    counters: Option<CounterPlugin>,
    version: u32,
    /// The version of the deterministic execution rules that determines the fuel cost of calls.
    cost_version: ExecutionVersion,
    /// Whether the node has no capacity for more instances.
    is_at_capacity: Arc<AtomicBool>,
    /// Whether instances that start now are for running queries and callbacks, not for applying commands.
    is_observing: Arc<AtomicBool>,
    /// Whether starting an instance fails.
    fails_to_start: Arc<AtomicBool>,
    apply_instance: Arc<Mutex<Option<SharedInstance>>>,
}

impl SimulatedPlugin {
    fn new(kind: MachineKind, version: u32, execution: ExecutionVersion, versions: &PluginVersions) -> Self {
        Self {
            plugin: NativePlugin::new(kind).with_execution(execution),
            counters: versions
                .uses_counter_plugin
                .then(|| CounterPlugin { flaw: versions.counter_flaw, ..CounterPlugin::new(kind) }),
            cost_version: versions.forced_execution.unwrap_or(execution),
            version,
            is_at_capacity: versions.is_at_capacity.clone(),
            is_observing: versions.is_observing.clone(),
            fails_to_start: versions.fails_to_start.clone(),
            apply_instance: versions.apply_instance.clone(),
        }
    }

    /// Runs `work`, and treats every instance that it starts as an observer, which runs only queries and
    /// callbacks.
    pub(crate) fn as_observer<T>(&self, work: impl FnOnce() -> T) -> T {
        self.is_observing.store(true, Ordering::Relaxed);
        let value = work();
        self.is_observing.store(false, Ordering::Relaxed);
        value
    }

    /// Runs `work`, and fails its attempts to start an instance.
    pub(crate) fn with_start_failure<T>(&self, work: impl FnOnce() -> T) -> T {
        self.fails_to_start.store(true, Ordering::Relaxed);
        let value = work();
        self.fails_to_start.store(false, Ordering::Relaxed);
        value
    }

    /// Returns the instance that applies commands. In a correct host, only the applier calls it.
    pub(crate) fn apply_instance(&self) -> Option<SharedInstance> {
        lock(&self.apply_instance).clone()
    }
}

impl Plugin for SimulatedPlugin {
    fn kind(&self) -> MachineKind {
        self.plugin.kind()
    }

    fn execution(&self) -> ExecutionVersion {
        self.plugin.execution()
    }

    fn has_lifecycle(&self) -> bool {
        true
    }

    fn has_timers(&self) -> bool {
        true
    }

    fn has_answers(&self) -> bool {
        self.counters.is_some()
    }

    fn imports_caller(&self) -> bool {
        true
    }

    fn imports_user(&self) -> bool {
        true
    }

    fn state_version(&self) -> u32 {
        state_version(self.version)
    }

    fn migrates(&self) -> bool {
        true
    }

    fn reshards(&self) -> bool {
        self.counters.is_some()
    }

    fn has_capacity(&self) -> bool {
        !self.is_at_capacity.load(Ordering::Relaxed)
    }

    fn start(&self, group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        if !self.has_capacity() {
            return Err(HostFault::out_of_capacity("the instance limit is reached"));
        }
        if self.fails_to_start.load(Ordering::Relaxed) {
            return Err(HostFault::from_message("the engine cannot start an instance"));
        }
        if let Some(counters) = &self.counters {
            return counters.start(group, limits);
        }
        let shared = Arc::new(Mutex::new(self.plugin.start(group, limits)?));
        if !self.is_observing.load(Ordering::Relaxed) && self.kind() == MachineKind::Memory {
            *lock(&self.apply_instance) = Some(shared.clone());
        }
        let identity = mix(&[group.id.0, fingerprint(group.name.to_string().as_bytes())]);
        Ok(Box::new(SimulatedInstance {
            shared,
            identity,
            version: self.version,
            cost_version: self.cost_version,
        }))
    }
}

/// An instance of one plugin version.
struct SimulatedInstance {
    shared: SharedInstance,
    /// A hash of the group's ID and name.
    identity: u64,
    version: u32,
    cost_version: ExecutionVersion,
}

/// The extra fuel cost of a call, which is multiplied by the plugin's version number.
const VERSION_FUEL: u64 = 3;

/// Migrations trap or are refused while a counter with one of these names exists.
const MIGRATION_FAULTS: [&str; 2] = ["break-migrate", "refuse-migrate"];
/// The counter to which each migration adds the state version that it migrated from.
const MIGRATED: &str = "migrated";

fn migration_failure(name: &str) -> CallFailure {
    if name == "break-migrate" {
        let message = "broken as asked".to_owned();
        CallFailure::Trapped(Trap { kind: TrapKind::Instruction, message })
    } else {
        CallFailure::Refused("refused as asked".to_owned())
    }
}

impl Instance for SimulatedInstance {
    fn memory_bytes(&self) -> u64 {
        lock(&self.shared).memory_bytes()
    }

    fn set_limits(&mut self, limits: &GroupLimits) {
        lock(&self.shared).set_limits(limits);
    }

    fn set_caller(&mut self, caller: Option<&Caller>) {
        lock(&self.shared).set_caller(caller);
    }

    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let (inner_command, reply_override) = match command.as_ref() {
            b"version" => (Bytes::from_static(b"time"), Some(u64::from(self.version))),
            b"draw" => {
                let drawn = mix(&[self.identity, position.index]) % 1_000;
                (format!("add drawn {drawn}").into(), Some(drawn))
            }
            _ => (command.clone(), None),
        };
        let (mut call, store) = lock(&self.shared).apply(position, &inner_command, store)?;
        match (&mut call.outcome, reply_override) {
            // A trapped call has already been charged its whole fuel limit.
            (Outcome::Trapped(_), _) => return Ok((call, store)),
            (Outcome::Reply(reply), Some(value)) => *reply = value.to_string().into(),
            _ => {}
        }
        call.fuel += VERSION_FUEL * u64::from(self.version) + u64::from(self.cost_version.number());
        Ok((call, store))
    }

    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        lock(&self.shared).fired(position, id, store)
    }

    fn migrate_store(
        &mut self,
        _at: Position,
        from: u32,
        mut store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        let fault = |error| HostFault::from_message(format!("the store: {error}"));
        let read = |store: &Overlay, name: &str| store.get(name.as_bytes()).map_err(fault);
        for name in MIGRATION_FAULTS {
            if read(&store, name)?.is_some() {
                return Ok((Err(migration_failure(name)), store));
            }
        }
        let before = read(&store, MIGRATED)?.and_then(|text| std::str::from_utf8(&text).ok()?.parse().ok());
        let after = before.unwrap_or(0_u32).saturating_add(from);
        store.put(Bytes::from_static(MIGRATED.as_bytes()), after.to_string().into()).map_err(fault)?;
        Ok((Ok(()), store))
    }

    fn migrate_memory(
        &mut self,
        at: Position,
        from: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let mut instance = lock(&self.shared);
        if let Err(failure) = instance.load(at, source)? {
            return Ok(Err(failure));
        }
        for name in MIGRATION_FAULTS {
            let result = instance.query(at, &format!("get {name}").into(), Arc::new(EmptyView))?;
            if !matches!(result.outcome, Outcome::Reply(number) if number.as_ref() == b"0") {
                return Ok(Err(migration_failure(name)));
            }
        }
        let command = format!("add {MIGRATED} {from}").into();
        let _ = instance.apply(at, &command, Overlay::empty())?;
        Ok(Ok(()))
    }

    fn query(&mut self, at: Position, request: &Bytes, store: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        lock(&self.shared).query(at, request, store)
    }

    fn save(
        &mut self,
        at: Position,
        sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        lock(&self.shared).save(at, sink)
    }

    fn load(
        &mut self,
        at: Position,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        lock(&self.shared).load(at, source)
    }

    fn lifecycle(
        &mut self,
        at: Position,
        event: &LifecycleEvent,
        store: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        lock(&self.shared).lifecycle(at, event, store)
    }
}
