//! Implements the `Instance` trait of the crate `replica` by calling the exports of a wasmtime instance.

mod handlers;
mod lease;
mod lifecycle;
mod resharding;
mod sandbox;
mod trapped_on_start;
mod upgrade;

use crate::{
    advice,
    diagnostics::{CallTrace, Subject},
    execution::ExecutionRules,
    outcome::{WatchdogAction, classify, with_log_excerpt},
    plugin::PluginInner,
    stack,
    state::{HostState, Phase},
};
use bytes::Bytes;
use lease::SandboxLease;
use quorate_replica::{
    FIRST_UPGRADE_TIMER, MessageAnswer, Overlay, REPEATED_UPGRADE_TIMER,
    ports::{
        Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, LogLine,
        Outcome, StoreView, Trap, TrapKind, limit_remedy,
    },
};
use quorate_types::{Caller, ExecutionVersion, MachineKind, Position, RangeState, Route};
use std::{
    io::{Read, Write},
    mem,
    sync::Arc,
};
use wasmtime::{
    Store,
    component::{ComponentExportIndex, ComponentNamedList, Lift, Lower, TypedFunc},
};

/// The return type of `apply` and `query`: a reply or a rejection.
type Response = (Result<Vec<u8>, Vec<u8>>,);
/// The parameters of `apply`: index, ordinal, log time and command. A cached function uses `'static`, and can
/// be called with any shorter lifetime.
type ApplyParams<'a> = (u64, u32, u64, &'a [u8]);
/// The parameters of `query`. The lifetime works as in `ApplyParams`.
type QueryParams<'a> = (&'a [u8],);

/// One instance of a plugin. Callers cannot observe whether it is new, or was reset and reused.
pub(crate) struct WasmInstance {
    plugin: Arc<PluginInner>,
    sandbox: SandboxLease,
    /// The fuel that the last call used, even if it trapped.
    fuel_used: u64,
    /// See [`Instance::take_trap`].
    logged_trap: Option<(&'static str, Trap)>,
}

/// The context and the resource limits of one call into a plugin.
struct CallOptions<'a> {
    subject: Subject<'a>,
    phase: Phase,
    position: Position,
    fuel: u64,
    ticks: u64,
    watchdog: WatchdogAction,
}

impl CallOptions<'_> {
    /// Names the call if its trap's message can become replicated state, as in an upgrade or a resharding.
    fn replicated_name(&self) -> Option<&'static str> {
        match (self.phase, self.subject) {
            (Phase::Apply, Subject::Timer(FIRST_UPGRADE_TIMER | REPEATED_UPGRADE_TIMER)) => {
                Some("upgrade timer")
            }
            (Phase::Apply | Phase::Answer | Phase::Query | Phase::Lifecycle { .. }, _) => None,
            (phase, _) => Some(phase.name()),
        }
    }
}

pub(crate) use lease::Purpose;
pub(crate) use sandbox::Sandbox;
pub(crate) use trapped_on_start::TrappedOnStart;

impl WasmInstance {
    /// Returns an instance in its initial state, or the trap raised during instantiation.
    pub(crate) fn start(
        plugin: Arc<PluginInner>,
        group: &GroupInfo,
        limits: &GroupLimits,
        purpose: Purpose,
    ) -> Result<Result<Self, Trap>, HostFault> {
        check_limits(&plugin, limits)?;
        Ok(SandboxLease::acquire(&plugin, group, limits, purpose)?.map(|sandbox| Self {
            plugin,
            sandbox,
            fuel_used: 0,
            logged_trap: None,
        }))
    }

    /// Finds an exported function and checks its type.
    fn typed_export<P, R>(&mut self, function: &ComponentExportIndex) -> Result<TypedFunc<P, R>, HostFault>
    where
        P: ComponentNamedList + Lower,
        R: ComponentNamedList + Lift + 'static,
    {
        let Sandbox { instance, store, .. } = &mut *self.sandbox;
        let found = instance.get_typed_func::<P, R>(store, function);
        found.map_err(|error| HostFault::from_message(format!("calling a plugin: {error:#}")))
    }

