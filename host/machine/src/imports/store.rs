//! Implements `quorate:machine/store`, the ordered key-value store of a store machine.

use super::{copy_bytes, copy_to_arena};
use crate::{
    check::STORE,
    fuel,
    state::{HostState, MigrationSource, Phase},
};
use bytes::Bytes;
use quorate_replica::{
    Overlay, StoreError,
    ports::{KeyRange, SCAN_BYTES_MAX, ScanRange, TrapKind},
};
use wasmtime::{
    Result, StoreContextMut,
    component::{ComponentType, Linker, Lower, WasmList},
};

#[derive(Clone, ComponentType, Lower)]
#[component(record)]
struct Pair {
    key: Vec<u8>,
    value: Vec<u8>,
}

pub(super) type Context<'a> = StoreContextMut<'a, HostState>;
pub(super) type GuestBytes = WasmList<u8>;

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    let mut instance = linker.instance(&STORE.full_name())?;
    instance.func_wrap("get", |mut context, (key,): (GuestBytes,)| {
        Ok((read(&mut context, "store.get", &key)?.map(Vec::from),))
    })?;
    instance
        .func_wrap("put", |context, (key, value): (GuestBytes, GuestBytes)| put(context, &key, &value))?;
    instance.func_wrap("delete", |context, (key,): (GuestBytes,)| delete(context, &key))?;
    instance.func_wrap("delete-range", |context, (start, end): (GuestBytes, Option<GuestBytes>)| {
        delete_range(context, &start, end.as_ref())
    })?;
    instance.func_wrap(
        "scan",
        |context, (start, end, limit, reverse): (GuestBytes, Option<GuestBytes>, u32, bool)| {
            scan(context, &start, end.as_ref(), limit, reverse)
        },
    )
}

/// Returns the value of a key, and charges for it.
pub(super) fn read(context: &mut Context<'_>, function: &str, key: &GuestBytes) -> Result<Option<Bytes>> {
    fuel::charge(&mut *context, fuel::CALL + fuel::STORE_READ + fuel::bytes(key.len()))?;
    // Read the key directly from the plugin's memory. The store is moved out of the state meanwhile, because
    // the memory borrows the context.
    let Some(store) = context.data_mut().store.take() else {
        return Err(store_unavailable(context, function));
    };
    let value = store.get(key.as_le_slice(&*context));
    context.data_mut().store = Some(store);
    let value = value.map_err(|error| abort_call(context, error))?;
    if let Some(mut trace) = context.data_mut().trace.take() {
        trace.record_read(key.as_le_slice(&*context), value.as_deref().unwrap_or_default());
        context.data_mut().trace = Some(trace);
    }
    if let Some(value) = &value {
        if let Some(mut scheduled) = context.data_mut().scheduled.take() {
            scheduled.record_read(key.as_le_slice(&*context), value);
            context.data_mut().scheduled = Some(scheduled);
        }
        fuel::charge(context, fuel::bytes(value.len()))?;
    }
    Ok(value)
}

pub(super) fn charge_write(context: &mut Context<'_>, bytes: usize) -> Result<()> {
    fuel::charge(context, fuel::CALL + fuel::STORE_WRITE + fuel::bytes(bytes))
}

pub(super) fn trace_write(context: &mut Context<'_>, key: &[u8], value_bytes: usize) {
    if let Some(trace) = &mut context.data_mut().trace {
        trace.record_write(key, value_bytes);
    }
}

fn put(mut context: Context<'_>, key: &GuestBytes, value: &GuestBytes) -> Result<()> {
    charge_write(&mut context, key.len().saturating_add(value.len()))?;
    let (key, value) = (copy_to_arena(&context, key), copy_to_arena(&context, value));
    trace_write(&mut context, &key, value.len());
    write(context, "store.put", |store| store.put(key, value))
}

