//! Builds earlier releases from the git history into the cache, for the tests of upgrades and rollbacks.

use crate::{
    availability::unavailable,
    cargo::{self, git, print_progress, succeeds},
    languages, paths, plugins, rocksdb,
};
use anyhow::{Context, Result, ensure};
use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// The commit of the previous release, 0.4.0.
pub(crate) const PREVIOUS: &str = "b21e07db";
/// The commits of the releases before that.
pub(crate) const OLDER: [&str; 3] = [FIRST_TYPED, "68d249b4", "b854ea1"];
/// The first release with typed SDKs, 0.3.0.
const FIRST_TYPED: &str = "650fa76b";

/// The environment variable that names the directory with `COMMIT/quorate` for each built release.
const RELEASES_VARIABLE: &str = "QUORATE_RELEASES";

/// Builds a release unless it is cached, and makes it available to `tests`.
///
/// Fails with [`crate::availability::Unavailable`] if the git history lacks the commit, except in CI.
pub(crate) fn provide(commit: &str, tests: &mut Command) -> Result<()> {
    let releases = paths::released()?;
    let directory = releases.join(commit);
    fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let lock = File::create(directory.join("lock")).context("cannot create the release's build lock")?;
    lock.lock().context("cannot acquire the release's build lock")?;
    if !is_runnable(&directory.join("quorate")) {
        build_server(commit, &directory)?;
    }
    if [PREVIOUS, FIRST_TYPED].contains(&commit) {
        build_probes(commit, &directory)?;
    }
    tests.env(RELEASES_VARIABLE, releases);
    Ok(())
}

/// Whether a cached server starts. One that was built with `ROCKSDB_LIB_DIR` needs that shared library, which
/// a later run may not have.
fn is_runnable(binary: &Path) -> bool {
    succeeds(Command::new(binary).arg("--version"))
}

/// Builds a release's typed test plugins (`probe`) with that release's own toolchain and SDKs.
fn build_probes(commit: &str, directory: &Path) -> Result<()> {
    for (language, source, name) in plugins::TYPED_PLUGINS {
        let component = directory.join(format!("{name}.wasm"));
        let is_ready =
            || languages::ALL.iter().any(|known| known.name == language && known.check_toolchain().is_ok());
        if !component.exists() && is_ready() {
            let mut build = Command::new(directory.join("quorate"));
            let source = unpack(commit, directory)?.join(source);
            cargo::run(build.args(["plugin", "build"]).arg(source).arg("--out").arg(component))?;
        }
    }
    Ok(())
}

/// Builds the server of a release. An interrupted build resumes, because its source and target directories
/// are kept until the binary is installed.
fn build_server(commit: &str, directory: &Path) -> Result<()> {
    let hash = resolve(commit)?;
    let target = directory.join("target");
    // Copy the compiled dependencies before unpacking the sources, so that the sources are newer than every
    // copied file.
    create_atomically(&target, copy_dependencies)?;
    let source = unpack(commit, directory)?;
    print_progress(&format!("building the server at {commit} (once, 3 to 25 minutes on 2 cores)"));
    let arguments = ["--locked", "--package", "quorate-server", "--bin", "quorate"];
    let mut build = cargo::cargo("build", &arguments)?;
    rocksdb::withhold_if_different(&source, &mut build)?;
    build.env("CARGO_PROFILE_DEV_DEBUG", "false");
    build.current_dir(&source).env("CARGO_TARGET_DIR", &target).env("CARGO_INCREMENTAL", "0");
    cargo::run(build.env("QUORATE_COMMIT", hash))?;
    fs::rename(target.join("debug/quorate"), directory.join("quorate"))
        .and_then(|()| fs::remove_dir_all(&target))
        .with_context(|| format!("cannot install the binary in {}", directory.display()))
}

/// Copies the compiled dependencies of this checkout, most of which an earlier release also uses.
///
/// Building in the same target directory would be wrong: Cargo distinguishes the local crates of two
/// checkouts only by their versions and modification times.
fn copy_dependencies(target: &Path) -> Result<()> {
    let (from, to) = (paths::target()?.join("debug/build"), target.join("debug/build"));
    fs::create_dir_all(&to).with_context(|| format!("cannot create {}", to.display()))?;
    let packages = fs::read_dir(from).into_iter().flatten().flatten();
    let dependencies = packages.filter(|package| !package.file_name().to_string_lossy().contains("quorate"));
    let paths: Vec<_> = dependencies.map(|package| package.path()).collect();
    let mut copy = Command::new("cp");
    ensure!(
        paths.is_empty() || succeeds(copy.arg("-a").args(paths).arg(&to)),
        "cannot copy files to {}",
        to.display()
    );
    Ok(())
}

/// Returns the full hash of a commit.
fn resolve(commit: &str) -> Result<String> {
    let Ok(hash) = git(&["rev-parse", "--verify", &format!("{commit}^{{commit}}")]) else {
        let reason = format!("commit {commit} was not found; fetch the full git history");
        ensure!(env::var_os("CI").is_none(), reason);
        return Err(unavailable(reason));
    };
    Ok(hash.trim().to_owned())
}

/// Unpacks the commit's source unless it is cached, and returns its directory.
fn unpack(commit: &str, directory: &Path) -> Result<PathBuf> {
    let source = directory.join("source");
    create_atomically(&source, |source| {
        resolve(commit)?;
        let mut archive = Command::new("git");
        archive.args(["archive", "--format=tar", commit]).current_dir(paths::repository());
        let mut archive = archive.stdout(Stdio::piped()).spawn().context("cannot start git")?;
        let files = archive.stdout.take().context("cannot capture the output of git")?;
        // `--touch` makes the sources newer than any local crate among the copied dependencies.
        cargo::run(Command::new("tar").args(["--extract", "--touch", "-C"]).arg(source).stdin(files))?;
        ensure!(archive.wait().context("failed to wait for git")?.success(), "git archive failed");
        Ok(())
    })?;
    Ok(source)
}

/// Creates a directory with `fill`, unless it exists. It is filled under a temporary name and then renamed.
fn create_atomically(directory: &Path, fill: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
    if directory.exists() {
        return Ok(());
    }
    let unfinished = directory.with_extension("unfinished");
    fs::remove_dir_all(&unfinished).ok();
    fs::create_dir_all(&unfinished).with_context(|| format!("cannot create {}", unfinished.display()))?;
    fill(&unfinished)?;
    fs::rename(&unfinished, directory).with_context(|| format!("cannot create {}", directory.display()))
}