    /// Looks up and calls an exported function. A trap or a host fault makes the instance unusable.
    fn call<P, R>(
        &mut self,
        function: &ComponentExportIndex,
        parameters: P,
        options: &CallOptions<'_>,
    ) -> Result<Result<(R, u64), Trap>, HostFault>
    where
        P: ComponentNamedList + Lower,
        R: ComponentNamedList + Lift + 'static,
    {
        let function = self.typed_export::<P, R>(function)?;
        self.call_typed(&function, parameters, options)
    }

    /// Calls an exported function, and returns its result and the fuel used. A trap or a host fault makes the
    /// instance unusable.
    fn call_typed<P, R>(
        &mut self,
        function: &TypedFunc<P, R>,
        parameters: P,
        options: &CallOptions<'_>,
    ) -> Result<Result<(R, u64), Trap>, HostFault>
    where
        P: ComponentNamedList + Lower,
        R: ComponentNamedList + Lift + 'static,
    {
        if mem::replace(&mut self.sandbox.is_poisoned, true) {
            return Err(HostFault::from_message(
                "a plugin instance was called again after a trap or a fault",
            ));
        }
        let to_fault =
            |error: wasmtime::Error| HostFault::from_message(format!("calling a plugin: {error:#}"));
        let memory = self.sandbox.inspected_memory(&self.plugin);
        self.sandbox.store.data_mut().begin_call(options.phase, options.position);
        self.sandbox.store.set_epoch_deadline(options.ticks);
        self.sandbox.store.set_fuel(options.fuel).map_err(to_fault)?;
        let store = &mut self.sandbox.store;
        if let Some(inspector) = &self.plugin.inspector {
            CallTrace::begin(inspector, store, memory, options.subject, options.fuel);
        }
        let result = run_guest(self.plugin.execution, store, |store| function.call(store, parameters));
        self.fuel_used = options.fuel.saturating_sub(store.get_fuel().map_err(to_fault)?);
        match result {
            Ok(result) => {
                CallTrace::end(store, self.fuel_used, None);
                self.sandbox.is_poisoned = false;
                Ok(Ok((result, self.fuel_used)))
            }
            Err(error) => {
                let mut trap = classify(&error, store.data_mut(), options.watchdog)?;
                CallTrace::end(store, self.fuel_used, Some(&error));
                let state = self.sandbox.store.data_mut();
                state.log.flush(&state.limits);
                let advice = advice::for_trap(&trap, &error, state, options.fuel);
                self.logged_trap = options.replicated_name().map(|call| {
                    (call, Trap { kind: trap.kind, message: format!("{}{advice}", trap.message) })
                });
                if self.may_advise(options) {
                    trap.message += &advice;
                }
                Ok(Err(trap))
            }
        }
    }

    /// Whether a trap's message may say more than in the first release. A local run discards the replicated state.
    fn may_advise(&self, options: &CallOptions<'_>) -> bool {
        options.replicated_name().is_none() || self.plugin.inspector.is_some()
    }

    /// Returns the trap for a reply or rejection of `bytes`, which exceeds the group's limit.
    fn oversized(&mut self, subject: &str, bytes: usize, options: &CallOptions<'_>) -> Outcome {
        self.sandbox.is_poisoned = true;
        let max = self.sandbox.store.data().limits.reply_bytes_max;
        let mut message = format!("{subject} is {bytes} bytes, but the group's limit is {max}");
        message.extend(self.may_advise(options).then(|| limit_remedy("reply_bytes_max")));
        Outcome::Trapped(Trap { kind: TrapKind::LimitExceeded, message })
    }

