//! `cargo xtask sim`: builds and runs the deterministic cluster simulator.

use crate::{
    build_copy,
    cargo::{self, plain_cargo},
    paths,
};
use anyhow::Result;
use std::process::Command;

/// Builds the simulator and runs it with `arguments`. See its `--help`.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    build_copy::within(build)?;
    cargo::run(Command::new(paths::simulation()?).args(arguments))
}

/// The crates in which simulations spend their time, which are rebuilt with optimization. All others are
/// shared with the test build.
const OPTIMIZED_CRATES: [&str; 9] = [
    "quorate-catalog",
    "quorate-consensus",
    "quorate-node-planted",
    "quorate-placement",
    "quorate-proto",
    "quorate-replica",
    "quorate-replica-testing",
    "quorate-simulation",
    "quorate-types",
];

pub(crate) fn build() -> Result<()> {
    let optimized = OPTIMIZED_CRATES
        .iter()
        .flat_map(|name| ["--config".to_owned(), format!("profile.dev.package.{name}.opt-level=3")]);
    // Select the whole workspace, so that dependencies have the same features as in the test build.
    let example = ["--locked", "--workspace", "--example", "simulation"];
    cargo::run(plain_cargo("build", &example)?.args(optimized))
}
