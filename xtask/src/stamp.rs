//! Skips a build or a check whose inputs have not changed.
//!
//! Stamps hash contents, not paths or modification times, so they stay valid in a new clone.

use anyhow::{Context, Result};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// Output that tools leave among the sources when a developer runs them directly.
const IGNORED: [&str; 9] = [
    ".mypy_cache",
    ".pytest_cache",
    ".ruff_cache",
    ".venv",
    "__pycache__",
    "build",
    "dist",
    "node_modules",
    "target",
];

/// Returns a digest of `text` and of the content of `inputs`, which are files or directories.
pub(crate) fn digest(text: &str, inputs: impl IntoIterator<Item = PathBuf>) -> Result<String> {
    let mut digest = Sha256::new_with_prefix(text);
    for input in inputs {
        for (path, content) in read_tree(&input)? {
            digest.update(format!("\0{}\0{}\0", path.display(), content.len()));
            digest.update(content);
        }
    }
    Ok(format!("{:x}", digest.finalize()))
}

/// Runs `work`, unless the file `stamp` records that it last succeeded with the same `versions` of its tools and the
/// same content of `inputs`.
pub(crate) fn run_if_changed(
    stamp: &Path,
    versions: &str,
    inputs: impl IntoIterator<Item = PathBuf>,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let digest = digest(versions, inputs)?;
    if fs::read_to_string(stamp).is_ok_and(|stored| stored == digest) {
        return Ok(());
    }
    // A step that fails halfway has invalidated its previous output.
    write(stamp, "")?;
    work()?;
    write(stamp, digest)
}

/// Writes a file, and creates its parent directories.
pub(crate) fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(path, content))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// Reads the files at or below `root`, keyed by relative path. Leaves out [`IGNORED`] directories.
pub(crate) fn read_tree(root: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut files = BTreeMap::new();
    let mut pending = vec![root.to_owned()];
    while let Some(path) = pending.pop() {
        let failed = || format!("cannot read {}", path.display());
        if !path.is_dir() {
            files.insert(path.strip_prefix(root)?.to_owned(), fs::read(&path).with_context(failed)?);
            continue;
        }
        for entry in fs::read_dir(&path).with_context(failed)? {
            let entry = entry.with_context(failed)?;
            if !IGNORED.iter().any(|name| entry.file_name() == *name) {
                pending.push(entry.path());
            }
        }
    }
    Ok(files)
}
