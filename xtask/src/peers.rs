//! `cargo xtask bench peers`, `bench messages`, `bench users` and `profile`: builds and runs the harness in
//! `benchmarks/peers`.

use crate::{
    cargo::{self, print_progress},
    go, languages, paths,
    profile::Profile,
    release, setup,
    workspaces::{PEERS, cargo_for},
};
use anyhow::{Context, Result};
use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The environment variable that selects an existing `quorate` binary instead of building one.
const BINARY_VARIABLE: &str = "QUORATE_BINARY";

/// Builds the harness, and runs its subcommand `command` with `arguments`. See its `--help`.
pub(crate) fn run(profile: Profile, command: &str, arguments: &[String]) -> Result<()> {
    cargo::run(&mut cargo_for(PEERS, "build", &["--locked", "--release", "--example", "peers"])?)?;
    let mut peers = Command::new(paths::peers()?);
    peers.arg(command).args(arguments);
    if arguments.iter().any(|argument| ["-h", "--help"].contains(&argument.as_str())) {
        return cargo::run(&mut peers);
    }
    setup::ensure_dependencies()?;
    setup::install_language_dependencies(&languages::names());
    let cache = paths::cache()?.join("peers");
    // Avoid the system's temporary directory, which may be a tmpfs, where syncs cost nothing.
    let data = cache.join("data");
    fs::create_dir_all(&data).with_context(|| format!("cannot create {}", data.display()))?;
    let quorate = quorate_binary(profile)?;
    cargo::run(
        peers
            .env(BINARY_VARIABLE, quorate)
            .env("QUORATE_PEERS", &cache)
            .env("TMPDIR", &data)
            .env("PATH", path_with(&go::bin_directory()?)?),
    )
}

/// Returns the binary to measure, which it builds unless `QUORATE_BINARY` is set.
fn quorate_binary(profile: Profile) -> Result<PathBuf> {
    if let Some(binary) = env::var_os(BINARY_VARIABLE) {
        print_progress(&format!("measuring {}, set by {BINARY_VARIABLE}", binary.display()));
        return Ok(binary.into());
    }
    if profile == Profile::Optimized {
        cargo::run(&mut profile.build()?)?;
        return profile.binary("quorate");
    }
    release::run()?;
    Ok(paths::release()?.join("quorate"))
}

/// Returns `PATH` with `directory` appended.
fn path_with(directory: &Path) -> Result<OsString> {
    let path = env::var_os("PATH").unwrap_or_default();
    env::join_paths(env::split_paths(&path).chain([directory.to_owned()]))
        .context("cannot add a directory that contains a colon to PATH")
}