    /// Calls `apply` or `query`, and enforces the group's limit on the size of the response.
    fn call_for_response<P>(
        &mut self,
        function: &TypedFunc<P, Response>,
        parameters: P,
        options: &CallOptions<'_>,
    ) -> Result<Call, HostFault>
    where
        P: ComponentNamedList + Lower,
    {
        let result = self.call_typed(function, parameters, options)?;
        let max = self.sandbox.store.data().limits.reply_bytes_max;
        let (outcome, fuel) = match result {
            Ok(((Ok(response) | Err(response),), _))
                if u64::try_from(response.len()).unwrap_or(u64::MAX) > max =>
            {
                (self.oversized("the response", response.len(), options), options.fuel)
            }
            Ok(((Ok(reply),), fuel)) => (Outcome::Reply(reply.into()), fuel),
            Ok(((Err(rejection),), fuel)) => (Outcome::Rejection(rejection.into()), fuel),
            Err(trap) => (Outcome::Trapped(trap), options.fuel),
        };
        Ok(self.finish_call(outcome, fuel))
    }

    /// Collects the outcome, logs and effects of a finished call. Events, timer changes and messages are kept
    /// only if the call returned a reply, not a rejection or a trap.
    fn finish_call(&mut self, outcome: Outcome, fuel: u64) -> Call {
        let state = self.sandbox.store.data_mut();
        let (events, timers) = (mem::take(&mut state.events), mem::take(&mut state.timers));
        let messages = mem::take(&mut state.messages);
        let (event_key, logs) = (state.event_key.take(), state.take_logs());
        let (outcome, fuel_before_trap) = match outcome {
            Outcome::Trapped(trap) => (Outcome::Trapped(self.explain(trap, &logs)), Some(self.fuel_used)),
            other => (other, None),
        };
        let call = Call { fuel, fuel_before_trap, logs, ..Call::from_outcome(outcome) };
        if matches!(call.outcome, Outcome::Reply(_)) {
            Call { events, event_key, timers, messages, ..call }
        } else {
            call
        }
    }

    /// Adds the plugin's logged errors to the trap of the last call, and what diagnostics know about it.
    fn explain(&mut self, trap: Trap, logs: &[LogLine]) -> Trap {
        let explain = |trap| {
            let mut trap = with_log_excerpt(trap, logs);
            if let Some(trace) = &self.sandbox.store.data().trace {
                trace.explain(&mut trap);
            }
            trap
        };
        self.logged_trap = self.logged_trap.take().map(|(call, logged)| (call, explain(logged)));
        explain(trap)
    }

    /// Returns the options for a command or a timer, which may change replicated state.
    fn apply_options<'a>(&self, subject: Subject<'a>, position: Position) -> CallOptions<'a> {
        CallOptions {
            subject,
            phase: Phase::Apply,
            position,
            fuel: self.sandbox.store.data().limits.fuel_per_command,
            ticks: self.plugin.config.apply_ticks_max,
            watchdog: WatchdogAction::Fault,
        }
    }

    /// The fuel remaining after the last call, or after instantiation.
    #[cfg(test)]
    pub(crate) fn fuel_left(&self) -> u64 {
        self.sandbox.store.get_fuel().expect("fuel metering is enabled")
    }

    fn snapshot_options(&self, phase: Phase, position: Position) -> CallOptions<'static> {
        CallOptions {
            subject: Subject::Other,
            phase,
            position,
            fuel: self.sandbox.store.data().limits.fuel_per_snapshot,
            ticks: self.plugin.config.snapshot_ticks_max,
            watchdog: WatchdogAction::Fault,
        }
    }

    fn save_or_load(
        &mut self,
        function: Option<ComponentExportIndex>,
        options: &CallOptions<'_>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let function = function.ok_or_else(|| {
            HostFault::from_message(
                "a store machine was asked for a snapshot, which only memory machines export",
            )
        })?;
        Ok(match self.call::<_, (Result<(), String>,)>(&function, (), options)? {
            Ok(((Ok(()),), _)) => Ok(()),
            Ok(((Err(reason),), _)) => Err(CallFailure::Refused(crate::text::sanitize(&reason))),
            Err(trap) => Err(self.trap_failure(trap)),
        })
    }

    /// Converts a trap into a `CallFailure` whose message quotes the plugin's logged errors. The log lines
    /// remain available to `take_logs`.
    fn trap_failure(&mut self, trap: Trap) -> CallFailure {
        let logs = self.sandbox.store.data_mut().take_logs();
        let trap = self.explain(trap, &logs);
        self.sandbox.store.data_mut().log.lines = logs;
        CallFailure::Trapped(trap)
    }
}

