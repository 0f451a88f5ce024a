//! `cargo xtask bench peers` and `cargo xtask profile`: builds and runs the harness in `tests/peers`.

use crate::{
    cargo::{self, say},
    go, place, release, setup,
    workspaces::{PEERS, cargo_on},
};
use anyhow::{Context, Result};
use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Names another `quorate` than the one that would be built.
const BINARY: &str = "QUORATE_BINARY";

/// Passed on to a command of the program as they are; see its `--help`.
pub(crate) fn run(command: &str, arguments: &[String]) -> Result<()> {
    cargo::run(&mut cargo_on(PEERS, "build", &["--locked", "--release", "--example", "peers"])?)?;
    let mut peers = Command::new(place::peers()?);
    peers.arg(command).args(arguments);
    if arguments.iter().any(|argument| ["-h", "--help"].contains(&argument.as_str())) {
        return cargo::run(&mut peers);
    }
    setup::ready()?;
    setup::languages();
    let cache = place::cache()?.join("peers");
    // Not the system's folder for temporary files, which may be in memory: a sync would cost nothing there.
    let data = cache.join("data");
    fs::create_dir_all(&data).with_context(|| format!("cannot create {}", data.display()))?;
    let quorate = quorate()?;
    cargo::run(
        peers
            .env(BINARY, quorate)
            .env("QUORATE_PEERS", &cache)
            .env("TMPDIR", &data)
            .env("PATH", path_with(&go::programs()?)?),
    )
}

/// What users run: as fast as it gets.
fn quorate() -> Result<PathBuf> {
    if let Some(binary) = env::var_os(BINARY) {
        say(&format!("measuring {}, set by {BINARY}", binary.display()));
        return Ok(binary.into());
    }
    release::run()?;
    Ok(place::release()?.join("quorate"))
}

/// The folders where programs are, and this one behind them.
fn path_with(folder: &Path) -> Result<OsString> {
    let path = env::var_os("PATH").unwrap_or_default();
    env::join_paths(env::split_paths(&path).chain([folder.to_owned()]))
        .context("cannot add a directory that contains a colon to PATH")
}
