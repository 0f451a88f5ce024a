//! Implements the host functions that plugins import.

mod caller;
mod event_key;
mod host;
mod outbox;
mod range;
mod snapshot_stream;
mod store;
pub(crate) mod store_text;
pub(crate) mod wasi;

use crate::state::HostState;
use bytes::Bytes;
use wasmtime::{
    Engine, Result, StoreContextMut,
    component::{Linker, WasmList},
};

/// Creates a linker with every function of the contract. Each function checks at call time whether the plugin
/// may call it.
pub(crate) fn linker(engine: &Engine) -> Result<Linker<HostState>> {
    let mut linker = Linker::new(engine);
    host::add_to_linker(&mut linker)?;
    caller::add_to_linker(&mut linker)?;
    event_key::add_to_linker(&mut linker)?;
    outbox::add_to_linker(&mut linker)?;
    range::add_to_linker(&mut linker)?;
    store::add_to_linker(&mut linker)?;
    store_text::add_to_linker(&mut linker)?;
    snapshot_stream::add_to_linker(&mut linker)?;
    Ok(linker)
}

/// Copies a byte list out of the plugin's memory. The caller must check its length first.
fn copy_bytes(context: &StoreContextMut<'_, HostState>, list: &WasmList<u8>) -> Bytes {
    Bytes::copy_from_slice(list.as_le_slice(context))
}

/// Like `copy_bytes`, but uses the shared arena. Only for data that is dropped once its entry is applied.
fn copy_to_arena(context: &StoreContextMut<'_, HostState>, list: &WasmList<u8>) -> Bytes {
    context.data().arena.copy(list.as_le_slice(context))
}

/// Converts a length to `u64`, the type of the group's limits.
fn length(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}
