//! Installs programs from conda-forge into the cache.

use crate::{
    cargo::{self, succeeds},
    paths,
};
use anyhow::{Context, Result};
use std::{fs, path::PathBuf, process::Command};

const INSTALLERS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// Returns the directory in which [`install`] installs a package.
pub(crate) fn prefix(package: &str, version: &str) -> Result<PathBuf> {
    Ok(paths::cache()?.join(format!("{package}-{version}")))
}

/// Installs a package unless it is cached, and returns the directory of its programs.
pub(crate) fn install(package: &str, version: &str) -> Result<PathBuf> {
    let cache = paths::cache()?;
    let directory = prefix(package, version)?;
    if !directory.exists() {
        let installer = INSTALLERS.into_iter().find(|name| succeeds(Command::new(name).arg("--version")));
        let installer = installer.context("micromamba, mamba and conda are not installed")?;
        fs::create_dir_all(&cache).with_context(|| format!("cannot create {}", cache.display()))?;
        let work = tempfile::tempdir_in(&cache).context("cannot create a temporary directory")?;
        let prefix = work.path().join("environment");
        cargo::run(
            Command::new(installer)
                .args([
                    "create",
                    "--yes",
                    "--quiet",
                    "--override-channels",
                    "--channel=conda-forge",
                    "--prefix",
                ])
                .arg(&prefix)
                .arg(format!("{package}={version}")),
        )?;
        // The rename keeps an interrupted installation out of the cache. These programs do not depend on their location.
        fs::rename(&prefix, &directory).with_context(|| format!("cannot create {}", directory.display()))?;
    }
    Ok(directory.join("bin"))
}
