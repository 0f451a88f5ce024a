//! Implements `wasi:io`. Input streams are always at end of file, output streams write log lines, and
//! pollables are always ready.

use super::resources::{InputStream, OutputStream, Pollable, StreamFailure, new_handle};
use crate::{fuel, imports::copy_bytes, state::HostState};
use quorate_replica::ports::LogLevel;
use wasmtime::{
    Result, StoreContextMut,
    component::{ComponentType, LinkerInstance, Lower, Resource, WasmList},
};

/// The write size that `check-write` permits.
const WRITE_BYTES_MAX: u64 = 64 << 10;

type Instance<'a> = LinkerInstance<'a, HostState>;
type Context<'a> = StoreContextMut<'a, HostState>;
type StreamResult<T> = std::result::Result<T, StreamError>;

#[derive(ComponentType, Lower)]
#[component(variant)]
enum StreamError {
    // Required by the WIT type, but never constructed: these streams cannot fail.
    #[allow(dead_code)]
    #[component(name = "last-operation-failed")]
    LastOperationFailed(Resource<StreamFailure>),
    #[component(name = "closed")]
    Closed,
}

pub(super) fn poll(instance: &mut Instance<'_>) -> Result<()> {
    instance.func_wrap(
        "[method]pollable.ready",
        |context: Context<'_>, (_resource,): (Resource<Pollable>,)| {
            fuel::charge(context, fuel::CALL)?;
            Ok((true,))
        },
    )?;
    instance.func_wrap(
        "[method]pollable.block",
        |context: Context<'_>, (_resource,): (Resource<Pollable>,)| fuel::charge(context, fuel::CALL),
    )?;
    instance.func_wrap("poll", |context: Context<'_>, (pollables,): (Vec<Resource<Pollable>>,)| {
        fuel::charge(context, fuel::CALL + fuel::bytes(pollables.len() * size_of::<u32>()))?;
        Ok(((0_u32..).take(pollables.len()).collect::<Vec<u32>>(),))
    })
}

pub(super) fn streams(instance: &mut Instance<'_>) -> Result<()> {
    input(instance)?;
    output(instance)
}

fn input(instance: &mut Instance<'_>) -> Result<()> {
    for name in ["read", "blocking-read"] {
        let name = format!("[method]input-stream.{name}");
        instance.func_wrap(
            &name,
            |context: Context<'_>, (_resource, _length): (Resource<InputStream>, u64)| {
                fuel::charge(context, fuel::CALL)?;
                Ok((StreamResult::<Vec<u8>>::Err(StreamError::Closed),))
            },
        )?;
    }
    for name in ["skip", "blocking-skip"] {
        let name = format!("[method]input-stream.{name}");
        instance.func_wrap(
            &name,
            |context: Context<'_>, (_resource, _length): (Resource<InputStream>, u64)| {
                fuel::charge(context, fuel::CALL)?;
                Ok((StreamResult::<u64>::Err(StreamError::Closed),))
            },
        )?;
    }
    instance.func_wrap(
        "[method]input-stream.subscribe",
        |context: Context<'_>, (_resource,): (Resource<InputStream>,)| new_handle::<Pollable>(context, 0),
    )
}

fn output(instance: &mut Instance<'_>) -> Result<()> {
    instance.func_wrap(
        "[method]output-stream.check-write",
        |context: Context<'_>, (_resource,): (Resource<OutputStream>,)| {
            fuel::charge(context, fuel::CALL)?;
            Ok((StreamResult::Ok(WRITE_BYTES_MAX),))
        },
    )?;
    for name in ["write", "blocking-write-and-flush"] {
        let name = format!("[method]output-stream.{name}");
        instance.func_wrap(
            &name,
            |mut context: Context<'_>, (stream, bytes): (Resource<OutputStream>, WasmList<u8>)| {
                fuel::charge(&mut context, fuel::CALL + fuel::EFFECT + fuel::bytes(bytes.len()))?;
                let bytes = copy_bytes(&context, &bytes);
                let is_error = stream.rep() == OutputStream::STDERR;
                let level = if is_error { LogLevel::Warn } else { LogLevel::Info };
                context.data_mut().print(level, &bytes);
                Ok((StreamResult::Ok(()),))
            },
        )?;
    }
    for name in ["flush", "blocking-flush"] {
        let name = format!("[method]output-stream.{name}");
        instance.func_wrap(&name, |context: Context<'_>, (_resource,): (Resource<OutputStream>,)| {
            fuel::charge(context, fuel::CALL)?;
            Ok((StreamResult::Ok(()),))
        })?;
    }
    instance.func_wrap(
        "[method]output-stream.subscribe",
        |context: Context<'_>, (_resource,): (Resource<OutputStream>,)| new_handle::<Pollable>(context, 0),
    )
}
