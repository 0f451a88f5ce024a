//! Implements `wasi:random` with the stream of `host.random`, which is deterministic and not secret.

use crate::{fuel, state::HostState};
use quorate_replica::ports::TrapKind;
use wasmtime::{Result, StoreContextMut, component::LinkerInstance};

/// The maximum number of bytes that one call returns.
const BYTES_MAX: u64 = 1 << 20;

type Instance<'a> = LinkerInstance<'a, HostState>;
type Context<'a> = StoreContextMut<'a, HostState>;

pub(super) fn random(instance: &mut Instance<'_>) -> Result<()> {
    define_bytes(instance, "get-random-bytes")?;
    define_u64(instance, "get-random-u64")
}

pub(super) fn insecure(instance: &mut Instance<'_>) -> Result<()> {
    define_bytes(instance, "get-insecure-random-bytes")?;
    define_u64(instance, "get-insecure-random-u64")
}

pub(super) fn insecure_seed(instance: &mut Instance<'_>) -> Result<()> {
    instance.func_wrap("insecure-seed", |mut context: Context<'_>, (): ()| {
        fuel::charge(&mut context, fuel::CALL)?;
        let state = context.data_mut();
        Ok(((state.next_random(), state.next_random()),))
    })
}

fn define_u64(instance: &mut Instance<'_>, name: &str) -> Result<()> {
    instance.func_wrap(name, |mut context: Context<'_>, (): ()| {
        fuel::charge(&mut context, fuel::CALL)?;
        Ok((context.data_mut().next_random(),))
    })
}

fn define_bytes(instance: &mut Instance<'_>, name: &str) -> Result<()> {
    instance.func_wrap(name, |mut context: Context<'_>, (length,): (u64,)| {
        fuel::charge(&mut context, fuel::CALL)?;
        let allowed_count = usize::try_from(length).ok().filter(|_| length <= BYTES_MAX);
        let Some(count) = allowed_count else {
            let message =
                format!("{length} random bytes were requested, but the limit per call is {BYTES_MAX}");
            return Err(context.data_mut().trap(TrapKind::LimitExceeded, message));
        };
        fuel::charge(&mut context, fuel::bytes(count))?;
        let mut bytes = Vec::with_capacity(count + 8);
        while bytes.len() < count {
            bytes.extend(context.data_mut().next_random().to_le_bytes());
        }
        bytes.truncate(count);
        Ok((bytes,))
    })
}
