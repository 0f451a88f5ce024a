//! Where things are: the checkout, and the cache outside of it.

use anyhow::{Context, Result};
use std::{
    env,
    path::{Path, PathBuf},
};

/// The root of the checkout.
pub(crate) fn checkout() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask/ stands in the checkout")
}

/// The folder for all that can be made again: `$XDG_CACHE_HOME/quorate`, or `~/.cache/quorate`.
pub(crate) fn cache() -> Result<PathBuf> {
    let base = match env::var_os("XDG_CACHE_HOME").filter(|value| !value.is_empty()) {
        Some(base) => PathBuf::from(base),
        None => PathBuf::from(env::var_os("HOME").context("neither XDG_CACHE_HOME nor HOME is set")?)
            .join(".cache"),
    };
    Ok(base.join("quorate"))
}

/// Cargo's target folder, outside the checkout unless CARGO_TARGET_DIR says otherwise.
pub(crate) fn target() -> Result<PathBuf> {
    match env::var_os("CARGO_TARGET_DIR").filter(|value| !value.is_empty()) {
        Some(target) => Ok(checkout().join(target)),
        None => Ok(cache()?.join("target")),
    }
}

/// Cargo's target folder of the other workspaces.
pub(crate) fn other_target() -> Result<PathBuf> {
    Ok(cache()?.join("plugins-target"))
}

/// The `quorate` binary that [`crate::cargo::build_server`] makes.
pub(crate) fn binary() -> Result<PathBuf> {
    Ok(target()?.join("debug/quorate"))
}

/// A binary of the profile `release`.
pub(crate) fn released_binary(name: &str) -> Result<PathBuf> {
    Ok(target()?.join("release").join(name))
}

/// The program `benchmarks`.
pub(crate) fn benchmarks() -> Result<PathBuf> {
    Ok(target()?.join("debug/examples/benchmarks"))
}

/// The program `benchmarks` of the profile `release`.
pub(crate) fn released_benchmarks() -> Result<PathBuf> {
    Ok(target()?.join("release/examples/benchmarks"))
}

/// The program `peers`.
pub(crate) fn peers() -> Result<PathBuf> {
    Ok(other_target()?.join("release/examples/peers"))
}

/// The program `simulation`.
pub(crate) fn simulation() -> Result<PathBuf> {
    Ok(target()?.join("debug/examples/simulation"))
}

/// Where built plugins are put.
pub(crate) fn plugins() -> Result<PathBuf> {
    Ok(cache()?.join("plugins"))
}

/// Where `cargo xtask docs` writes the website.
pub(crate) fn manual() -> Result<PathBuf> {
    Ok(cache()?.join("manual"))
}

/// Where binaries to copy elsewhere are put.
pub(crate) fn release() -> Result<PathBuf> {
    Ok(cache()?.join("release"))
}

/// Where `cargo xtask package` writes by default.
pub(crate) fn packages() -> Result<PathBuf> {
    Ok(cache()?.join("packages"))
}
