//! The directories in which a client library is built, so that the checkout stays free of build output.

pub(super) use crate::stamp::write;

use crate::{
    paths,
    stamp::{self, read_tree},
    versions,
};
use anyhow::{Context, Result, ensure};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// The directories of one language.
pub(super) struct Workspace {
    /// `clients/LANGUAGE` in the checkout. Only `generate` writes to it.
    pub(super) source: PathBuf,
    /// An existing directory outside the checkout, for tools, builds and installations.
    pub(super) cache: PathBuf,
}

impl Workspace {
    pub(super) fn new(language: &str) -> Result<Self> {
        let cache = paths::cache()?.join("clients").join(language);
        fs::create_dir_all(&cache).with_context(|| format!("cannot create {}", cache.display()))?;
        Ok(Self { source: paths::checkout().join("clients").join(language), cache })
    }

    /// Updates the copy of the sources in the cache, and returns its directory.
    pub(super) fn copy_sources(&self) -> Result<PathBuf> {
        let copy = self.cache.join("source");
        mirror(&self.source, &copy)?;
        Ok(copy)
    }

    /// Runs `work`, unless `step` last succeeded with the same content of `inputs`.
    ///
    /// Inputs are files or directories, absolute or relative to [`Self::source`]. The code of these tasks is always an
    /// input, because it pins tool versions and flags.
    pub(super) fn run_if_changed(
        &self,
        step: &str,
        inputs: &[impl AsRef<Path>],
        work: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let name = self.source.file_name().unwrap_or_default();
        let tasks = paths::checkout().join("xtask/src/clients").join(name);
        let tasks = [tasks.with_extension("rs"), tasks].into_iter().filter(|path| path.exists());
        let inputs: Vec<_> = inputs.iter().map(|input| self.source.join(input)).chain(tasks).collect();
        // A stamp ignores the name of an input, but renaming a module can break its imports.
        let names: Vec<_> =
            inputs.iter().filter_map(|input| input.strip_prefix(paths::checkout()).ok()).collect();
        let context = format!("{} {names:?}", versions::of(&name.to_string_lossy()));
        stamp::run_if_changed(&self.cache.join(format!("{step}.stamp")), &context, inputs, work)
    }
}

/// Returns the import root of the API's `.proto` files.
pub(super) fn protos() -> PathBuf {
    paths::checkout().join("proto/proto")
}

/// Synchronizes the directory `to` with `from`. Unchanged files and build output are left alone, so builds in
/// `to` stay incremental.
pub(super) fn mirror(from: &Path, to: &Path) -> Result<()> {
    let mut old = if to.exists() { read_tree(to)? } else { BTreeMap::new() };
    for (path, content) in read_tree(from)? {
        if old.remove(&path).as_ref() != Some(&content) {
            write(&to.join(path), content)?;
        }
    }
    old.into_keys().map(|path| to.join(path)).try_for_each(|path| {
        fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))
    })
}

/// Fails unless the `committed` file or directory has the same content as the freshly `generated` one.
pub(super) fn ensure_fresh(generated: &Path, committed: &Path) -> Result<()> {
    ensure!(
        read_tree(generated)? == read_tree(committed)?,
        "{} is out of date; run `cargo xtask clients generate`",
        committed.display()
    );
    Ok(())
}

/// Creates an empty directory, replacing any existing one.
pub(super) fn recreate(directory: &Path) -> Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory).with_context(|| format!("cannot remove {}", directory.display()))?;
    }
    fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workspace(root: &Path) -> Workspace {
        Workspace { source: root.join("go"), cache: root.join("cache") }
    }

    #[test]
    fn copy_drops_deleted_sources_and_keeps_build_output() {
        let root = tempfile::tempdir().unwrap();
        let workspace = workspace(root.path());
        write(&workspace.source.join("src/old"), "1").unwrap();
        let copy = workspace.copy_sources().unwrap();
        write(&copy.join("target/output"), "2").unwrap();
        fs::rename(workspace.source.join("src/old"), workspace.source.join("src/new")).unwrap();
        assert!(ensure_fresh(&workspace.source, &copy).is_err());

        workspace.copy_sources().unwrap();
        ensure_fresh(&workspace.source, &copy).unwrap();
        assert!(copy.join("target/output").exists());
    }

    #[test]
    fn step_reruns_after_change_or_failure() {
        let root = tempfile::tempdir().unwrap();
        let workspace = workspace(root.path());
        let runs = |content: &str, succeeds: bool| {
            write(&workspace.source.join("file"), content).unwrap();
            let mut ran = false;
            let result = workspace.run_if_changed("step", &["."], || {
                ran = true;
                succeeds.then_some(()).context("failed")
            });
            assert_eq!(result.is_ok(), succeeds);
            ran
        };
        assert!(runs("a", true));
        assert!(!runs("a", true));
        assert!(runs("b", false));
        assert!(runs("a", true));
    }
}
