//! Implements `quorate:machine/range`: the current routing key, key positions and the bounds of the group's
//! range.

use super::length;
use crate::{
    check::RANGE,
    fuel,
    state::{HostState, Phase},
};
use quorate_types::{Bounds, Partitioning};
use wasmtime::{
    Result, StoreContextMut,
    component::{Linker, WasmList},
};

const HASH_BLOCK_BYTES: u64 = 64;

type Context<'a> = StoreContextMut<'a, HostState>;
type StartAndEnd = (Vec<u8>, Option<Vec<u8>>);

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    let mut instance = linker.instance(&RANGE.full_name())?;
    instance.func_wrap("key", |context, (): ()| key(context))?;
    instance.func_wrap("position", |context, (key,): (WasmList<u8>,)| position(context, &key))?;
    instance.func_wrap("bounds", |context, (): ()| bounds(context))
}

fn key(mut context: Context<'_>) -> Result<(Option<Vec<u8>>,)> {
    let key = context.data().routing_key.as_deref().map(<[u8]>::to_vec);
    fuel::charge(&mut context, fuel::CALL + fuel::bytes(key.as_ref().map_or(0, Vec::len)))?;
    Ok((key,))
}

fn position(mut context: Context<'_>, key: &WasmList<u8>) -> Result<(Vec<u8>,)> {
    require_range(&mut context, "range.position")?;
    let partitioning = context.data().range.as_ref().map_or_default(|range| range.partitioning);
    let blocks = match partitioning {
        Partitioning::Ordered => 0,
        Partitioning::Hashed => length(key.len()) / HASH_BLOCK_BYTES + 1,
    };
    fuel::charge(&mut context, fuel::CALL + 2 * fuel::bytes(key.len()) + blocks * fuel::HASH_BLOCK)?;
    Ok((partitioning.position(key.as_le_slice(&context)).into(),))
}

fn bounds(mut context: Context<'_>) -> Result<(StartAndEnd,)> {
    require_range(&mut context, "range.bounds")?;
    let Bounds { start, end } = context.data().range.as_ref().map_or_default(|range| range.bounds.clone());
    let bytes = start.len() + end.as_deref().map_or(0, <[u8]>::len);
    fuel::charge(&mut context, fuel::CALL + fuel::bytes(bytes))?;
    Ok(((start.into(), end.map(Vec::from)),))
}

/// Traps unless the range is known. An instance learns its range after it has started, so an earlier answer
/// would be wrong, and the plugin might cache it.
fn require_range(context: &mut Context<'_>, function: &str) -> Result<()> {
    match context.data().phase {
        Phase::Start | Phase::StateVersion => {
            Err(context.data_mut().not_allowed(function, "where the range is not known"))
        }
        _ => Ok(()),
    }
}
