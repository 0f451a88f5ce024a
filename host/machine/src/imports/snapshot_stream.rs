//! Implements `quorate:machine/snapshot-stream`, through which a plugin writes and reads its serialized
//! state.

use super::length;
use crate::{
    check::SNAPSHOT_STREAM,
    fuel,
    state::{HostState, MigrationSource, Phase},
};
use quorate_replica::ports::HostFault;
use std::io::Read;
use wasmtime::{
    Result, StoreContextMut,
    component::{Linker, WasmList},
};

/// The maximum number of bytes that one call writes or reads, as specified by the contract.
pub(crate) const CHUNK_BYTES_MAX: u32 = 1 << 20;

type Context<'a> = StoreContextMut<'a, HostState>;

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    let mut instance = linker.instance(&SNAPSHOT_STREAM.full_name())?;
    instance.func_wrap("write", |context, (chunk,): (WasmList<u8>,)| write(context, &chunk))?;
    instance.func_wrap("read", |context, (limit,): (u32,)| read(context, limit))
}

fn write(mut context: Context<'_>, chunk: &WasmList<u8>) -> Result<()> {
    let state = context.data_mut();
    if !matches!(state.phase, Phase::Save | Phase::Release) {
        return Err(state.not_allowed("snapshot-stream.write", "only in save"));
    }
    state.check_size("a snapshot chunk", length(chunk.len()), u64::from(CHUNK_BYTES_MAX), None)?;
    state.snapshot_bytes = state.snapshot_bytes.saturating_add(length(chunk.len()));
    // The snapshot size limit applies only to `save`. When `release` writes state that moves to another
    // range, the replica limits its size instead.
    if state.phase == Phase::Save {
        state.check_size(
            "a snapshot",
            state.snapshot_bytes,
            state.limits.snapshot_bytes_max,
            Some("snapshot_bytes_max"),
        )?;
    }
    fuel::charge(&mut context, fuel::CALL + fuel::bytes(chunk.len()))?;
    let Some(mut sink) = context.data_mut().sink.take() else {
        return Err(context.data_mut().fault(HostFault::from_message("no snapshot is open for writing")));
    };
    // Write directly from the plugin's memory. The sink is moved out of the state meanwhile, because the
    // memory borrows the context.
    let written = sink.write_all(chunk.as_le_slice(&context));
    context.data_mut().sink = Some(sink);
    written.map_err(|error| context.data_mut().fault(HostFault::new("writing a snapshot", error)))
}

fn read(mut context: Context<'_>, limit: u32) -> Result<(Vec<u8>,)> {
    if !matches!(context.data().phase, Phase::Load | Phase::Adopt | Phase::Migrate(MigrationSource::Memory)) {
        return Err(context.data_mut().not_allowed("snapshot-stream.read", "only in load and migrate"));
    }
    let limit = u64::from(limit.min(CHUNK_BYTES_MAX));
    fuel::charge(&mut context, fuel::CALL)?;
    let Some(source) = context.data_mut().source.as_mut() else {
        return Err(context.data_mut().fault(HostFault::from_message("no snapshot is open for reading")));
    };
    // Fill the chunk even if the source returns short reads. The chunk size determines what the plugin
    // allocates, so it must be the same on every replica.
    let mut chunk = Vec::with_capacity(usize::try_from(limit).unwrap_or_default());
    let read = match limit {
        // Forward an empty read: it signals to the source that the plugin has finished reading.
        0 => source.read(&mut []),
        _ => source.take(limit).read_to_end(&mut chunk),
    };
    read.map_err(|error| context.data_mut().fault(HostFault::new("reading a snapshot", error)))?;
    fuel::charge(&mut context, fuel::bytes(chunk.len()))?;
    Ok((chunk,))
}
