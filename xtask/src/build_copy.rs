//! Runs development builds in a copy of the sources, which is synchronized by content.
//!
//! Cargo rebuilds a crate whose files have new timestamps, and tests embed the paths of their packages. The copy has
//! a fixed path, and only changed files are written to it. So a fresh clone in which `host/api` differs rebuilds only
//! that crate and its dependents, and all other binaries stay identical, which keeps their cached test results
//! valid. The copy has no git history, so a commit alone rebuilds nothing. Edits during a run do not affect it.

use crate::{cargo::print_progress, paths};
use anyhow::{Context, Result, ensure};
use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    fs::{self, File},
    io,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    sync::RwLock,
};

/// The history, and the output of tools. They are neither copied nor removed from the copy.
const NOT_SOURCES: [&str; 6] = [".git", ".venv", "__pycache__", "node_modules", "quorate-dev", "target"];
/// The environment variables with which tests rewrite generated files.
const REWRITE_VARIABLES: [&str; 3] = ["QUORATE_RECORD", "QUORATE_UPDATE_BINDINGS", "QUORATE_WRITE_DOCS"];

static CURRENT: RwLock<Option<&'static Path>> = RwLock::new(None);

/// Returns the copy while [`within`] runs.
pub(crate) fn current() -> Option<&'static Path> {
    *CURRENT.read().expect("the lock is not poisoned")
}

/// Updates the copy, and runs `work` with it as [`paths::checkout`]. Other commands wait meanwhile.
pub(crate) fn within<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    run(REWRITE_VARIABLES.iter().any(|name| env::var_os(name).is_some()), work)
}

/// Like [`within`], but copies the files that `work` changes back to the repository.
pub(crate) fn editing<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    run(true, work)
}

fn run<T>(copies_back: bool, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let copy = paths::cache()?.join("source");
    fs::create_dir_all(&copy).with_context(|| format!("cannot create {}", copy.display()))?;
    let copy: &'static Path = Box::leak(copy.canonicalize()?.into_boxed_path());
    let lock = File::create(copy.with_extension("lock")).context("cannot create the build lock")?;
    if lock.try_lock().is_err() {
        print_progress(&format!("waiting for another command that builds in {}", copy.display()));
        lock.lock().context("cannot acquire the build lock")?;
    }
    synchronize(paths::repository(), copy)?;
    *CURRENT.write().expect("the lock is not poisoned") = Some(copy);
    let result = if copies_back { copying_back(copy, paths::repository(), work) } else { work() };
    *CURRENT.write().expect("the lock is not poisoned") = None;
    result
}

/// Runs `work`, and then repeats its changes in the repository, even if it has failed. Files that the developer has
/// edited meanwhile are left alone.
fn copying_back<T>(copy: &Path, repository: &Path, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let read = || -> Result<BTreeMap<_, _>> {
        list(copy)?.into_iter().map(|path| Ok((path.clone(), Content::read(&copy.join(path))?))).collect()
    };
    let before = read()?;
    let result = work();
    let after = read()?;
    let changed = before.keys().chain(after.keys()).filter(|path| before.get(*path) != after.get(*path));
    let mut conflicts = Vec::new();
    for path in changed.collect::<BTreeSet<_>>() {
        let original = repository.join(path);
        if Content::read(&original).ok().as_ref() != before.get(path) {
            conflicts.push(path);
            continue;
        }
        print_progress(&format!("updating {}", path.display()));
        match after.get(path) {
            Some(content) => content.write(&original)?,
            None => {
                fs::remove_file(&original).with_context(|| format!("cannot remove {}", path.display()))?;
            }
        }
    }
    ensure!(
        conflicts.is_empty(),
        "{conflicts:?} changed during the run, and were not updated; run the command again"
    );
    result
}

fn synchronize(from: &Path, to: &Path) -> Result<()> {
    let sources = list(from)?;
    for deleted in list(to)?.difference(&sources) {
        let path = to.join(deleted);
        fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
        // This stops at the first directory that is not empty.
        path.ancestors().skip(1).take_while(|parent| *parent != to).try_for_each(fs::remove_dir).ok();
    }
    for path in sources {
        let (content, copy) = (Content::read(&from.join(&path))?, to.join(path));
        if !Content::read(&copy).is_ok_and(|copied| copied == content) {
            content.write(&copy)?;
        }
    }
    Ok(())
}

