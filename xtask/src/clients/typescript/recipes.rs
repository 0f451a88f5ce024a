//! Checks and tests `examples/recipes`, on a copy in the cache.

use super::{LANGUAGE, Server, Workspace, build, check_toolchain, download, npm, share_tools, workspace};
use crate::{availability::or_skip, cargo, paths, setup};
use anyhow::{Context, Result};
use std::{env, fs, os::unix::fs::symlink, path::PathBuf};

const SOURCE: &str = "examples/recipes";
/// The environment variable with the directory of PostgreSQL's programs.
const POSTGRES_VARIABLE: &str = "QUORATE_POSTGRES";
/// Debian installs the programs of each major version in `VERSION/bin` below this directory.
const DEBIAN_POSTGRES: &str = "/usr/lib/postgresql";

/// Copies the sources, installs their packages, and returns the copy.
fn prepare(workspace: &Workspace) -> Result<PathBuf> {
    let (source, parent) = (paths::checkout().join(SOURCE), workspace.cache.join("recipes"));
    let copy = parent.join("checkout");
    workspace::mirror(&source, &copy)?;
    share_tools(workspace, &parent)?;
    workspace.run_if_changed("recipes-tools", &[source.join("package-lock.json")], || {
        download(&mut npm(&copy, &["ci"]))?;
        symlink(build(workspace)?, copy.join("node_modules/quorate-client")).context("cannot link the client")
    })?;
    Ok(copy)
}

pub(super) fn check(workspace: &Workspace) -> Result<()> {
    let copy = prepare(workspace)?;
    let lint = || cargo::run(&mut npm(&copy, &["run", "check"]));
    workspace.run_if_changed("recipes-check", &[&copy, &workspace.source], lint)
}

#[cfg_attr(not(test), expect(dead_code, reason = "only the test that wraps this suite calls it"))]
pub(crate) fn test(server: &Server) -> Result<()> {
    let run = || {
        check_toolchain()?;
        let mut tests = npm(&prepare(&Workspace::new(LANGUAGE.name)?)?, &["test"]);
        match postgres() {
            Ok(programs) => drop(tests.env(POSTGRES_VARIABLE, programs)),
            Err(reason) => quorate_skip::report_skipped("the copy in PostgreSQL", &format!("{reason:#}")),
        }
        cargo::run(server.set_environment(&mut tests).env("QUORATE_CHECKOUT", paths::checkout()))
    };
    or_skip(SOURCE, run())
}

/// Finds PostgreSQL's programs, and installs Debian's package if there are none. The user `nobody` must be able to
/// run them, so they cannot be in root's cache.
fn postgres() -> Result<PathBuf> {
    let installed = || {
        let versions = fs::read_dir(DEBIAN_POSTGRES).ok()?.flatten();
        versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("postgres").exists()).max()
    };
    if let Some(programs) = env::var_os(POSTGRES_VARIABLE).map(PathBuf::from).or_else(installed) {
        return Ok(programs);
    }
    setup::ensure_installed(&["postgresql"])?;
    installed().with_context(|| format!("PostgreSQL is not in {DEBIAN_POSTGRES}; set {POSTGRES_VARIABLE}"))
}
