//! Provides Keycloak, the OpenID Connect provider that sign-in is tested against. It comes from Maven Central.
//!
//! The server is built once, for an in-memory database. A test starts it with `bin/kc.sh start --optimized`, and
//! several can do so at once.

use crate::{
    availability::{Unavailable, download, require},
    cargo::{self, print_progress},
    paths,
};
use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Pinned, because the flags with which tests start the server must cover every listener of this version.
const VERSION: &str = "26.4.7";
const ARCHIVE_SHA256: &str = "aca60ab72ae4d67adc6b8fe7fca5e08d16a6bb5e4a4f2ebb54050e3f5503fd2b";
const COPY_GOAL: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy";
/// The environment variable from which tests read the directory that contains `bin/kc.sh`.
pub(crate) const DIRECTORY_VARIABLE: &str = "QUORATE_KEYCLOAK";

/// Returns Keycloak's directory. Installs it unless it is cached, or the user has set [`DIRECTORY_VARIABLE`].
/// Fails with [`Unavailable`] if Java, Maven or the registry is missing.
pub(crate) fn directory() -> Result<PathBuf> {
    if let Some(set) = env::var_os(DIRECTORY_VARIABLE) {
        return Ok(set.into());
    }
    require("Java", Command::new("java").arg("-version"), (25, 0))?;
    let directory = paths::cache()?.join(format!("keycloak-{VERSION}"));
    if !directory.exists() {
        install(&directory)?;
    }
    Ok(directory)
}

/// Makes the server available to a command, unless a prerequisite is missing. Its tests then skip themselves.
pub(crate) fn provide_or_skip(command: &mut Command) -> Result<()> {
    match directory() {
        Ok(directory) => drop(command.env(DIRECTORY_VARIABLE, directory)),
        Err(error) if error.is::<Unavailable>() => {
            print_progress(&format!("cannot install Keycloak {VERSION}: {error:#}"));
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

fn install(directory: &Path) -> Result<()> {
    require("Maven", Command::new("mvn").args(["--batch-mode", "--version"]), (3, 10))?;
    let cache = paths::cache()?;
    fs::create_dir_all(&cache).with_context(|| format!("cannot create {}", cache.display()))?;
    let work = tempfile::tempdir_in(&cache).context("cannot create a temporary directory")?;
    // A temporary repository leaves no second copy of the archive behind.
    download(
        Command::new("mvn")
            .args(["--batch-mode", "--no-transfer-progress", "-Dmaven.repo.local=repository", COPY_GOAL])
            .arg(format!("-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"))
            .arg("-DoutputDirectory=.")
            .current_dir(work.path()),
    )?;
    let archive = work.path().join(format!("keycloak-quarkus-dist-{VERSION}.tar.gz"));
    let content = fs::read(&archive).with_context(|| format!("cannot read {}", archive.display()))?;
    let checksum = format!("{:x}", Sha256::digest(content));
    ensure!(
        checksum == ARCHIVE_SHA256,
        "Keycloak {VERSION} has the SHA-256 {checksum}, not {ARCHIVE_SHA256}"
    );
    cargo::run(Command::new("tar").arg("-xzf").arg(&archive).current_dir(work.path()))?;
    let unpacked = work.path().join(format!("keycloak-{VERSION}"));
    cargo::run(Command::new(unpacked.join("bin/kc.sh")).args(["build", "--db=dev-mem"]))?;
    // Rename last, so that the cache never contains a partial installation.
    fs::rename(&unpacked, directory).with_context(|| format!("cannot create {}", directory.display()))
}
