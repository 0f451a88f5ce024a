//! `cargo xtask console`: builds, checks, tests and benchmarks the web console in `console/`.

use crate::{
    availability::{download, or_skip, unavailable},
    build_copy, cargo,
    clients::{
        Server,
        typescript::{CHROMIUM_VARIABLE, check_toolchain, chromium, npm},
    },
    paths, stamp, versions,
};
use anyhow::{Context, Result};
use clap::ValueEnum;
use std::{fs, process::Command};

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Task {
    /// Rebuild console/dist, which the server embeds
    Build,
    /// Check formatting, lints and types, and that console/dist is current
    Check,
    /// Run the tests in Chromium; builds no Rust code if QUORATE_BINARY and QUORATE_PLUGINS are set
    Test,
}

pub(crate) fn run(task: Task) -> Result<()> {
    match task {
        Task::Build => cargo::run(&mut script("build")?),
        Task::Check => build_copy::within(check),
        Task::Test => build_copy::within(|| test(&Server::find_or_build()?)),
    }
}

pub(crate) fn check() -> Result<()> {
    let check = || {
        // This script generates one of the inputs of the check.
        cargo::run(&mut script("types")?)?;
        let inputs = ["console", "console/dist"].map(|path| paths::checkout().join(path));
        stamp::run_if_changed(
            &paths::cache()?.join("console-check.stamp"),
            &versions::of("js"),
            inputs,
            || cargo::run(&mut script("check")?),
        )
    };
    or_skip("the console's checks", check())
}

pub(crate) fn test(server: &Server) -> Result<()> {
    or_skip(
        "the console's tests",
        browser_script("test", server).and_then(|mut tests| cargo::run(&mut tests)),
    )
}

pub(crate) fn bench(server: &Server, arguments: &[String]) -> Result<()> {
    cargo::run(browser_script("bench", server)?.arg("--").args(arguments))
}

/// Installs the dependencies if the lock file has changed, and returns the command for a script of `package.json`.
fn script(name: &str) -> Result<Command> {
    check_toolchain()?;
    let directory = paths::checkout().join("console");
    let lock =
        fs::read(directory.join("package-lock.json")).context("cannot read the console's lock file")?;
    let stamp = directory.join("node_modules/.installed-lock.json");
    if !fs::read(&stamp).is_ok_and(|installed| installed == lock) {
        download(&mut npm(&directory, &["ci"]))?;
        fs::write(&stamp, lock).with_context(|| format!("cannot write {}", stamp.display()))?;
    }
    Ok(npm(&directory, &["run", name]))
}

fn browser_script(name: &str, server: &Server) -> Result<Command> {
    let mut command = script(name)?;
    let browser = chromium().map_err(|reason| unavailable(format!("{reason:#}")))?;
    server
        .set_environment(&mut command)
        .env(CHROMIUM_VARIABLE, browser)
        .env("QUORATE_COMPILED", paths::compiled()?);
    Ok(command)
}
