//! `cargo xtask console`: builds, checks, tests and benchmarks the web console in `console/`.

use crate::{
    cargo::{self, say},
    clients::{
        Server,
        availability::{Unavailable, download, unavailable},
        typescript::{CHROMIUM, chromium, npm, ready},
    },
    place,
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
        Task::Check => check(),
        Task::Test => test(&Server::find_or_build()?),
    }
}

pub(crate) fn check() -> Result<()> {
    run_or_skip("checks", script("check"))
}

pub(crate) fn test(server: &Server) -> Result<()> {
    run_or_skip("tests", browser_script("test", server))
}

pub(crate) fn bench(server: &Server, arguments: &[String]) -> Result<()> {
    cargo::run(browser_script("bench", server)?.arg("--").args(arguments))
}

fn run_or_skip(task: &str, command: Result<Command>) -> Result<()> {
    match command {
        Err(error) if error.is::<Unavailable>() => {
            say(&format!("SKIPPED: the console's {task}: {error:#}"));
            Ok(())
        }
        command => cargo::run(&mut command?),
    }
}

/// Installs the dependencies if the lock file has changed, and returns the command for a script of `package.json`.
fn script(name: &str) -> Result<Command> {
    ready()?;
    let directory = place::checkout().join("console");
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
    let browser = chromium().map_err(|why| unavailable(format!("{why:#}")))?;
    server
        .provide(&mut command)
        .env(CHROMIUM, browser)
        .env("QUORATE_COMPILED", place::cache()?.join("compiled"));
    Ok(command)
}
