//! Checks the Node.js services of `bench peers` with the client's linters.

use super::{Workspace, download, npm, share_tools, workspace};
use crate::{cargo, paths};
use anyhow::Result;

/// The name and the directory of each npm package.
const SERVICES: [(&str, &str); 2] =
    [("restate", "benchmarks/peers/restate"), ("backend", "benchmarks/tpcb/backend")];

pub(super) fn check(workspace: &Workspace) -> Result<()> {
    SERVICES.into_iter().try_for_each(|(name, directory)| {
        let (source, parent) = (paths::checkout().join(directory), workspace.cache.join(name));
        let copy = parent.join("checkout");
        let inputs = [&source, &workspace.source.join("package-lock.json")];
        workspace.run_if_changed(&format!("{name}-check"), &inputs, || {
            workspace::mirror(&source, &copy)?;
            share_tools(workspace, &parent)?;
            // The only optional package of any size is Restate's server.
            download(&mut npm(&copy, &["ci", "--omit=optional"]))?;
            cargo::run(&mut npm(&copy, &["run", "check"]))
        })
    })
}
