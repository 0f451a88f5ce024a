//! Nodes of earlier releases beside those of this one: `cargo xtask test --released` and `cargo xtask demo upgrade`.

use crate::{
    cargo::{self, say},
    place, plugins, rocksdb, setup,
};
use anyhow::{Context, Result, ensure};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// An earlier release, and the tests that run its binary.
struct Release {
    commit: &'static str,
    /// The environment variable that gives the binary to the tests.
    variable: &'static str,
    /// Their module in `tests/compatibility`.
    tests: &'static str,
}

const FIRST: Release = Release { commit: "b854ea1", variable: "QUORATE_RELEASED", tests: "released_nodes" };
const PREVIOUS: Release =
    Release { commit: "68d249b4", variable: "QUORATE_PREVIOUS_RELEASE", tests: "rolling_upgrade" };

pub(crate) fn test() -> Result<()> {
    [FIRST, PREVIOUS].iter().try_for_each(|release| run(release, &[]))
}

/// The rolling upgrade from the previous release, with its output.
pub(crate) fn demo() -> Result<()> {
    run(&PREVIOUS, &["--", "--nocapture", "--skip", "retention_and_keys"])
}

/// Gives `tests` the previous release if it is in the cache. Building it would take too long for every run.
pub(crate) fn give_if_built(tests: &mut Command) -> Result<()> {
    let binary = folder(PREVIOUS.commit)?.join("quorate");
    if binary.exists() {
        tests.env(PREVIOUS.variable, binary);
    }
    Ok(())
}

fn run(release: &Release, options: &[&str]) -> Result<()> {
    setup::ready()?;
    plugins::build_only("counter")?;
    let components = plugins::build_only("kv")?;
    cargo::build_server()?;
    let released = binary(release.commit)?;
    cargo::run(
        cargo::cargo(
            "test",
            &["--locked", "--package", "quorate-compatibility", "--test", "suite", release.tests],
        )?
        .args(options)
        .env("QUORATE_BINARY", place::binary()?)
        .env("QUORATE_PLUGINS", components)
        .env(release.variable, released),
    )
}

fn folder(commit: &str) -> Result<PathBuf> {
    Ok(place::cache()?.join("released").join(commit))
}

/// The `quorate` of a commit. Builds it where the cache lacks it.
fn binary(commit: &str) -> Result<PathBuf> {
    let folder = folder(commit)?;
    let binary = folder.join("quorate");
    if binary.exists() {
        return Ok(binary);
    }
    say(&format!("building the server at {commit} (once, 10 to 20 minutes on 2 cores)"));
    let (source, target) = (folder.join("source"), folder.join("target"));
    take_source(commit, &source)?;
    let mut build = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.current_dir(&source).env("CARGO_TARGET_DIR", &target);
    build.args(["build", "--locked", "--package", "quorate-server", "--config", "profile.dev.debug=false"]);
    if rocksdb_of(&source)? == rocksdb_of(place::checkout())? {
        build.env("ROCKSDB_LIB_DIR", rocksdb::library()?).env("ROCKSDB_STATIC", "1");
    }
    cargo::run(&mut build)?;
    // Only a whole one gets the name.
    let copy = folder.join("unfinished");
    fs::copy(target.join("debug/quorate"), &copy)
        .and_then(|_| fs::rename(&copy, &binary))
        .and_then(|()| fs::remove_dir_all(&target))
        .and_then(|()| fs::remove_dir_all(&source))
        .with_context(|| format!("cannot install the binary in {}", folder.display()))?;
    Ok(binary)
}

/// Unpacks the commit into a folder, without a word to the checkout's own git.
fn take_source(commit: &str, folder: &Path) -> Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let mut archive = Command::new("git")
        .args(["archive", "--format=tar", commit])
        .current_dir(place::checkout())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start git")?;
    let files = archive.stdout.take().context("cannot capture the output of git")?;
    cargo::run(Command::new("tar").arg("-x").arg("-C").arg(folder).stdin(files))?;
    let status = archive.wait().context("failed to wait for git")?;
    ensure!(status.success(), "commit {commit} not found; fetch the full git history");
    Ok(())
}

/// The version of RocksDB's crate in the lock file of a checkout.
fn rocksdb_of(checkout: &Path) -> Result<Option<String>> {
    let lock = fs::read_to_string(checkout.join("Cargo.lock")).context("cannot read a lock file")?;
    let mut lines = lock.lines().skip_while(|line| *line != "name = \"librocksdb-sys\"");
    Ok(lines.nth(1).map(str::to_owned))
}