/// Returns the relative paths of the source files and symbolic links below `root`.
pub(crate) fn list(root: &Path) -> Result<BTreeSet<PathBuf>> {
    // Some CI systems keep caches inside the checkout.
    let is_cache = |path: &Path| {
        let cargo_home = env::var_os("CARGO_HOME").map(PathBuf::from);
        path.join("CACHEDIR.TAG").exists()
            || paths::cache().into_iter().chain(cargo_home).any(|cache| cache.starts_with(path))
    };
    let (mut found, mut pending) = (BTreeSet::new(), vec![root.to_owned()]);
    while let Some(directory) = pending.pop() {
        for entry in
            fs::read_dir(&directory).with_context(|| format!("cannot list {}", directory.display()))?
        {
            let entry = entry?;
            let (path, kind) = (entry.path(), entry.file_type()?);
            if NOT_SOURCES.iter().any(|name| entry.file_name() == *name) {
                continue;
            }
            if kind.is_file() || kind.is_symlink() {
                found.insert(path.strip_prefix(root)?.to_owned());
            } else if kind.is_dir() && !is_cache(&path) {
                pending.push(path);
            }
        }
    }
    Ok(found)
}

/// Returns the relative paths of the checkout's source files that have one of these extensions.
pub(crate) fn with_extensions(extensions: &[&str]) -> Result<BTreeSet<PathBuf>> {
    let mut files = list(paths::checkout())?;
    files.retain(|file| extensions.iter().any(|wanted| file.extension().unwrap_or_default() == *wanted));
    Ok(files)
}

/// What git records of a file.
#[derive(Debug, PartialEq, Eq)]
enum Content {
    File { bytes: Vec<u8>, is_executable: bool },
    Link(PathBuf),
}

impl Content {
    fn read(path: &Path) -> Result<Self> {
        let read = || -> io::Result<Self> {
            let metadata = path.symlink_metadata()?;
            if metadata.is_symlink() {
                return path.read_link().map(Self::Link);
            }
            Ok(Self::File {
                bytes: fs::read(path)?,
                is_executable: metadata.permissions().mode() & 0o100 != 0,
            })
        };
        read().with_context(|| format!("cannot read {}", path.display()))
    }

    fn write(&self, path: &Path) -> Result<()> {
        let write = || {
            fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)).ok();
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            match self {
                Self::Link(target) => symlink(target, path),
                Self::File { bytes, is_executable } => {
                    fs::write(path, bytes)?;
                    fs::set_permissions(
                        path,
                        fs::Permissions::from_mode(if *is_executable { 0o755 } else { 0o644 }),
                    )
                }
            }
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stamp::write;
    use std::time::UNIX_EPOCH;
    use tempfile::TempDir;

    fn tree(files: &[(&str, &str)]) -> TempDir {
        let root = TempDir::new().unwrap();
        for (path, text) in files {
            write(&root.path().join(path), text).unwrap();
            File::open(root.path().join(path)).unwrap().set_modified(UNIX_EPOCH).unwrap();
        }
        root
    }

    #[test]
    fn only_changed_files_get_new_timestamps() {
        let from = tree(&[
            ("same", "1"),
            ("edited", "2"),
            ("script", "3"),
            ("now/directory", "4"),
            (".git/HEAD", ""),
        ]);
        let to = tree(&[
            ("same", "1"),
            ("edited", "0"),
            ("script", "3"),
            ("now", ""),
            ("old/a", ""),
            ("target/b", ""),
        ]);
        let (from, to) = (from.path(), to.path());
        symlink("now", from.join("link")).unwrap();
        fs::set_permissions(from.join("script"), fs::Permissions::from_mode(0o700)).unwrap();

        synchronize(from, to).unwrap();
        for path in ["same", "edited", "script", "now/directory", "link"] {
            assert_eq!(Content::read(&to.join(path)).unwrap(), Content::read(&from.join(path)).unwrap());
            let is_untouched = to.join(path).metadata().unwrap().modified().unwrap() == UNIX_EPOCH;
            assert_eq!(is_untouched, path == "same", "{path}");
        }
        assert_eq!(["old", ".git", "target/b"].map(|path| to.join(path).exists()), [false, false, true]);
    }

    #[test]
    fn copying_back_keeps_concurrent_edits() {
        let repository = tree(&[("page", "old"), ("code", "edited meanwhile")]);
        let copy = tree(&[("page", "old"), ("code", "old")]);
        let rewrite = || ["page", "code"].iter().try_for_each(|path| write(&copy.path().join(path), "new"));
        let error = copying_back(copy.path(), repository.path(), rewrite).unwrap_err();
        assert!(error.to_string().starts_with(r#"["code"] changed"#), "{error}");
        let texts = ["page", "code"].map(|path| fs::read_to_string(repository.path().join(path)).unwrap());
        assert_eq!(texts, ["new", "edited meanwhile"]);
    }
}
