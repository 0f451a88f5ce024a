//! Installs npm and PyPI packages into the cache, at the exact versions of a lock file.

use crate::cache::{Cache, create_directory};
use crate::error::BuildError;
use crate::progress::Progress;
use sha2::{Digest, Sha256};
use std::fs;
use std::path::{Path, PathBuf};

/// The marker file that is written once an installation is complete.
const COMPLETE_MARKER: &str = ".complete";

/// Returns the cache directory for the packages of the lock file `lock`, and calls `install` to populate it
/// if necessary. `extra_key` covers any other input of the installation, such as the interpreter's version.
pub(crate) fn ensure_installed(
    cache: &Cache,
    name: &'static str,
    lock: &str,
    extra_key: &str,
    progress: &mut dyn FnMut(Progress<'_>),
    install: impl FnOnce(&Path) -> Result<(), BuildError>,
) -> Result<PathBuf, BuildError> {
    let digest = Sha256::new().chain_update(lock).chain_update(extra_key).finalize();
    let key = format!("{digest:.12x}");
    let directories = cache.directory("toolchains");
    let directory = directories.join(format!("{name}-{key}"));
    let marker = directory.join(COMPLETE_MARKER);
    if marker.is_file() {
        return Ok(directory);
    }
    let _lock = Cache::lock(&directories.join(format!("{name}-{key}.lock")), progress)?;
    // The previous holder of the lock may have completed the installation.
    if marker.is_file() {
        return Ok(directory);
    }
    progress(Progress::Installing(name));
    if directory.exists() {
        let io_error = |source| BuildError::Io { operation: "remove", path: directory.clone(), source };
        fs::remove_dir_all(&directory).map_err(io_error)?;
    }
    create_directory(&directory)?;
    install(&directory)?;
    fs::write(&marker, lock).map_err(|source| BuildError::Io { operation: "write", path: marker, source })?;
    Ok(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_installation_is_redone() {
        let directory = tempfile::tempdir().unwrap();
        let cache = Cache::open_at(directory.path().to_path_buf()).unwrap();
        let run = |lock: &str, fails: bool| {
            let mut ran = false;
            let outcome = ensure_installed(&cache, "t", lock, "", &mut |_| {}, |directory| {
                ran = true;
                assert_eq!(fs::read_dir(directory).unwrap().count(), 0, "an earlier attempt leaves no files");
                fs::write(directory.join("package"), lock).unwrap();
                if fails { Err(BuildError::NoCacheDirectory) } else { Ok(()) }
            });
            (ran, outcome)
        };
        assert!(run("1", true).1.is_err());
        let (ran, first) = run("1", false);
        assert!(ran);
        let (ran, second) = run("1", false);
        assert!(!ran);
        assert_eq!(first.unwrap(), second.unwrap());
        assert!(run("2", false).0, "a different lock file gets a different directory");
    }
}
