//! Implements `wasi:clocks`. The clocks return the call's log time (the timestamp from the Raft log), and
//! waits complete immediately.

use super::resources::{Pollable, new_handle};
use crate::{fuel, state::HostState};
use wasmtime::{
    Result, StoreContextMut,
    component::{ComponentType, LinkerInstance, Lower},
};

const NANOSECONDS_PER_MILLISECOND: u64 = 1_000_000;
const MILLISECONDS_PER_SECOND: u64 = 1_000;

type Instance<'a> = LinkerInstance<'a, HostState>;
type Context<'a> = StoreContextMut<'a, HostState>;

#[derive(Clone, ComponentType, Lower)]
#[component(record)]
struct Datetime {
    seconds: u64,
    nanoseconds: u32,
}

impl Datetime {
    fn from_millis(time_ms: u64) -> Self {
        let milliseconds = u32::try_from(time_ms % MILLISECONDS_PER_SECOND).unwrap_or_default();
        Self { seconds: time_ms / MILLISECONDS_PER_SECOND, nanoseconds: milliseconds * 1_000_000 }
    }
}

/// Returns the current call's log time (the timestamp from the Raft log), but at least 1. There is no log
/// time during instantiation, and some language runtimes treat a clock at zero as broken.
fn time_ms(context: &mut Context<'_>) -> u64 {
    context.data_mut().clock_reads += 1;
    context.data().position.time_ms.max(1)
}

pub(super) fn wall(instance: &mut Instance<'_>) -> Result<()> {
    instance.func_wrap("now", |mut context: Context<'_>, (): ()| {
        fuel::charge(&mut context, fuel::CALL)?;
        Ok((Datetime::from_millis(time_ms(&mut context)),))
    })?;
    instance.func_wrap("resolution", |context: Context<'_>, (): ()| {
        fuel::charge(context, fuel::CALL)?;
        Ok((Datetime::from_millis(1),))
    })
}

pub(super) fn monotonic(instance: &mut Instance<'_>) -> Result<()> {
    instance.func_wrap("now", |mut context: Context<'_>, (): ()| {
        fuel::charge(&mut context, fuel::CALL)?;
        Ok((time_ms(&mut context).saturating_mul(NANOSECONDS_PER_MILLISECOND),))
    })?;
    instance.func_wrap("resolution", |context: Context<'_>, (): ()| {
        fuel::charge(context, fuel::CALL)?;
        Ok((NANOSECONDS_PER_MILLISECOND,))
    })?;
    for name in ["subscribe-instant", "subscribe-duration"] {
        instance
            .func_wrap(name, |context: Context<'_>, (_when,): (u64,)| new_handle::<Pollable>(context, 0))?;
    }
    Ok(())
}
