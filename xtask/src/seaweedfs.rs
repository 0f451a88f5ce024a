//! Provides SeaweedFS, the S3 server that backups are tested against. Debian has no package, so it comes from
//! conda-forge.

use crate::{cargo::print_progress, conda};
use anyhow::Result;
use std::{env, path::PathBuf, process::Command};

/// Pinned, because the flags with which tests start the server must cover every listener and all telemetry of
/// this version.
const VERSION: &str = "4.18";
/// The environment variable from which tests read the directory of `weed`, the SeaweedFS binary.
const DIRECTORY_VARIABLE: &str = "QUORATE_SEAWEEDFS";

/// Returns the directory of `weed`. Installs it unless it is cached, or the user has set [`DIRECTORY_VARIABLE`].
pub(crate) fn directory() -> Result<PathBuf> {
    env::var_os(DIRECTORY_VARIABLE).map_or_else(|| conda::install("seaweedfs", VERSION), |set| Ok(set.into()))
}

/// Makes the server available to a command.
pub(crate) fn provide_or_skip(command: &mut Command) {
    match directory() {
        Ok(programs) => drop(command.env(DIRECTORY_VARIABLE, programs)),
        Err(error) => print_progress(&format!(
            "cannot install SeaweedFS {VERSION} from conda-forge: {error:#}; to test backups to S3, set {DIRECTORY_VARIABLE} to a \
             directory that contains `weed`"
        )),
    }
}