/// Runs plugin code under the given version of the deterministic execution rules.
fn run_guest<T>(
    execution: ExecutionVersion,
    store: &mut Store<HostState>,
    call: impl FnOnce(&mut Store<HostState>) -> wasmtime::Result<T>,
) -> wasmtime::Result<T> {
    let result = stack::call(execution, || call(store))?;
    // Trap if the call returned with no fuel left. wasmtime checks fuel only at some instructions, and which
    // ones differs between its releases.
    if ExecutionRules::for_version(execution).pins_fuel && store.get_fuel()? == 0 {
        return Err(wasmtime::Trap::OutOfFuel.into());
    }
    Ok(result)
}

/// Fails if the group's limits exceed the size of the pool's slots. Otherwise a memory or table could fail to
/// grow on this node alone.
fn check_limits(plugin: &PluginInner, limits: &GroupLimits) -> Result<(), HostFault> {
    let config = &plugin.config;
    if limits.memory_bytes_max > config.memory_reservation_bytes {
        return Err(HostFault::from_message(format!(
            "the group allows {} bytes of memory, but this node has address space for only {}: raise the process \
            limit (`ulimit -v unlimited`)",
            limits.memory_bytes_max, config.memory_reservation_bytes
        )));
    }
    if limits.table_elements_max > u64::from(config.table_elements_max) {
        return Err(HostFault::from_message(format!(
            "the group allows {} table elements, but this node's engine supports only {}: raise table_elements_max",
            limits.table_elements_max, config.table_elements_max
        )));
    }
    Ok(())
}

impl Instance for WasmInstance {
    fn set_caller(&mut self, caller: Option<&Caller>) {
        self.sandbox.store.data_mut().next_caller =
            caller.filter(|_| self.plugin.checked.imports_caller).cloned();
    }

    fn set_route(&mut self, route: &Route) {
        if self.plugin.checked.imports_range {
            self.sandbox.store.data_mut().next_routing_key = Some(route.key.clone());
        }
    }

