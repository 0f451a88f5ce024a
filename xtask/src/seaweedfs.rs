//! Provides SeaweedFS, the S3 server that backups are tested against. Debian has no package, so it comes from
//! conda-forge.

use crate::{cargo::print_progress, conda};
use std::{env, process::Command};

/// Pinned, because the flags with which tests start the server must cover every listener and all telemetry of
/// this version.
const VERSION: &str = "4.18";
/// The environment variable from which tests read the directory of `weed`, the SeaweedFS binary.
const DIRECTORY_VARIABLE: &str = "QUORATE_SEAWEEDFS";

/// Makes the server available to a command. Installs it unless it is cached, or the user has set
/// [`DIRECTORY_VARIABLE`].
pub(crate) fn provide_or_skip(command: &mut Command) {
    if env::var_os(DIRECTORY_VARIABLE).is_some() {
        return;
    }
    match conda::install("seaweedfs", VERSION) {
        Ok(programs) => drop(command.env(DIRECTORY_VARIABLE, programs)),
        Err(error) => print_progress(&format!(
            "cannot install SeaweedFS {VERSION} from conda-forge: {error:#}; to test backups to S3, set {DIRECTORY_VARIABLE} to a \
             directory that contains `weed`"
        )),
    }
}
