//! Finds or installs the Cargo tools that xtask runs.

use crate::{
    cargo::{self, plain_cargo, print_progress},
    conda, paths,
};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

/// Returns the tool on `PATH` or in the cache. If there is none, builds `version` from crates.io into the cache.
pub(crate) fn find_or_install(name: &str, version: &str) -> Result<PathBuf> {
    if cargo::succeeds(Command::new(name).arg("--version")) { Ok(name.into()) } else { build(name, version) }
}

/// Returns exactly this version of a tool: conda-forge's build if it can be installed, and otherwise one from source.
pub(crate) fn install_pinned(name: &str, version: &str) -> Result<PathBuf> {
    conda::install(name, version).map(|programs| programs.join(name)).or_else(|error| {
        print_progress(&format!(
            "using {name} from crates.io, because conda-forge's build is unavailable: {error:#}"
        ));
        build(name, version)
    })
}

fn build(name: &str, version: &str) -> Result<PathBuf> {
    let root = paths::cache()?.join("tools").join(format!("{name}-{version}"));
    let binary = root.join("bin").join(name);
    if !binary.exists() {
        cargo::run(
            plain_cargo("install", &[name, "--locked", "--version", version, "--root"])?
                .arg(&root)
                .env("CARGO_TARGET_DIR", paths::cache()?.join("tools-target"))
                // Optimizing the tool would take longer than it ever runs.
                .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
                .env("CARGO_PROFILE_RELEASE_LTO", "off"),
        )?;
    }
    Ok(binary)
}
