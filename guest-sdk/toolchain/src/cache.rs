//! Manages the directory that caches build outputs, and the locks that let concurrent builds share it.

use crate::error::BuildError;
use crate::progress::Progress;
use std::env;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

/// The build cache in `${XDG_CACHE_HOME:-~/.cache}/quorate`.
#[derive(Clone, Debug)]
pub(crate) struct Cache {
    root: PathBuf,
}

/// Returns `${XDG_CACHE_HOME:-~/.cache}/quorate`, which holds only files that can be rebuilt. Returns `None`
/// if neither variable is set to an absolute path.
#[must_use]
pub fn cache_folder() -> Option<PathBuf> {
    cache_home(|name| env::var_os(name).map(PathBuf::from)).map(|home| home.join("quorate"))
}

/// A file lock that is held while a cache directory is written. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct Lock {
    _file: File,
}

impl Cache {
    pub(crate) fn open() -> Result<Self, BuildError> {
        Self::at(cache_folder().ok_or(BuildError::NoCacheFolder)?)
    }

    pub(crate) fn at(root: PathBuf) -> Result<Self, BuildError> {
        create_folder(&root)?;
        Ok(Self { root })
    }

    /// Returns the path of a subdirectory of the cache, which need not exist.
    pub(crate) fn folder(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Acquires the lock file at `path`. If another process holds it, reports `Progress::Waiting` and blocks.
    pub(crate) fn lock(path: &Path, progress: &mut dyn FnMut(Progress<'_>)) -> Result<Lock, BuildError> {
        let failed = |source| BuildError::Io { what: "lock", path: path.to_path_buf(), source };
        if let Some(parent) = path.parent() {
            create_folder(parent)?;
        }
        let file = File::options().create(true).truncate(false).write(true).open(path).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                progress(Progress::Waiting);
                file.lock().map_err(failed)?;
            }
            Err(TryLockError::Error(source)) => return Err(failed(source)),
        }
        Ok(Lock { _file: file })
    }
}

/// Applies the XDG base directory rules, under which an empty or relative value counts as unset.
fn cache_home(variable: impl Fn(&str) -> Option<PathBuf>) -> Option<PathBuf> {
    let absolute = |name: &str| variable(name).filter(|path| path.is_absolute());
    absolute("XDG_CACHE_HOME").or_else(|| absolute("HOME").map(|home| home.join(".cache")))
}

pub(crate) fn create_folder(path: &Path) -> Result<(), BuildError> {
    fs::create_dir_all(path).map_err(|source| BuildError::Io {
        what: "create the directory",
        path: path.to_path_buf(),
        source,
    })
}

/// Writes a file atomically, through a temporary file and a rename. A path that is not a regular file, such
/// as `/dev/null`, is written directly, because a rename by root would replace it.
pub(crate) fn write_whole(path: &Path, bytes: &[u8]) -> Result<(), BuildError> {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(format!(".{}.part", std::process::id()));
    let part = path.with_file_name(name);
    let failed = |source| BuildError::Io { what: "write", path: path.to_path_buf(), source };
    if fs::metadata(path).is_ok_and(|there| !there.is_file()) {
        return fs::write(path, bytes).map_err(failed);
    }
    fs::write(&part, bytes).and_then(|()| fs::rename(&part, path)).map_err(|error| {
        // Return the original error. A leftover temporary file is harmless.
        fs::remove_file(&part).ok();
        failed(error)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_follows_the_xdg_rules() {
        let with = |xdg: Option<&str>, home: Option<&str>| {
            let (xdg, home) = (xdg.map(PathBuf::from), home.map(PathBuf::from));
            cache_home(move |name| if name == "HOME" { home.clone() } else { xdg.clone() })
        };
        assert_eq!(with(Some("/x"), Some("/home/a")), Some(PathBuf::from("/x")));
        assert_eq!(with(Some(""), Some("/home/a")), Some(PathBuf::from("/home/a/.cache")));
        assert_eq!(with(Some("relative"), Some("/home/a")), Some(PathBuf::from("/home/a/.cache")));
        assert_eq!(with(None, None), None);
    }

    #[test]
    fn a_second_taker_of_a_lock_waits_and_says_so() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/lock");
        let held = Cache::lock(&path, &mut |_| panic!("the lock is uncontended")).unwrap();
        let (told, heard) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            let second = scope.spawn(|| {
                Cache::lock(&path, &mut |step| told.send(step == Progress::Waiting).unwrap()).unwrap();
            });
            assert!(heard.recv().unwrap());
            assert!(!second.is_finished());
            drop(held);
            second.join().unwrap();
        });
    }

    #[test]
    fn a_device_is_written_to_and_no_file_takes_its_place() {
        let folder = tempfile::tempdir().unwrap();
        let nowhere = folder.path().join("nowhere");
        std::os::unix::fs::symlink("/dev/null", &nowhere).unwrap();
        write_whole(&nowhere, b"one").unwrap();
        assert_eq!(fs::read_link(&nowhere).unwrap(), Path::new("/dev/null"));
    }

    #[test]
    fn a_file_is_written_whole_or_not_at_all() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.wasm");
        write_whole(&path, b"one").unwrap();
        write_whole(&path, b"two").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "no temporary file is left");
        // A directory cannot be replaced by a file.
        let taken = folder.path().join("folder");
        fs::create_dir(&taken).unwrap();
        assert!(matches!(write_whole(&taken, b"x"), Err(BuildError::Io { .. })));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2, "no temporary file is left");
    }
}
