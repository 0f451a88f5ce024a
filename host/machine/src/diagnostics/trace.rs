//! Follows one call: its method, its table operations, its samples, and the stack at its trap.

use super::{
    Frame, Inspector, MemoryAddress, Profile, TableUse,
    sampler::{Need, Sampler},
    stack::{self, Line},
};
use crate::{Labels, state::HostState};
use bytes::Bytes;
use quorate_replica::{FIRST_UPGRADE_TIMER, REPEATED_UPGRADE_TIMER, ports::Trap};
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};
use wasmtime::{
    AsContext, Error, Result, Store, StoreContext, StoreContextMut, UpdateDeadline, WasmBacktrace,
};

/// The number of tables that a trap lists.
const TABLES_MAX: usize = 5;
/// The name for all keys that belong to no table.
const RAW_KEYS: &str = "(store)";
const NO_NAMES: &str = "no stack, because the plugin has no function names: rebuild it with `quorate plugin build`, without stripping it";

/// The input of a call.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    Request(&'a [u8]),
    Timer(u64),
    Other,
}

/// What is known about the running call, or the last one.
pub(crate) struct CallTrace {
    inspector: Arc<Inspector>,
    /// The memory of the store that owns this trace, if it runs an interpreter.
    memory: Option<MemoryAddress>,
    budget: u64,
    /// Names the call, such as `method add` or `query`.
    label: String,
    /// The ID of the running timer, until its method is known.
    timer: Option<u64>,
    tables: BTreeMap<String, TableUse>,
    sampler: Option<Sampler>,
    trap_stack: Vec<Frame>,
}

impl CallTrace {
    /// Starts to follow the call that `store` is ready for. `memory` must have been found in this store.
    pub(crate) fn begin(
        inspector: &Arc<Inspector>,
        store: &mut Store<HostState>,
        memory: Option<MemoryAddress>,
        subject: Subject<'_>,
        budget: u64,
    ) {
        let (shared, HostState { phase, position, .. }) = (&inspector.diagnostics.0, store.data());
        let (label, timer) = match subject {
            Subject::Request(request) => ((shared.labels.method)(request).as_deref().map(method_label), None),
            Subject::Timer(FIRST_UPGRADE_TIMER | REPEATED_UPGRADE_TIMER) => {
                (Some("the upgrade timer".into()), None)
            }
            Subject::Timer(id) => (Some(format!("timer {id}")), Some(id)),
            Subject::Other => (None, None),
        };
        let is_profiled = inspector.diagnostics.admit(inspector.plugin, *phase, *position);
        let trace = Self {
            inspector: inspector.clone(),
            memory,
            budget,
            label: label.unwrap_or_else(|| phase.name().to_owned()),
            timer,
            tables: BTreeMap::new(),
            sampler: is_profiled.then(|| Sampler::new(memory.is_some())),
            trap_stack: Vec::new(),
        };
        store.data_mut().trace = Some(Box::new(trace));
        if is_profiled {
            // A deadline that has always passed makes the engine call back at each check, which costs no fuel.
            store.epoch_deadline_callback(on_check);
            store.set_epoch_deadline(0);
        }
    }

    /// Records the end of a call that did not hit a host fault. `error` is that of a trap.
    pub(crate) fn end(store: &mut Store<HostState>, used: u64, error: Option<&Error>) {
        let Some(mut trace) = store.data_mut().trace.take() else { return };
        let backtrace = error.and_then(|error| error.downcast_ref::<WasmBacktrace>());
        let stack = |trace: &Self, line| match backtrace {
            Some(backtrace) => trace
                .interpreted_frames(&store.as_context(), line)
                .unwrap_or_else(|| trace.inspector.compiled_frames(backtrace.frames())),
            None => Vec::new(),
        };
        trace.trap_stack = stack(&trace, Line::Current);
        if let Some(sampler) = trace.sampler.take() {
            trace.add_to_profile(store.data(), sampler.finish(used, stack(&trace, Line::First)));
        }
        store.data_mut().trace = Some(trace);
    }

    #[allow(unsafe_code)]
    fn interpreted_frames(&self, store: &StoreContext<'_, HostState>, line: Line) -> Option<Vec<Frame>> {
        // SAFETY: A trace stays in the store in which its memory was found. A host fault ends a call at once, without
        // another callback, and without `end`.
        let memory = unsafe { self.memory?.memory(store) };
        Some(self.inspector.interpreted_frames(memory, line))
    }