fn delete(mut context: Context<'_>, key: &GuestBytes) -> Result<()> {
    charge_write(&mut context, key.len())?;
    let key = copy_to_arena(&context, key);
    trace_write(&mut context, &key, 0);
    write(context, "store.delete", |store| store.delete(key))
}

fn delete_range(mut context: Context<'_>, start: &GuestBytes, end: Option<&GuestBytes>) -> Result<()> {
    let range = read_range(&mut context, fuel::STORE_WRITE, start, end)?;
    trace_write(&mut context, &range.start, 0);
    write(context, "store.delete-range", |store| store.delete_range(range))
}

fn scan(
    mut context: Context<'_>,
    start: &GuestBytes,
    end: Option<&GuestBytes>,
    limit: u32,
    reverse: bool,
) -> Result<(Vec<Pair>,)> {
    let keys = read_range(&mut context, fuel::STORE_READ, start, end)?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let range = ScanRange { keys, limit, bytes_max: SCAN_BYTES_MAX, reverse };
    let pairs = read_pairs(&mut context, "store.scan", &range, Overlay::scan)?;
    let pairs = pairs.into_iter().map(|(key, value)| Pair { key: key.into(), value: value.into() });
    Ok((pairs.collect(),))
}

/// Runs a scan, and charges for each pair.
pub(super) fn read_pairs(
    context: &mut Context<'_>,
    function: &str,
    range: &ScanRange,
    scan: impl FnOnce(&Overlay, &ScanRange) -> Result<Vec<(Bytes, Bytes)>, StoreError>,
) -> Result<Vec<(Bytes, Bytes)>> {
    let Some(store) = context.data().store.as_ref() else { return Err(store_unavailable(context, function)) };
    let pairs = scan(store, range).map_err(|error| abort_call(context, error))?;
    if let Some(trace) = &mut context.data_mut().trace {
        trace.record_scan(&range.keys.start, &pairs);
    }
    let cost = pairs.iter().map(|(key, value)| fuel::STORE_PAIR + fuel::bytes(key.len() + value.len())).sum();
    fuel::charge(context, cost)?;
    Ok(pairs)
}

/// Charges fuel for a range operation, and copies the bounds out of the plugin's memory.
pub(super) fn read_range(
    context: &mut Context<'_>,
    cost: u64,
    start: &GuestBytes,
    end: Option<&GuestBytes>,
) -> Result<KeyRange> {
    let bytes = start.len().saturating_add(end.map_or(0, WasmList::len));
    fuel::charge(&mut *context, fuel::CALL + cost + fuel::bytes(bytes))?;
    Ok(KeyRange { start: copy_bytes(context, start), end: end.map(|end| copy_bytes(context, end)) })
}

pub(super) fn write(
    mut context: Context<'_>,
    function: &str,
    change: impl FnOnce(&mut Overlay) -> Result<(), StoreError>,
) -> Result<()> {
    let state = context.data_mut();
    if !matches!(
        state.phase,
        Phase::Apply | Phase::Answer | Phase::Release | Phase::Adopt | Phase::Migrate(MigrationSource::Store)
    ) {
        return Err(state.not_allowed(function, "which cannot modify the store"));
    }
    let Some(store) = state.store.as_mut() else { return Err(store_unavailable(&mut context, function)) };
    change(store).map_err(|error| abort_call(&mut context, error))
}

fn store_unavailable(context: &mut Context<'_>, function: &str) -> wasmtime::Error {
    context.data_mut().not_allowed(function, "where the store is not available")
}

// Aborts the call: an exceeded limit becomes a trap, and a storage failure a host fault.
fn abort_call(context: &mut Context<'_>, error: StoreError) -> wasmtime::Error {
    match error {
        StoreError::Host(fault) => context.data_mut().fault(fault),
        StoreError::Limit { limit, .. } => context.data_mut().exceed(limit, error.to_string()),
        StoreError::ReservedKey => context.data_mut().trap(TrapKind::LimitExceeded, error.to_string()),
    }
}
