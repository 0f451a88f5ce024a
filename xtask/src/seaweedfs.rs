//! SeaweedFS, the S3 server that backups are tested against. Debian has no package, so it comes from conda-forge.

use crate::{
    cargo::{self, say, succeeds},
    place,
};
use anyhow::{Context, Result};
use std::{env, fs, path::Path, process::Command};

/// Pinned, because the tests' flags must cover every listener and all telemetry of this version.
const VERSION: &str = "4.18";
/// The environment variable from which tests read the directory of `weed`.
const VARIABLE: &str = "QUORATE_SEAWEEDFS";
const INSTALLERS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// Makes the server available to a command. Installs it unless it is cached, or the user has set [`VARIABLE`].
pub(crate) fn provide_or_skip(command: &mut Command) {
    if let Err(why) = provide(command) {
        say(&format!("SKIPPED: backups to S3: {why:#}"));
    }
}

fn provide(command: &mut Command) -> Result<()> {
    if env::var_os(VARIABLE).is_some() {
        return Ok(());
    }
    let directory = place::cache()?.join(format!("seaweedfs-{VERSION}"));
    if !directory.exists() {
        install(&directory)?;
    }
    command.env(VARIABLE, directory.join("bin"));
    Ok(())
}

fn install(directory: &Path) -> Result<()> {
    let installer = INSTALLERS.into_iter().find(|name| succeeds(Command::new(name).arg("--version")));
    let installer = installer.with_context(|| {
        format!(
            "cannot install SeaweedFS {VERSION} from conda-forge: install micromamba, mamba or conda, or set \
             {VARIABLE} to a directory that contains `weed`"
        )
    })?;
    let cache = place::cache()?;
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
                "--channel",
                "conda-forge",
                "--prefix",
            ])
            .arg(&prefix)
            .arg(format!("seaweedfs={VERSION}")),
    )?;
    // The rename keeps an interrupted installation out of the cache. `weed` does not depend on its location.
    fs::rename(&prefix, directory).with_context(|| format!("cannot create {}", directory.display()))
}