    fn add_to_profile(&self, state: &HostState, samples: Vec<(Vec<Frame>, u64)>) {
        let Inspector { diagnostics, plugin, .. } = &*self.inspector;
        let (root, mut profiles) = (Frame::named(self.label.as_str()), diagnostics.profiles());
        let profile = profiles.entry(*plugin).or_insert_with(|| Profile::new(*plugin));
        profile.groups.insert(state.owner().name.base());
        *profile.calls.entry(self.label.clone()).or_default() += 1;
        for (mut stack, fuel) in samples.into_iter().filter(|(_, fuel)| *fuel > 0) {
            // Otherwise, each depth of a recursion would be a stack of its own.
            stack.dedup();
            stack.push(root.clone());
            stack.reverse();
            *profile.stacks.entry(stack).or_default() += fuel;
        }
        for (table, operations) in &self.tables {
            profile.tables.entry(table.clone()).or_default().add(operations);
        }
    }

    /// Appends the call's stack, method and table operations to the message, as indented lines.
    pub(crate) fn explain(&self, trap: &mut Trap) {
        let mut lines = stack::lines(&self.trap_stack);
        lines.push(format!("in {}", self.label));
        lines.extend((!self.inspector.has_names()).then(|| NO_NAMES.to_owned()));
        let mut tables = Vec::from_iter(&self.tables);
        tables.sort_by_key(|(_, operations)| Reverse(operations.host_fuel()));
        let tables = tables.iter().take(TABLES_MAX);
        lines.extend(tables.map(|(table, operations)| format!("table {table}: {operations}")));
        trap.message.extend(lines.iter().flat_map(|line| ["\n    ", line]));
    }

    fn table(&mut self, key: &[u8]) -> &mut TableUse {
        let table = (self.inspector.diagnostics.0.labels.table)(key);
        self.tables.entry(table.unwrap_or_else(|| RAW_KEYS.to_owned())).or_default()
    }

    pub(crate) fn record_read(&mut self, key: &[u8], value: &[u8]) {
        let table = self.table(key);
        table.reads += 1;
        table.bytes_read += (key.len() + value.len()) as u64;
        let Labels { method, scheduled_request, .. } = self.inspector.diagnostics.0.labels;
        if let Some(method) = self.timer.and_then(|timer| method(scheduled_request(timer, key, value)?)) {
            (self.label, self.timer) = (method_label(&method), None);
        }
    }

    pub(crate) fn record_scan(&mut self, start: &[u8], pairs: &[(Bytes, Bytes)]) {
        // A scan can start before its table.
        self.table(pairs.first().map_or(start, |(key, _)| key)).scans += 1;
        for (key, value) in pairs {
            let table = self.table(key);
            table.pairs += 1;
            table.bytes_read += (key.len() + value.len()) as u64;
        }
    }

    pub(crate) fn record_write(&mut self, key: &[u8], value_bytes: usize) {
        let table = self.table(key);
        table.writes += 1;
        table.bytes_written += (key.len() + value_bytes) as u64;
    }
}

fn method_label(method: &str) -> String {
    format!("method {method}")
}

/// Runs at every function entry and loop header of a profiled call, in place of the watchdog.
fn on_check(mut store: StoreContextMut<'_, HostState>) -> Result<UpdateDeadline> {
    let remaining = store.get_fuel()?;
    let Some(CallTrace { sampler: Some(sampler), budget, .. }) = store.data_mut().trace.as_deref_mut() else {
        return Ok(UpdateDeadline::Interrupt);
    };
    if let Some(need) = sampler.observe(budget.saturating_sub(remaining)) {
        let stack = current_stack(&store.as_context(), need);
        if let Some(CallTrace { sampler: Some(sampler), .. }) = store.data_mut().trace.as_deref_mut() {
            sampler.supply(need, stack);
        }
    }
    Ok(UpdateDeadline::Continue(0))
}

fn current_stack(store: &StoreContext<'_, HostState>, need: Need) -> Vec<Frame> {
    let Some(trace) = &store.data().trace else { return Vec::new() };
    trace.interpreted_frames(store, Line::First).unwrap_or_else(|| {
        let backtrace = WasmBacktrace::capture(store);
        trace.inspector.compiled_frames(match backtrace.frames() {
            // A function that is just being entered has not used the fuel.
            [entered, callers @ ..] if need == Need::Sample && entered.func_offset() == Some(0) => callers,
            frames => frames,
        })
    })
}
