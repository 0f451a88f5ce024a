//! `cargo xtask fix`: applies clippy's automatic fixes and formats the source files.

use crate::{
    cargo, setup,
    workspaces::{self, cargo_for},
};
use anyhow::Result;

pub(crate) fn run() -> Result<()> {
    setup::ensure_dependencies()?;
    for manifest in workspaces::all() {
        let arguments = ["--fix", "--allow-dirty", "--allow-no-vcs", "--workspace", "--all-targets"];
        cargo::run(&mut cargo_for(manifest, "clippy", &arguments)?)?;
    }
    workspaces::format(&[])
}
