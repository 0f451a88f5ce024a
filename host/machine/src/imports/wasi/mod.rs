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

use crate::state::HostState;
use wasmtime::{
    Result,
    component::{Component, Linker, LinkerInstance},
};

type LinkFn = fn(&mut LinkerInstance<'_, HostState>) -> Result<()>;

/// The supported interfaces, by unversioned name, each with the function that links it.
const INTERFACES: &[(&str, LinkFn)] = &[
    ("wasi:cli/environment", cli::environment),
    ("wasi:cli/exit", cli::exit),
    ("wasi:cli/stderr", cli::stderr),
    ("wasi:cli/stdin", cli::stdin),
    ("wasi:cli/stdout", cli::stdout),
    ("wasi:cli/terminal-input", no_functions),
    ("wasi:cli/terminal-output", no_functions),
    ("wasi:cli/terminal-stderr", cli::terminal_stderr),
    ("wasi:cli/terminal-stdin", cli::terminal_stdin),
    ("wasi:cli/terminal-stdout", cli::terminal_stdout),
    ("wasi:clocks/monotonic-clock", clocks::monotonic),
    ("wasi:clocks/wall-clock", clocks::wall),
    // There are no preopened directories, so a plugin can never obtain a file descriptor to use.
    ("wasi:filesystem/preopens", cli::preopens),
    ("wasi:filesystem/types", no_functions),
    ("wasi:io/error", no_functions),
    ("wasi:io/poll", io::poll),
    ("wasi:io/streams", io::streams),
    ("wasi:random/insecure", random::insecure),
    ("wasi:random/insecure-seed", random::insecure_seed),
    ("wasi:random/random", random::random),
    // Python's runtime always imports these. All of their functions trap.
    ("wasi:sockets/instance-network", no_functions),
    ("wasi:sockets/ip-name-lookup", no_functions),
    ("wasi:sockets/network", no_functions),
    ("wasi:sockets/tcp", no_functions),
    ("wasi:sockets/tcp-create-socket", no_functions),
    ("wasi:sockets/udp", no_functions),
    ("wasi:sockets/udp-create-socket", no_functions),
];

/// Strips the version from an interface name.
fn strip_version(name: &str) -> &str {
    name.split_once('@').map_or(name, |(interface, _)| interface)
}

fn find(name: &str) -> Option<LinkFn> {
    let (interface, version) = name.split_once('@')?;
    // All 0.2.x releases are backward compatible. Version 0.3 is asynchronous.
    if !version.starts_with("0.2.") {
        return None;
    }
    INTERFACES.iter().find(|(known, _)| *known == interface).map(|(_, link)| *link)
}

/// Whether the import `name` is a supported WASI interface.
pub(crate) fn is_supported(name: &str) -> bool {
    find(name).is_some()
}

/// Links the WASI interfaces that a component imports, under the versions that it requests.
pub(crate) fn add_to_linker<'a>(
    linker: &mut Linker<HostState>,
    component: &Component,
    imports: impl Iterator<Item = &'a String>,
) -> Result<()> {
    let mut imports_wasi = false;
    for name in imports {
        if let Some(link) = find(name) {
            let mut instance = linker.instance(name)?;
            resources::add_to_linker(strip_version(name), &mut instance)?;
            link(&mut instance)?;
            imports_wasi = true;
        }
    }
    // Any import that is still undefined belongs to these interfaces, because validation refused all others.
    if imports_wasi { linker.define_unknown_imports_as_traps(component) } else { Ok(()) }
}

// The signature must match `LinkFn`.
#[allow(clippy::unnecessary_wraps)]
fn no_functions(_: &mut LinkerInstance<'_, HostState>) -> Result<()> {
    Ok(())
}
