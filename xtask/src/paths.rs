//! The paths of the checkout, and of the build outputs in the cache outside it.

use crate::build_copy;
use anyhow::{Context, Result};
use std::{
    env,
    path::{Path, PathBuf},
    sync::LazyLock,
};

/// Returns the root of the sources to build: their copy within [`build_copy::within`], and otherwise the repository.
pub(crate) fn checkout() -> &'static Path {
    build_copy::current().unwrap_or_else(repository)
}

/// Returns the root of the developer's own files and git history.
pub(crate) fn repository() -> &'static Path {
    // The value at compile time names another clone if both share a target directory.
    static PACKAGE: LazyLock<PathBuf> = LazyLock::new(|| {
        env::var_os("CARGO_MANIFEST_DIR").unwrap_or(env!("CARGO_MANIFEST_DIR").into()).into()
    });
    PACKAGE.parent().expect("xtask/ is inside the checkout")
}

/// Returns the cache directory: `$XDG_CACHE_HOME/quorate`, or `~/.cache/quorate`.
pub(crate) fn cache() -> Result<PathBuf> {
    let base = match env::var_os("XDG_CACHE_HOME").filter(|value| !value.is_empty()) {
        Some(base) => PathBuf::from(base),
        None => PathBuf::from(env::var_os("HOME").context("neither XDG_CACHE_HOME nor HOME is set")?)
            .join(".cache"),
    };
    Ok(base.join("quorate"))
}

/// Returns Cargo's target directory. It is never the user's `CARGO_TARGET_DIR`, in which Cargo would mistake builds of
/// the repository for builds of its copy.
pub(crate) fn target() -> Result<PathBuf> {
    Ok(cache()?.join("target"))
}

/// Returns the target directory that the workspaces other than the main one share.
pub(crate) fn secondary_target() -> Result<PathBuf> {
    Ok(cache()?.join("plugins-target"))
}

/// Returns the cache of compiled plugins that the tests' nodes and engines share. It is not the command line's
/// cache: together they exceed the size limit, so each run would evict its code before the next one needs it.
pub(crate) fn compiled() -> Result<PathBuf> {
    Ok(cache()?.join("compiled-for-tests"))
}

/// Returns the path of the `quorate` binary that [`crate::cargo::build_server`] builds.
pub(crate) fn binary() -> Result<PathBuf> {
    Ok(target()?.join("debug/quorate"))
}

/// Returns the path of the `quorate-nacos` binary that [`crate::cargo::build_server`] builds.
pub(crate) fn nacos_binary() -> Result<PathBuf> {
    Ok(target()?.join("debug/quorate-nacos"))
}

/// Returns the directory with `COMMIT/quorate` for each earlier release that has been built.
pub(crate) fn released() -> Result<PathBuf> {
    Ok(cache()?.join("released"))
}

/// Returns the path of the `peers` harness, which compares Quorate with other systems.
pub(crate) fn peers() -> Result<PathBuf> {
    Ok(secondary_target()?.join("release/examples/peers"))
}

/// Returns the path of the simulator.
pub(crate) fn simulation() -> Result<PathBuf> {
    Ok(target()?.join("debug/examples/simulation"))
}

/// Returns the directory of the built plugins.
pub(crate) fn plugins() -> Result<PathBuf> {
    Ok(cache()?.join("plugins"))
}

/// Returns the directory to which `cargo xtask docs` writes the website.
pub(crate) fn manual() -> Result<PathBuf> {
    Ok(cache()?.join("manual"))
}

/// Returns the directory to which `cargo xtask release` writes the stripped binaries.
pub(crate) fn release() -> Result<PathBuf> {
    Ok(cache()?.join("release"))
}

/// Returns the default output directory of `cargo xtask package`.
pub(crate) fn packages() -> Result<PathBuf> {
    Ok(cache()?.join("packages"))
}
