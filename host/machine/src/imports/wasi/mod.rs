//! Implements a deterministic subset of WASI 0.2, so that the output of standard JavaScript, Python and Go
//! toolchains runs unchanged.
//!
//! Clocks return the log time, random numbers derive from the group and the log position, and standard output
//! and standard error go to the log. Standard input is empty, and there are no files, arguments, environment
//! variables or network. All other functions of the supported interfaces trap when called. A plugin that
//! imports any other interface is refused at upload.

mod cli;
mod clocks;
mod io;
mod random;
mod resources;

use crate::state::State;
use wasmtime::{
    Result,
    component::{Component, Linker, LinkerInstance},
};

type Add = fn(&mut LinkerInstance<'_, State>) -> Result<()>;

/// The supported interfaces, by unversioned name, each with the function that links it.
const INTERFACES: &[(&str, Add)] = &[
    ("wasi:cli/environment", cli::environment),
    ("wasi:cli/exit", cli::exit),
    ("wasi:cli/stderr", cli::stderr),
    ("wasi:cli/stdin", cli::stdin),
    ("wasi:cli/stdout", cli::stdout),
    ("wasi:cli/terminal-input", nothing),
    ("wasi:cli/terminal-output", nothing),
    ("wasi:cli/terminal-stderr", cli::terminal_stderr),
    ("wasi:cli/terminal-stdin", cli::terminal_stdin),
    ("wasi:cli/terminal-stdout", cli::terminal_stdout),
    ("wasi:clocks/monotonic-clock", clocks::monotonic),
    ("wasi:clocks/wall-clock", clocks::wall),
    // There are no preopened directories, so a plugin can never obtain a file descriptor to use.
    ("wasi:filesystem/preopens", cli::preopens),
    ("wasi:filesystem/types", nothing),
    ("wasi:io/error", nothing),
    ("wasi:io/poll", io::poll),
    ("wasi:io/streams", io::streams),
    ("wasi:random/insecure", random::insecure),
    ("wasi:random/insecure-seed", random::insecure_seed),
    ("wasi:random/random", random::random),
    // Python's runtime always imports these. All of their functions trap.
    ("wasi:sockets/instance-network", nothing),
    ("wasi:sockets/ip-name-lookup", nothing),
    ("wasi:sockets/network", nothing),
    ("wasi:sockets/tcp", nothing),
    ("wasi:sockets/tcp-create-socket", nothing),
    ("wasi:sockets/udp", nothing),
    ("wasi:sockets/udp-create-socket", nothing),
];

/// Strips the version from an interface name.
fn interface(name: &str) -> &str {
    name.split_once('@').map_or(name, |(interface, _)| interface)
}

fn find(name: &str) -> Option<Add> {
    let (interface, version) = name.split_once('@')?;
    // All 0.2.x releases are backward compatible. Version 0.3 is asynchronous.
    if !version.starts_with("0.2.") {
        return None;
    }
    INTERFACES.iter().find(|(known, _)| *known == interface).map(|(_, add)| *add)
}

/// Whether the import `name` is a supported WASI interface.
pub(crate) fn offers(name: &str) -> bool {
    find(name).is_some()
}

/// Links the WASI interfaces that a component imports, under the versions that it requests.
pub(crate) fn add<'a>(
    linker: &mut Linker<State>,
    component: &Component,
    imports: impl Iterator<Item = &'a String>,
) -> Result<()> {
    let mut any = false;
    for name in imports {
        if let Some(add) = find(name) {
            let mut instance = linker.instance(name)?;
            resources::add(interface(name), &mut instance)?;
            add(&mut instance)?;
            any = true;
        }
    }
    // Any import that is still undefined belongs to these interfaces, because validation refused all others.
    if any { linker.define_unknown_imports_as_traps(component) } else { Ok(()) }
}

// The signature must match `LinkFn`.
#[allow(clippy::unnecessary_wraps)]
fn nothing(_: &mut LinkerInstance<'_, State>) -> Result<()> {
    Ok(())
}
