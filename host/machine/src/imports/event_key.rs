//! Implements `quorate:machine/event-key`, which sets the routing key of emitted events.

use super::{copy_to_arena, length};
use crate::{
    check::EVENT_KEY,
    fuel,
    state::{HostState, Phase},
};
use quorate_types::ROUTING_KEY_BYTES_MAX;
use wasmtime::{
    Result, StoreContextMut,
    component::{Linker, WasmList},
};

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    linker
        .instance(&EVENT_KEY.full_name())?
        .func_wrap("set", |context, (key,): (WasmList<u8>,)| set(context, &key))
}

fn set(mut context: StoreContextMut<'_, HostState>, key: &WasmList<u8>) -> Result<()> {
    if !matches!(context.data().phase, Phase::Apply | Phase::Answer) {
        return Err(context.data_mut().not_allowed("event-key.set", "only in apply"));
    }
    fuel::charge(&mut context, fuel::CALL + fuel::bytes(key.len()))?;
    context.data_mut().check_size("a routing key", length(key.len()), length(ROUTING_KEY_BYTES_MAX), None)?;
    context.data_mut().event_key = Some(copy_to_arena(&context, key));
    Ok(())
}
