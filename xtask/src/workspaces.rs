//! The Cargo workspaces of the repository: the main one, those of plugins and test inputs, and that of
//! `cargo xtask bench peers`. Plugins have separate workspaces so that their directories can be copied
//! anywhere.

use crate::{
    cargo::{self, cargo, plain_cargo},
    paths,
};
use anyhow::Result;
use std::process::Command;

/// The manifest of the main workspace.
pub(crate) const MAIN: &str = "Cargo.toml";
/// The manifests of the plugin workspaces, and of the typed Rust SDK with its test plugin, `probe`.
pub(crate) const PLUGINS: [&str; 6] = [
    "plugins/Cargo.toml",
    "tests/support/plugins/Cargo.toml",
    "guest-sdk/rust-typed/Cargo.toml",
    "examples/plugins/bank/Cargo.toml",
    "examples/plugins/greeter/Cargo.toml",
    "examples/plugins/rust/Cargo.toml",
];

/// The manifest of the benchmark that compares Quorate with other systems.
pub(crate) const PEERS: &str = "benchmarks/peers/Cargo.toml";

/// The manifests of test inputs. They are linted, but another project's client may have any dependencies.
const FIXTURES: [&str; 3] = [
    "tests/execution/programs/rust/Cargo.toml",
    "tests/nacos-clients/programs/rust/Cargo.toml",
    "tests/support/templates/Cargo.toml",
];

/// Returns the manifests of the workspaces whose dependencies must satisfy `deny.toml`.
pub(crate) fn audited() -> impl Iterator<Item = &'static str> {
    [MAIN].into_iter().chain(PLUGINS).chain([PEERS])
}

/// Returns the manifests of all workspaces.
pub(crate) fn all() -> impl Iterator<Item = &'static str> {
    audited().chain(FIXTURES)
}

/// Returns a Cargo command for the workspace of `manifest`. The main workspace has its own target directory,
/// because the others enable different features of their dependencies.
pub(crate) fn cargo_for(manifest: &str, subcommand: &str, arguments: &[&str]) -> Result<Command> {
    let mut command = if manifest == MAIN {
        cargo(subcommand, &[])?
    } else {
        let mut command = plain_cargo(subcommand, &["--manifest-path", manifest])?;
        command.env("CARGO_TARGET_DIR", paths::secondary_target()?).env("CARGO_PROFILE_DEV_DEBUG", "false");
        command
    };
    command.args(arguments);
    Ok(command)
}

/// Runs rustfmt in the directory of each workspace. From elsewhere, only `--all` finds the members, and it
/// also follows path dependencies into other workspaces, so every file would be read five times.
pub(crate) fn format(arguments: &[&str]) -> Result<()> {
    for manifest in all() {
        let manifest = paths::checkout().join(manifest);
        let directory = manifest.parent().expect("a manifest has a parent directory");
        cargo::run(plain_cargo("fmt", arguments)?.current_dir(directory))?;
    }
    Ok(())
}
