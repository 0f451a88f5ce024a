//! Builds the tarball, whose single top-level directory has the layout of `/usr/local`.

use super::{
    Build, output, source,
    tree::{CONFIGURATION, Layout, Tree},
};
use crate::paths;
use anyhow::Result;
use std::{
    env::consts::{ARCH, OS},
    path::{Path, PathBuf},
    process::Command,
};

/// Writes the tarball to `out` and returns its path. Needs GNU tar.
pub(super) fn build(build: &Build, out: &Path) -> Result<PathBuf> {
    let name = format!("quorate-{}-{ARCH}-{OS}", build.version());
    let layout = Layout { staged_at: &name, prefix: "/usr/local", zsh_functions: "site-functions" };
    let tree = Tree::stage(build, &layout)?;
    // The configuration files are not placed in `etc`, so that unpacking a newer version cannot overwrite a
    // node's configuration.
    for (file, path) in CONFIGURATION {
        tree.copy(&source(file), &format!("{name}/share/quorate/etc/{path}"))?;
    }
    for file in ["CHANGELOG.md", "LICENSE"] {
        tree.copy(&paths::checkout().join(file), &format!("{name}/share/doc/quorate/{file}"))?;
    }
    tree.normalize_modes()?;

    let tarball = out.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]);
    tar.arg(format!("--mtime=@{}", build.timestamp));
    tar.args(build.compress.then_some("--use-compress-program=gzip --no-name"));
    output(tar.arg("--file").arg(&tarball).arg("--directory").arg(tree.root()).arg(&name))?;
    Ok(tarball)
}
