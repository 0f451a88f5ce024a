//! The workspaces of the repository: the product's own, those of plugins, which stand alone so that their
//! folders can be copied anywhere, and one that has what only `cargo xtask bench peers` needs.

use crate::{
    cargo::{self, cargo, plain_cargo},
    place,
};
use anyhow::Result;
use std::process::Command;

/// The product's own.
pub(crate) const MAIN: &str = "Cargo.toml";
/// Those of plugins, and that of the typed Rust SDK with its probe.
pub(crate) const OF_PLUGINS: [&str; 5] = [
    "plugins/Cargo.toml",
    "tests/plugins/Cargo.toml",
    "guest-sdk/rust-typed/Cargo.toml",
    "examples/plugins/greeter/Cargo.toml",
    "examples/plugins/rust/Cargo.toml",
];

/// That of the program that holds Quorate against other replicated logs.
pub(crate) const PEERS: &str = "tests/peers/Cargo.toml";

/// All of them.
pub(crate) fn all() -> impl Iterator<Item = &'static str> {
    [MAIN].into_iter().chain(OF_PLUGINS).chain([PEERS])
}

/// Cargo on one of them. The product's own has an output folder for itself: the dependencies of the others
/// have other features.
pub(crate) fn cargo_on(manifest: &str, subcommand: &str, arguments: &[&str]) -> Result<Command> {
    let mut command = if manifest == MAIN {
        cargo(subcommand, &[])?
    } else {
        let mut command = plain_cargo(subcommand, &["--manifest-path", manifest])?;
        command.env("CARGO_TARGET_DIR", place::other_target()?);
        command
    };
    command.args(arguments);
    Ok(command)
}

/// Rustfmt on all of them, each in its own folder. From elsewhere only `--all` finds their members, and with them the
/// workspaces of whatever they depend on: every file would be read five times.
pub(crate) fn format(arguments: &[&str]) -> Result<()> {
    for manifest in all() {
        let manifest = place::checkout().join(manifest);
        let folder = manifest.parent().expect("a manifest stands in a folder");
        cargo::run(plain_cargo("fmt", arguments)?.current_dir(folder))?;
    }
    Ok(())
}
