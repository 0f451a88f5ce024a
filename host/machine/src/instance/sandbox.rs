//! Manages an instantiated component, which may serve many log entries if it is rewound between them.

use super::{ApplyParams, QueryParams, Response, run_guest};
use crate::{
    diagnostics::MemoryAddress,
    fuel,
    outcome::{WatchdogAction, classify},
    plugin::PluginInner,
    rewind::{Baseline, Rewinder},
    stack,
    state::HostState,
};
use quorate_replica::ports::{GroupInfo, GroupLimits, HostFault, Trap};
use std::sync::{Arc, atomic::AtomicU64};
use wasmtime::{
    PoolConcurrencyLimitError, Store,
    component::{Instance, TypedFunc},
    ensure,
};

/// A sandbox, or the trap raised during instantiation.
pub(super) type StartResult = Result<Box<Sandbox>, Trap>;

pub(crate) struct Sandbox {
    pub(super) store: Store<HostState>,
    pub(super) instance: Instance,
    /// The `apply` export, looked up and type-checked at the first command.
    pub(super) apply: Option<TypedFunc<ApplyParams<'static>, Response>>,
    /// The `query` export, looked up and type-checked at the first query.
    pub(super) query: Option<TypedFunc<QueryParams<'static>, Response>>,
    /// Whether a call trapped or hit a host fault. No further calls are allowed after that.
    pub(super) is_poisoned: bool,
    /// `None` if the sandbox will not be rewound.
    pub(super) baseline: Option<Baseline>,
    /// Where diagnostics read an interpreter's stack. Found at the first call.
    memory: Option<MemoryAddress>,
}

impl Sandbox {
    /// Instantiates a plugin. Returns `None` if wasmtime's pool has no free slot.
    pub(super) fn create(
        plugin: &PluginInner,
        group: &GroupInfo,
        limits: &GroupLimits,
        tenant_bytes: &Arc<AtomicU64>,
    ) -> Result<Option<StartResult>, HostFault> {
        let state = HostState::new(Arc::new(group.clone()), Arc::new(limits.clone()), tenant_bytes.clone());
        let mut store = Store::new(plugin.instance_pre.engine(), state);
        store.limiter(|state| &mut state.memory);
        store.set_hostcall_fuel(usize::try_from(limits.host_call_bytes_max).unwrap_or(usize::MAX));
        store.set_epoch_deadline(plugin.config.apply_ticks_max);
        let to_fault =
            |error: wasmtime::Error| HostFault::from_message(format!("starting a plugin: {error:#}"));
        store.set_fuel(fuel::START).map_err(to_fault)?;
        match run_guest(plugin.execution, &mut store, |store| plugin.instance_pre.instantiate(store)) {
            Ok(instance) => {
                let sandbox = Self {
                    store,
                    instance,
                    apply: None,
                    query: None,
                    is_poisoned: false,
                    baseline: None,
                    memory: None,
                };
                Ok(Some(Ok(Box::new(sandbox))))
            }
            // An initial memory or table size above the group's limits is denied without a wasmtime trap.
            Err(error) if error.is::<wasmtime::Trap>() || store.data().is_plugin_failure() => {
                classify(&error, store.data_mut(), WatchdogAction::Fault).map(|trap| Some(Err(trap)))
            }
            Err(error) if error.is::<PoolConcurrencyLimitError>() => Ok(None),
            Err(error) => Err(to_fault(error)),
        }
    }

    /// Returns the memory that diagnostics need, if any. This can change the store's fuel and deadline.
    pub(super) fn inspected_memory(&mut self, plugin: &PluginInner) -> Option<MemoryAddress> {
        let inspector = plugin.inspector.as_ref()?;
        let find =
            || stack::call(plugin.execution, || inspector.find_memory(&mut self.store, &self.instance));
        self.memory = self.memory.or_else(find);
        self.memory
    }

    /// Prepares a new sandbox for rewinding, if that is possible.
    pub(super) fn capture_baseline(&mut self, plugin: &PluginInner, rewinder: &Rewinder) {
        let baseline =
            stack::call(plugin.execution, || Baseline::capture(rewinder, &mut self.store, &self.instance));
        self.baseline = baseline.inspect_err(|reason| self.log_discard(reason)).ok();
    }

    /// Restores the state just after instantiation. Returns `false` if the sandbox must be dropped instead.
    pub(super) fn rewind(&mut self, plugin: &PluginInner, rewinder: &Rewinder) -> bool {
        let Some(baseline) = self.baseline.as_mut().filter(|_| !self.is_poisoned) else { return false };
        if let Err(reason) = stack::call(plugin.execution, || baseline.restore(rewinder, &mut self.store)) {
            self.log_discard(&reason);
            return false;
        }
        self.store.data_mut().suspend();
        true
    }

    fn log_discard(&self, reason: &wasmtime::Error) {
        tracing::debug!(group = %self.store.data().owner().name, %reason, "cannot rewind a plugin instance");
    }

    /// Whether this rewound sandbox may replace a new one. As a second line of defense, a sandbox is never
    /// reused for another tenant.
    pub(crate) fn can_serve(&self, group: &GroupInfo, limits: &GroupLimits) -> bool {
        let state = self.store.data();
        let is_portable = self.baseline.as_ref().is_some_and(|baseline| !baseline.depends_on_group);
        let matches_group = if is_portable {
            state.owner().name.tenant() == group.name.tenant()
        } else {
            state.owner() == group
        };
        matches_group && *state.limits == *limits
    }

    /// The memory that a rewound sandbox occupies: its private pages, their copies and its tables.
    pub(crate) fn idle_bytes(&self) -> u64 {
        let saved_bytes = self.baseline.as_ref().map_or(0, Baseline::saved_bytes);
        2 * saved_bytes as u64 + self.store.data().memory.table_bytes()
    }

    /// Compares the memories, globals and tables with those of a new instance for the same group.
    pub(super) fn verify(&mut self, plugin: &PluginInner, rewinder: &Rewinder) -> Result<(), HostFault> {
        let state = self.store.data();
        let Some(Ok(mut fresh)) = Self::create(plugin, state.owner(), &state.limits, &Arc::default())? else {
            return Err(HostFault::from_message("cannot start an instance to verify a rewound one"));
        };
        let verified = stack::call(plugin.execution, || {
            let dump = |sandbox: &mut Self| rewinder.accessors.dump(&mut sandbox.store, &sandbox.instance);
            ensure!(dump(self)? == dump(&mut fresh)?, "it differs from a new instance");
            self.baseline.iter().try_for_each(|baseline| baseline.unmap_read_pages(&mut self.store))
        });
        verified.map_err(|error| HostFault::from_message(format!("verifying a rewound instance: {error:#}")))
    }
}
