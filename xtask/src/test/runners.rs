//! Wraps each suite that has its own runner as one Rust test.

use crate::{
    cargo::{self, cargo},
    clients::{Libraries, Server, typescript},
    console, paths,
    workspaces::{self, cargo_for},
};
use anyhow::{Result, ensure};
use std::{env, process::Command};

/// Returns the server that `cargo xtask test` has built.
fn server() -> Result<Server> {
    ensure!(env::var_os("QUORATE_BINARY").is_some(), "run these tests with `cargo xtask test`");
    Server::find_or_build()
}

fn client(language: &str) -> Result<()> {
    Libraries::only(&[language]).test(&server()?)
}

#[test]
fn go_client() -> Result<()> {
    client("go")
}

#[test]
fn java_client() -> Result<()> {
    client("java")
}

#[test]
fn python_client() -> Result<()> {
    client("python")
}

#[test]
fn typescript_client() -> Result<()> {
    client("typescript")
}

#[test]
fn recipes() -> Result<()> {
    typescript::recipes::test(&server()?)
}

#[test]
fn console() -> Result<()> {
    console::test(&server()?)
}

/// Runs the native tests of the plugins and of the typed Rust SDK.
#[test]
fn plugin_workspaces() -> Result<()> {
    let test = |manifest| cargo::run(&mut cargo_for(manifest, "test", &["--locked", "--workspace"])?);
    workspaces::PLUGINS.into_iter().try_for_each(test)
}

/// Runs the tests of the `bench peers` harness, and checks the tables that it generates.
#[test]
fn peers_harness() -> Result<()> {
    cargo::run(&mut cargo_for(workspaces::PEERS, "test", &["--locked"])?)
}

/// Runs the doctests, which nextest does not support.
#[test]
fn documentation_examples() -> Result<()> {
    cargo::run(&mut cargo("test", &["--locked", "--workspace", "--doc"])?)
}

/// Runs the optimized simulator with many seeds. `tests/simulation` itself has only short runs of each
/// scenario, and plants only some of the bugs.
mod simulator {
    use super::*;

    fn run(arguments: &str) -> Result<()> {
        cargo::run(Command::new(paths::simulation()?).args(arguments.split(' ')))
    }

    #[test]
    fn general() -> Result<()> {
        run("--seeds 500 --everywhere")
    }

    #[test]
    fn placement() -> Result<()> {
        run("--scenario placement --seeds 30 --everywhere")
    }

    #[test]
    fn ranges() -> Result<()> {
        run("--scenario ranges --seeds 20 --everywhere")
    }

    #[test]
    fn messages() -> Result<()> {
        run("--scenario messages --seeds 50 --everywhere")
    }

    #[test]
    fn live() -> Result<()> {
        run("--scenario live --seeds 50 --everywhere")
    }

    #[test]
    fn quotas() -> Result<()> {
        run("--scenario quotas --seeds 20 --everywhere")
    }

    #[test]
    fn planted_bugs() -> Result<()> {
        run("--planted")
    }
}
