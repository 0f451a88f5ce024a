//! Cargo tools from crates.io.

use crate::{
    cargo::{self, plain_cargo},
    place,
};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

/// Returns the tool on `PATH` or in the cache. If there is none, installs `version` into the cache.
pub(crate) fn find_or_install(name: &str, version: &str) -> Result<PathBuf> {
    if cargo::succeeds(Command::new(name).arg("--version")) {
        return Ok(name.into());
    }
    let root = place::cache()?.join("tools");
    let binary = root.join("bin").join(name);
    if !cargo::succeeds(Command::new(&binary).arg("--version")) {
        cargo::run(
            plain_cargo("install", &[name, "--locked", "--version", version, "--root"])?
                .arg(&root)
                .env("CARGO_TARGET_DIR", place::cache()?.join("tools-target"))
                // It runs for seconds: optimising it would take minutes.
                .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
                .env("CARGO_PROFILE_RELEASE_LTO", "off"),
        )?;
    }
    Ok(binary)
}
