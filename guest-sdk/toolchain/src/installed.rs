//! Installs npm and PyPI packages into the cache, at the exact versions of a lock file.

use crate::cache::{Cache, create_folder};
use crate::error::BuildError;
use crate::progress::Progress;
use sha2::{Digest, Sha256};
use std::fs;
use std::path::{Path, PathBuf};

/// The marker file that is written once an installation is complete.
const COMPLETE: &str = ".complete";

/// Returns the cache directory for the packages of the lock file `lock`, and calls `install` to populate it
/// if necessary. `extra_key` covers any other input of the installation, such as the interpreter's version.
pub(crate) fn installed(
    cache: &Cache,
    what: &'static str,
    lock: &str,
    with: &str,
    progress: &mut dyn FnMut(Progress<'_>),
    install: impl FnOnce(&Path) -> Result<(), BuildError>,
) -> Result<PathBuf, BuildError> {
    let digest = Sha256::new().chain_update(lock).chain_update(with).finalize();
    let key: String = digest.iter().take(6).map(|byte| format!("{byte:02x}")).collect();
    let folders = cache.folder("toolchains");
    let folder = folders.join(format!("{what}-{key}"));
    let complete = folder.join(COMPLETE);
    if complete.is_file() {
        return Ok(folder);
    }
    let _lock = Cache::lock(&folders.join(format!("{what}-{key}.lock")), progress)?;
    // The previous holder of the lock may have completed the installation.
    if complete.is_file() {
        return Ok(folder);
    }
    progress(Progress::Installing(what));
    if folder.exists() {
        let failed = |source| BuildError::Io { what: "remove", path: folder.clone(), source };
        fs::remove_dir_all(&folder).map_err(failed)?;
    }
    create_folder(&folder)?;
    install(&folder)?;
    fs::write(&complete, lock).map_err(|source| BuildError::Io { what: "write", path: complete, source })?;
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_half_installed_is_installed_anew() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::at(folder.path().to_path_buf()).unwrap();
        let run = |lock: &str, fails: bool| {
            let mut ran = false;
            let outcome = installed(&cache, "t", lock, "", &mut |_| {}, |folder| {
                ran = true;
                assert_eq!(fs::read_dir(folder).unwrap().count(), 0, "an earlier attempt leaves no files");
                fs::write(folder.join("package"), lock).unwrap();
                if fails { Err(BuildError::NoCacheFolder) } else { Ok(()) }
            });
            (ran, outcome)
        };
        assert!(run("1", true).1.is_err());
        let (ran, one) = run("1", false);
        assert!(ran);
        let (ran, again) = run("1", false);
        assert!(!ran);
        assert_eq!(one.unwrap(), again.unwrap());
        assert!(run("2", false).0, "a different lock file gets a different directory");
    }
}
