//! SeaweedFS, the S3 server that backups are tested against. Debian has no package, so it comes from conda-forge.

use crate::{cargo::say, conda};
use std::{env, process::Command};

/// Pinned, because the tests' flags must cover every listener and all telemetry of this version.
const VERSION: &str = "4.18";
/// The environment variable from which tests read the directory of `weed`.
const VARIABLE: &str = "QUORATE_SEAWEEDFS";

/// Makes the server available to a command. Installs it unless it is cached, or the user has set
/// [`DIRECTORY_VARIABLE`].
pub(crate) fn provide_or_skip(command: &mut Command) {
    if env::var_os(VARIABLE).is_some() {
        return;
    }
    match conda::programs("seaweedfs", VERSION) {
        Ok(programs) => drop(command.env(VARIABLE, programs)),
        Err(why) => say(&format!(
            "cannot install SeaweedFS {VERSION} from conda-forge: {why:#}; to test backups to S3, set {VARIABLE} to a \
             directory that contains `weed`"
        )),
    }
}
