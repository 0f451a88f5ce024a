//! Finds the paths that a build reads, for programs that rebuild on changes.

use crate::{error::BuildError, plugin_manifest, rust::MANIFEST, text};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// Returns the canonical paths of the plugin's directory and, for Rust, of its transitive path dependencies
/// and workspace manifests. Invalid manifests and missing dependencies are skipped, because the build reports
/// them.
///
/// # Errors
/// Fails if `directory` does not exist, or has no plugin manifest.
pub fn source_paths(directory: &Path) -> Result<BTreeSet<PathBuf>, BuildError> {
    if !directory.is_dir() {
        return Err(BuildError::NoDirectory { directory: directory.to_path_buf() });
    }
    if ![MANIFEST, plugin_manifest::FILE_NAME].iter().any(|name| directory.join(name).is_file()) {
        return Err(BuildError::NoManifest { directory: directory.to_path_buf() });
    }
    let (mut found, mut pending) = (BTreeSet::new(), vec![directory.to_path_buf()]);
    while let Some(path) = pending.pop() {
        if let Ok(path) = path.canonicalize()
            && found.insert(path.clone())
        {
            pending.extend(cargo_paths(&path));
        }
    }
    Ok(found)
}

/// Whether `path` is a node's data directory, which `quorate dev .` creates among the sources.
#[must_use]
pub fn is_data_directory(path: &Path) -> bool {
    path.join("raft").is_dir()
        && fs::read(path.join("identity")).is_ok_and(|text| text.starts_with(b"quorate data folder"))
}

/// Returns the paths of the workspace manifest, direct path dependencies and patches of the package in
/// `directory`.
fn cargo_paths(directory: &Path) -> Vec<PathBuf> {
    let Some(package) = manifest(directory) else { return Vec::new() };
    let (root, workspace) = directory
        .ancestors()
        .find_map(|root| Some((root, manifest(root).filter(|found| found.get("workspace").is_some())?)))
        .unwrap_or_else(|| (directory, package.clone()));
    let path = |base: &Path, dependency: &Value| Some(base.join(dependency.get("path")?.as_str()?));
    let targets = entries(package.get("target")).map(|(_, target)| target).chain([&package]);
    let dependencies = targets
        .flat_map(|target| ["dependencies", "build-dependencies"].map(|kind| target.get(kind)))
        .flat_map(entries)
        .filter_map(|(name, dependency)| match dependency.get("workspace") {
            Some(_) => path(root, workspace.get("workspace")?.get("dependencies")?.get(name)?),
            None => path(directory, dependency),
        });
    let patches = entries(workspace.get("patch")).flat_map(|(_, registry)| entries(Some(registry)));
    let patches = patches.filter_map(|(_, patch)| path(root, patch));
    dependencies.chain(patches).chain((root != directory).then(|| root.join(MANIFEST))).collect()
}

fn manifest(directory: &Path) -> Option<Value> {
    text::read(&directory.join(MANIFEST)).ok()?.parse::<Table>().ok().map(Value::Table)
}

fn entries(table: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    table.and_then(Value::as_table).into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_dependencies_are_followed_through_workspaces_targets_and_patches() {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path().canonicalize().expect("it exists");
        for (name, manifest) in [
            (
                "",
                "workspace.dependencies = { a.path = 'a', unused.path = 'unused' }\npatch.crates-io.c.path = 'c'",
            ),
            ("plugin", "dependencies = { a.workspace = true, serde = '1', gone.path = '../gone' }"),
            ("a", "target.'cfg(unix)'.build-dependencies.b.path = '../b'"),
            ("b", "dependencies.a.path = '../a'"),
            ("c", "not TOML"),
            ("unused", ""),
        ] {
            fs::create_dir_all(root.join(name)).expect("a directory");
            fs::write(root.join(name).join(MANIFEST), manifest).expect("a file");
        }
        let expected = [MANIFEST, "a", "b", "c", "plugin"].map(|name| root.join(name));
        assert_eq!(source_paths(&root.join("plugin")).expect("a plugin"), expected.into());
    }
}
