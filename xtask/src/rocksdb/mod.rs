//! Provides RocksDB to builds, so that `librocksdb-sys` does not compile it for each profile.

mod bundled;
mod prebuilt;

use crate::{cargo::print_progress, paths};
use anyhow::{Context, Result};
use std::{env, fs, path::Path, process::Command};

/// Names the library's directory. If the user has set it, their library is used.
const DIRECTORY_VARIABLE: &str = "ROCKSDB_LIB_DIR";
const STATIC_VARIABLE: &str = "ROCKSDB_STATIC";

/// Provides conda-forge's build if it can be installed, and otherwise the bundled source. The first choice is kept,
/// because a switch would rebuild the server.
pub(crate) fn provide_for_development(build: &mut Command) -> Result<()> {
    let version = version(paths::checkout())?;
    if env::var_os(DIRECTORY_VARIABLE).is_none()
        && (prebuilt::is_installed(&version)? || !bundled::is_compiled()?)
    {
        match prebuilt::library(&version) {
            Ok(directory) => {
                build.env(DIRECTORY_VARIABLE, directory);
                return Ok(());
            }
            Err(error) => print_progress(&format!("conda-forge's RocksDB is unavailable: {error:#}")),
        }
    }
    provide_bundled(build)
}

/// Provides the bundled source as a static library, so that the binaries run on other machines.
pub(crate) fn provide_bundled(build: &mut Command) -> Result<()> {
    if env::var_os(DIRECTORY_VARIABLE).is_none() {
        build.env(DIRECTORY_VARIABLE, bundled::library()?).env(STATIC_VARIABLE, "1");
    }
    Ok(())
}

/// Makes a build of `source` compile its own RocksDB if it needs another version than this checkout.
pub(crate) fn withhold_if_different(source: &Path, build: &mut Command) -> Result<()> {
    if version(source)? != version(paths::checkout())? {
        build.env_remove(DIRECTORY_VARIABLE).env_remove(STATIC_VARIABLE);
    }
    Ok(())
}

/// Returns the version of RocksDB that a checkout uses. It follows the crate's version, as in `0.19.0+11.8.1`.
fn version(checkout: &Path) -> Result<String> {
    let lock = fs::read_to_string(checkout.join("Cargo.lock")).context("cannot read a lock file")?;
    let line = lock.lines().skip_while(|line| *line != "name = \"librocksdb-sys\"").nth(1);
    let (_, version) =
        line.and_then(|line| line.split_once('+')).context("the lock file names no RocksDB")?;
    Ok(version.trim_end_matches('"').to_owned())
}
