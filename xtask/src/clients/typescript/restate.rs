//! Checks the Restate service of `bench peers` with the client's linters.

use super::{Workspace, download, npm, share_tools, workspace};
use crate::{cargo, paths};
use anyhow::Result;

const SOURCE: &str = "benchmarks/peers/restate";

pub(super) fn check(workspace: &Workspace) -> Result<()> {
    let (source, parent) = (paths::checkout().join(SOURCE), workspace.cache.join("restate"));
    let copy = parent.join("checkout");
    workspace.run_if_changed("restate-check", &[&source, &workspace.source.join("package-lock.json")], || {
        workspace::mirror(&source, &copy)?;
        share_tools(workspace, &parent)?;
        // The only optional package is Restate's large server.
        download(&mut npm(&copy, &["ci", "--omit=optional"]))?;
        cargo::run(&mut npm(&copy, &["run", "check"]))
    })
}
