//! Defines the WASI resource types. The host stores no state for a resource other than its numeric
//! representation.

use crate::{fuel, state::HostState};
use wasmtime::{
    Result, StoreContextMut,
    component::{LinkerInstance, Resource, ResourceType},
};

/// Standard input, which is empty.
pub(super) struct InputStream;
/// Standard output or standard error, distinguished by the resource's representation.
pub(super) struct OutputStream;
/// A `wasi:io/poll` pollable, which is always ready.
pub(super) struct Pollable;
/// The `wasi:io/error` resource. Never created, because no stream fails.
pub(super) struct StreamFailure;
/// A file or directory descriptor. Never created.
pub(super) struct Descriptor;
/// A directory listing. Never created.
struct DirectoryEntryStream;
/// An input terminal. Never created.
pub(super) struct TerminalInput;
/// An output terminal. Never created.
pub(super) struct TerminalOutput;

impl OutputStream {
    pub(super) const STDOUT: u32 = 1;
    pub(super) const STDERR: u32 = 2;
}

/// The resource types that each interface defines or uses.
const RESOURCES_BY_INTERFACE: &[(&str, &[&str])] = &[
    ("wasi:cli/stderr", &["output-stream"]),
    ("wasi:cli/stdin", &["input-stream"]),
    ("wasi:cli/stdout", &["output-stream"]),
    ("wasi:cli/terminal-input", &["terminal-input"]),
    ("wasi:cli/terminal-output", &["terminal-output"]),
    ("wasi:cli/terminal-stderr", &["terminal-output"]),
    ("wasi:cli/terminal-stdin", &["terminal-input"]),
    ("wasi:cli/terminal-stdout", &["terminal-output"]),
    ("wasi:clocks/monotonic-clock", &["pollable"]),
    ("wasi:filesystem/preopens", &["descriptor"]),
    (
        "wasi:filesystem/types",
        &["descriptor", "directory-entry-stream", "error", "input-stream", "output-stream"],
    ),
    ("wasi:io/error", &["error"]),
    ("wasi:io/poll", &["pollable"]),
    ("wasi:io/streams", &["error", "input-stream", "output-stream", "pollable"]),
    ("wasi:sockets/ip-name-lookup", &["pollable"]),
    ("wasi:sockets/network", &["error"]),
    ("wasi:sockets/tcp", &["input-stream", "output-stream", "pollable"]),
    ("wasi:sockets/udp", &["pollable"]),
];

/// Registers the resource types of an interface with the linker.
pub(super) fn add_to_linker(interface: &str, instance: &mut LinkerInstance<'_, HostState>) -> Result<()> {
    let names = RESOURCES_BY_INTERFACE
        .iter()
        .find(|(known, _)| *known == interface)
        .map_or(&[][..], |(_, names)| names);
    for name in names {
        let resource = match *name {
            "descriptor" => ResourceType::host::<Descriptor>(),
            "directory-entry-stream" => ResourceType::host::<DirectoryEntryStream>(),
            "error" => ResourceType::host::<StreamFailure>(),
            "input-stream" => ResourceType::host::<InputStream>(),
            "output-stream" => ResourceType::host::<OutputStream>(),
            "terminal-input" => ResourceType::host::<TerminalInput>(),
            "terminal-output" => ResourceType::host::<TerminalOutput>(),
            _ => ResourceType::host::<Pollable>(),
        };
        instance.resource(name, resource, |mut context, _| {
            context.data_mut().has_changed_handles = true;
            Ok(())
        })?;
    }
    Ok(())
}

/// Implements a host function that returns a new resource. Every handle must be created here, so that an
/// instance that has received one is not reset and reused.
pub(super) fn new_handle<T: 'static>(
    mut context: StoreContextMut<'_, HostState>,
    rep: u32,
) -> Result<(Resource<T>,)> {
    context.data_mut().has_changed_handles = true;
    fuel::charge(context, fuel::CALL)?;
    Ok((Resource::new_own(rep),))
}
