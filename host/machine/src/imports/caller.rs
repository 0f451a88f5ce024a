//! Implements `quorate:machine/caller` and `user`, which identify the sender of the current request.

use crate::{
    check::{CALLER, USER},
    fuel,
    state::HostState,
};
use quorate_types::Caller;
use wasmtime::{
    Result, StoreContextMut,
    component::{ComponentType, Linker, Lower},
};

#[derive(ComponentType, Lower)]
#[component(record)]
struct Identity {
    tenant: Option<String>,
    name: String,
    role: String,
}

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    linker.instance(&CALLER.full_name())?.func_wrap("get", |context, (): ()| get(context))?;
    linker.instance(&USER.full_name())?.func_wrap("claims", |context, (): ()| claims(context))
}

fn get(mut context: StoreContextMut<'_, HostState>) -> Result<(Option<Identity>,)> {
    let bytes = context
        .data()
        .caller
        .as_ref()
        .map_or(0, |caller| caller.size() - caller.claims().map_or(0, str::len));
    fuel::charge(&mut context, fuel::CALL + fuel::bytes(bytes))?;
    let identity = context.data().caller.as_ref().map(|caller| Identity {
        tenant: caller.tenant().map(Into::into),
        name: caller.name().into(),
        role: caller.role().into(),
    });
    Ok((identity,))
}

fn claims(mut context: StoreContextMut<'_, HostState>) -> Result<(Option<String>,)> {
    let claims = context.data().caller.as_ref().and_then(Caller::claims).map(str::to_owned);
    fuel::charge(&mut context, fuel::CALL + fuel::bytes(claims.as_ref().map_or(0, String::len)))?;
    Ok((claims,))
}
