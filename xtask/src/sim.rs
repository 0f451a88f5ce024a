//! `cargo xtask sim`: whole clusters on one thread each, from seeds.

use crate::{
    cargo::{self, plain_cargo},
    place,
};
use anyhow::Result;
use std::process::Command;

/// Passed on to the program as they are; see its `--help`.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    build()?;
    cargo::run(Command::new(place::simulation()?).args(arguments))
}

/// The crates that simulations spend their time in, compiled anew for them. The others are those of the tests.
const OPTIMISED: [&str; 9] = [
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

fn build() -> Result<()> {
    let optimised = OPTIMISED
        .iter()
        .flat_map(|name| ["--config".to_owned(), format!("profile.dev.package.{name}.opt-level=3")]);
    // Of the whole workspace, since dependencies then have the features that they have in tests.
    let example = ["--locked", "--workspace", "--example", "simulation"];
    cargo::run(plain_cargo("build", &example)?.args(optimised))
}
