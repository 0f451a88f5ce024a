//! An in-memory file system that simulates power failures by discarding unsynced data.
//!
//! Programs run on it unmodified. A power cut can leave any state that POSIX allows. Of the data written
//! since a file's last sync, some sectors survive, and others contain zeros or old data. The file's length is
//! anywhere between the old and the new one. The entries of an unsynced directory revert to some point since
//! its last sync.
//!
//! The alternatives are weaker. A real file system on a loop device preserves nearly everything, in journal
//! order, and needs a kernel module to lose single sectors. An `LD_PRELOAD` library intercepts only some
//! calls. FUSE receives every call. This crate implements the few FUSE requests itself, because the FUSE
//! libraries would change how half of the workspace is built.
//!
//! It requires Linux, `/dev/fuse`, and permission to mount. `unshare --map-root-user --mount COMMAND`
//! provides that permission on systems that allow unprivileged user namespaces.

mod content;
mod files;
mod random;
mod requests;
mod tree;
mod wire;

pub use tree::LostChanges;

use files::FileSelector;
use random::Random;
use requests::Disk;
use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
};
use tempfile::TempDir;

/// Which unsynced changes a power cut loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// All unsynced changes.
    Everything,
    /// A random subset, determined by this seed.
    Seeded(u64),
}

/// The reason why a sync fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFault {
    /// This sync returns an I/O error, and later requests succeed.
    Error,
    /// The power is cut.
    PowerCut,
}

/// A simulated disk, which stays mounted until it is dropped.
#[derive(Debug)]
pub struct VolatileDisk {
    // Declared first, so that the disk is unmounted before its directory is deleted.
    mounted: Option<Mount>,
    disk: Arc<Mutex<Disk>>,
    directory: TempDir,
}

impl VolatileDisk {
    /// Mounts an empty disk in a temporary directory.
    ///
    /// # Errors
    /// If mounting is not permitted or FUSE is unavailable.
    pub fn mount() -> io::Result<Self> {
        let directory = TempDir::with_prefix("quorate-volatile-disk-")?;
        let owner = fs::metadata(directory.path())?;
        let disk = Arc::new(Mutex::new(Disk::new([owner.uid(), owner.gid()])));
        let mounted = Some(Mount::new(directory.path(), disk.clone())?);
        Ok(Self { mounted, disk, directory })
    }

    /// Returns the mount point.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Makes all writes durable, as a kernel's periodic writeback does within about 30 seconds.
    pub fn sync(&self) {
        self.disk().tree.sync_all();
    }

    /// Makes later syncs succeed without persisting anything.
    pub fn ignore_syncs(&self) {
        self.disk().ignores_syncs = true;
    }

    /// Cuts the power: later requests fail, and the disk no longer changes.
    pub fn cut_power(&self) {
        self.disk().has_power = false;
    }

    /// Makes the next sync of a file with this extension fail. `directory` is relative to [`Self::path`].
    ///
    /// # Errors
    /// If the directory does not exist.
    pub fn fail_next_sync(
        &self,
        directory: &Path,
        extension: &'static str,
        fault: SyncFault,
    ) -> io::Result<()> {
        let mut disk = self.disk();
        disk.sync_fault = Some((FileSelector::new(&disk.tree, directory, extension)?, fault));
        Ok(())
    }

    /// Returns whether the fault of [`Self::fail_next_sync`] has not been triggered yet.
    #[must_use]
    pub fn has_pending_fault(&self) -> bool {
        self.disk().sync_fault.is_some()
    }

    /// Makes only one file durable: of the files with this extension, the one whose name sorts last. A kernel
    /// that reorders writes may do the same. This also works after a power cut. `directory` is relative to
    /// [`Self::path`].
    ///
    /// # Errors
    /// If there is no such file.
    pub fn write_back_last(&self, directory: &Path, extension: &'static str) -> io::Result<()> {
        let tree = &mut self.disk().tree;
        let files = FileSelector::new(tree, directory, extension)?;
        let last = files.list(tree).last().ok_or(io::ErrorKind::NotFound)?;
        Ok(tree.sync(last).and_then(|()| tree.sync(files.directory))?)
    }

    /// Blocks all requests to the disk until the guard is dropped. The kernel still serves data from its
    /// caches.
    #[must_use]
    pub fn freeze(&self) -> FreezeGuard<'_> {
        FreezeGuard(self.disk())
    }

    /// Discards the unsynced changes that `loss` selects, and remounts the disk. All processes that used the
    /// disk must have exited.
    ///
    /// # Errors
    /// If remounting fails.
    pub fn restore_power(&mut self, loss: Loss) -> io::Result<LostChanges> {
        let mut random = match loss {
            Loss::Everything => None,
            Loss::Seeded(seed) => Some(Random::new(seed)),
        };
        let lost = {
            let mut disk = self.disk();
            disk.has_power = true;
            disk.tree.lose_unsynced(random.as_mut())
        };
        // Remount to drop the kernel's caches.
        self.mounted = None;
        self.mounted = Some(Mount::new(self.directory.path(), self.disk.clone())?);
        Ok(lost)
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A guard that blocks all requests to the disk. Processes that wait for the disk cannot even be killed.
#[derive(Debug)]
pub struct FreezeGuard<'a>(#[expect(dead_code, reason = "requests wait for the lock")] MutexGuard<'a, Disk>);

#[derive(Debug)]
struct Mount {
    path: PathBuf,
    server_thread: Option<JoinHandle<()>>,
}

impl Mount {
    fn new(path: &Path, disk: Arc<Mutex<Disk>>) -> io::Result<Self> {
        let device = File::options().read(true).write(true).open("/dev/fuse")?;
        let owner = fs::metadata(path)?;
        // `fd=0` because the FUSE device is passed as the standard input of `mount`.
        let options =
            format!("fd=0,rootmode=40000,user_id={},group_id={},nodev,nosuid", owner.uid(), owner.gid());
        let mut mount = Command::new("mount");
        mount.args(["-i", "-t", "fuse", "-o", &options, "quorate-volatile-disk"]).arg(path);
        let output = mount.stdin(device.try_clone()?).output()?;
        if !output.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
        }
        let serve = move || requests::serve(&device, &disk);
        let server_thread = thread::Builder::new().name("volatile-disk".to_owned()).spawn(serve)?;
        Ok(Self { path: path.to_owned(), server_thread: Some(server_thread) })
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let unmount = |flags: &[&str]| {
            let output = Command::new("umount").args(flags).arg(&self.path).output();
            output.is_ok_and(|output| output.status.success())
        };
        if unmount(&[]) {
            // Unmounting ends the server thread. If it panicked, the panic has already been printed.
            let _ = self.server_thread.take().map(JoinHandle::join);
        } else {
            // The mount is still in use. The thread exits when its last user does.
            unmount(&["--lazy"]);
        }
    }
}
