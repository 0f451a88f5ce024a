//! Development tools that are installed from crates.io on first use.

use crate::{cargo, place};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

/// Returns the program `name` from the `PATH` or the cache. If neither has it, installs the crate of that name in the
/// cache, passing `arguments` to `cargo install`.
pub(crate) fn find_or_install(name: &str, arguments: &[&str]) -> Result<PathBuf> {
    if cargo::succeeds(Command::new(name).arg("--version")) {
        return Ok(name.into());
    }
    let root = place::cache()?.join("tools");
    let binary = root.join("bin").join(name);
    if !cargo::succeeds(Command::new(&binary).arg("--version")) {
        cargo::run(
            cargo::plain_cargo("install", &[name, "--locked", "--root"])?
                .arg(&root)
                .args(arguments)
                .env("CARGO_TARGET_DIR", place::cache()?.join("tools-target"))
                // The tools run for seconds, and optimizing them would take minutes.
                .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
                .env("CARGO_PROFILE_RELEASE_LTO", "off"),
        )?;
    }
    Ok(binary)
}