    fn set_range(&mut self, range: &Arc<RangeState>) {
        self.sandbox.store.data_mut().range = Some(range.clone());
    }

    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let options = self.apply_options(Subject::Request(command), position);
        let function: TypedFunc<ApplyParams<'_>, Response> = match self.sandbox.apply {
            Some(function) => function,
            None => {
                let index = self.plugin.exports.apply;
                let function = self.typed_export(&index)?;
                *self.sandbox.apply.insert(function)
            }
        };
        let parameters = (position.index, position.ordinal, position.time_ms, command.as_ref());
        if self.plugin.checked.kind == MachineKind::Memory {
            // A memory machine does not use the store.
            return Ok((self.call_for_response(&function, parameters, &options)?, store));
        }
        self.sandbox.store.data_mut().store = Some(store);
        let call = self.call_for_response(&function, parameters, &options)?;
        Ok((call, self.take_overlay()?))
    }

    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        self.fire_timer(position, id, store)
    }

    fn answered(
        &mut self,
        position: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.report_answer(position, answer, store)
    }

    fn release(
        &mut self,
        position: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.release_slice(position, floor, bytes, sink, store)
    }

    fn adopt(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.adopt_slice(position, source, store)
    }

    fn query(
        &mut self,
        position: Position,
        request: &Bytes,
        store: Arc<dyn StoreView>,
    ) -> Result<Call, HostFault> {
        let options = CallOptions {
            subject: Subject::Request(request),
            phase: Phase::Query,
            position,
            fuel: self.sandbox.store.data().limits.fuel_per_query,
            ticks: self.plugin.config.query_ticks_max,
            watchdog: WatchdogAction::Trap,
        };
        let function: TypedFunc<QueryParams<'_>, Response> = match self.sandbox.query {
            Some(function) => function,
            None => {
                let index = self.plugin.exports.query;
                let function = self.typed_export(&index)?;
                *self.sandbox.query.insert(function)
            }
        };
        self.attach_store_view(store);
        let call = self.call_for_response(&function, (request.as_ref(),), &options);
        self.sandbox.store.data_mut().store = None;
        call
    }

    fn save(
        &mut self,
        position: Position,
        sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let function = self.plugin.exports.snapshot.as_ref().map(|snapshot| snapshot.save);
        let options = self.snapshot_options(Phase::Save, position);
        self.sandbox.store.data_mut().sink = Some(sink);
        let result = self.save_or_load(function, &options);
        let sink = self.sandbox.store.data_mut().sink.take();
        let result = result?;
        if let (Ok(()), Some(mut sink)) = (&result, sink) {
            sink.flush().map_err(|error| HostFault::new("writing a snapshot", error))?;
        }
        Ok(result)
    }

    fn load(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let function = self.plugin.exports.snapshot.as_ref().map(|snapshot| snapshot.load);
        let options = self.snapshot_options(Phase::Load, position);
        self.sandbox.store.data_mut().source = Some(source);
        let result = self.save_or_load(function, &options);
        self.sandbox.store.data_mut().source = None;
        result
    }

    fn migrate_store(
        &mut self,
        position: Position,
        from_version: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        self.migrate_in_store(position, from_version, store)
    }

    fn migrate_memory(
        &mut self,
        position: Position,
        from_version: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.migrate_in_memory(position, from_version, source)
    }

    fn lifecycle(
        &mut self,
        position: Position,
        event: &LifecycleEvent,
        store: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        self.notify(position, event, store)
    }

    fn memory_bytes(&self) -> u64 {
        self.sandbox.store.data().memory.bytes()
    }

    fn set_limits(&mut self, limits: &GroupLimits) {
        // Instantiation might have had a different result under the new limits, so the instance must not be
        // reset and reused in place of a new one. It cannot set timers, whose limit changes for every slice.
        let current = &self.sandbox.store.data().limits;
        if **current != (GroupLimits { timers_max: current.timers_max, ..limits.clone() }) {
            self.sandbox.baseline = None;
        }
        self.sandbox
            .store
            .set_hostcall_fuel(usize::try_from(limits.host_call_bytes_max).unwrap_or(usize::MAX));
        let state = self.sandbox.store.data_mut();
        state.memory.set_limits(limits);
        state.limits = Arc::new(limits.clone());
    }

    fn take_logs(&mut self) -> Vec<LogLine> {
        self.sandbox.store.data_mut().take_logs()
    }

    fn take_trap(&mut self) -> Option<(&'static str, Trap)> {
        self.logged_trap.take()
    }
}

impl WasmInstance {
    /// Takes back the overlay (the buffer of store writes) that was lent to the instance for a call.
    fn take_overlay(&mut self) -> Result<Overlay, HostFault> {
        let store = self.sandbox.store.data_mut().store.take();
        store.ok_or_else(|| HostFault::from_message("the command's store overlay is missing"))
    }

    /// Gives a query or callback read access to the store. The write buffer (overlay) stays empty, because
    /// writes trap in these calls.
    fn attach_store_view(&mut self, view: Arc<dyn StoreView>) {
        if self.plugin.checked.kind == MachineKind::Store {
            let state = self.sandbox.store.data_mut();
            state.store = Some(Overlay::new(view, &state.limits));
        }
    }
}
