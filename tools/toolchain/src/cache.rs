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
pub fn cache_directory() -> Option<PathBuf> {
    cache_home(|name| env::var_os(name).map(PathBuf::from)).map(|home| home.join("quorate"))
}

/// A file lock that is held while a cache directory is written. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct Lock {
    _file: File,
}

impl Cache {
    pub(crate) fn open() -> Result<Self, BuildError> {
        Self::open_at(cache_directory().ok_or(BuildError::NoCacheDirectory)?)
    }

    pub(crate) fn open_at(root: PathBuf) -> Result<Self, BuildError> {
        create_directory(&root)?;
        Ok(Self { root })
    }

    /// Returns the path of a subdirectory of the cache, which need not exist.
    pub(crate) fn directory(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Acquires the lock file at `path`. If another process holds it, reports `Progress::Waiting` and blocks.
    pub(crate) fn lock(path: &Path, progress: &mut dyn FnMut(Progress<'_>)) -> Result<Lock, BuildError> {
        let io_error = |source| BuildError::Io { operation: "lock", path: path.to_path_buf(), source };
        if let Some(parent) = path.parent() {
            create_directory(parent)?;
        }
        let file = File::options().create(true).truncate(false).write(true).open(path).map_err(io_error)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                progress(Progress::Waiting);
                file.lock().map_err(io_error)?;
            }
            Err(TryLockError::Error(source)) => return Err(io_error(source)),
        }
        Ok(Lock { _file: file })
    }
}

/// Applies the XDG base directory rules, under which an empty or relative value counts as unset.
fn cache_home(variable: impl Fn(&str) -> Option<PathBuf>) -> Option<PathBuf> {
    let absolute = |name: &str| variable(name).filter(|path| path.is_absolute());
    absolute("XDG_CACHE_HOME").or_else(|| absolute("HOME").map(|home| home.join(".cache")))
}

pub(crate) fn create_directory(path: &Path) -> Result<(), BuildError> {
    fs::create_dir_all(path).map_err(|source| BuildError::Io {
        operation: "create the directory",
        path: path.to_path_buf(),
        source,
    })
}

/// Writes a file atomically, through a temporary file and a rename. A path that is not a regular file, such
/// as `/dev/null`, is written directly, because a rename by root would replace it.
pub(crate) fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), BuildError> {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(format!(".{}.part", std::process::id()));
    let temp_path = path.with_file_name(name);
    let io_error = |source| BuildError::Io { operation: "write", path: path.to_path_buf(), source };
    if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return fs::write(path, bytes).map_err(io_error);
    }
    fs::write(&temp_path, bytes).and_then(|()| fs::rename(&temp_path, path)).map_err(|error| {
        // Return the original error. A leftover temporary file is harmless.
        fs::remove_file(&temp_path).ok();
        io_error(error)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_home_follows_xdg_rules() {
        let resolve = |xdg: Option<&str>, home: Option<&str>| {
            let (xdg, home) = (xdg.map(PathBuf::from), home.map(PathBuf::from));
            cache_home(move |name| if name == "HOME" { home.clone() } else { xdg.clone() })
        };
        assert_eq!(resolve(Some("/x"), Some("/home/a")), Some(PathBuf::from("/x")));
        assert_eq!(resolve(Some(""), Some("/home/a")), Some(PathBuf::from("/home/a/.cache")));
        assert_eq!(resolve(Some("relative"), Some("/home/a")), Some(PathBuf::from("/home/a/.cache")));
        assert_eq!(resolve(None, None), None);
    }

    #[test]
    fn contended_lock_blocks_and_reports_waiting() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("deep/lock");
        let held = Cache::lock(&path, &mut |_| panic!("the lock is uncontended")).unwrap();
        let (sender, receiver) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            let second = scope.spawn(|| {
                Cache::lock(&path, &mut |step| sender.send(step == Progress::Waiting).unwrap()).unwrap();
            });
            assert!(receiver.recv().unwrap());
            assert!(!second.is_finished());
            drop(held);
            second.join().unwrap();
        });
    }

    #[test]
    fn atomic_write_to_device_file_writes_in_place_instead_of_replacing_it() {
        let directory = tempfile::tempdir().unwrap();
        let null_link = directory.path().join("nowhere");
        std::os::unix::fs::symlink("/dev/null", &null_link).unwrap();
        write_atomically(&null_link, b"one").unwrap();
        assert_eq!(fs::read_link(&null_link).unwrap(), Path::new("/dev/null"));
    }

    #[test]
    fn file_is_written_atomically() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.wasm");
        write_atomically(&path, b"one").unwrap();
        write_atomically(&path, b"two").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "no temporary file is left");
        // A directory cannot be replaced by a file.
        let occupied = directory.path().join("folder");
        fs::create_dir(&occupied).unwrap();
        assert!(matches!(write_atomically(&occupied, b"x"), Err(BuildError::Io { .. })));
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "no temporary file is left");
    }
}
