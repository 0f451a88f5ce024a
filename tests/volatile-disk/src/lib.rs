//! A disk whose power can be cut: a file system in memory that loses then what nobody had synced.
//!
//! Programs run on it as they are. A cut leaves any state that POSIX allows: of what was written since a
//! file's last sync some sectors are there and others are zeros or old, its length is any between the old one
//! and the new, and names in a folder that was not synced are as they were at some moment since it was.
//!
//! Why not another way: a real file system on a loop device keeps nearly everything, in the order of its
//! journal, and needs a module of the kernel to lose single sectors; a library that is loaded before the
//! program's own sees some of its calls only. The kernel hands every call to this one by FUSE, whose few
//! requests are spoken here: the libraries for it change how half of the workspace is built.
//!
//! It takes Linux, `/dev/fuse`, and the right to mount: `unshare --map-root-user --mount COMMAND` gives that
//! to everybody whose system lets users have namespaces.

mod content;
mod files;
mod random;
mod requests;
mod tree;
mod wire;

pub use tree::Lost;

use files::Files;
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

/// What a power cut takes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// All that was not synced.
    Everything,
    /// Any part of it, which follows from this seed.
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

/// A disk that is mounted as long as this lives.
#[derive(Debug)]
pub struct VolatileDisk {
    // Dropped in this order: the folder can go once nothing is mounted there.
    mounted: Option<Mounted>,
    disk: Arc<Mutex<Disk>>,
    folder: TempDir,
}

impl VolatileDisk {
    /// Mounts an empty disk in a temporary folder.
    ///
    /// # Errors
    /// When that is not allowed here, or not possible.
    pub fn mount() -> io::Result<Self> {
        let folder = TempDir::with_prefix("quorate-volatile-disk-")?;
        let owner = fs::metadata(folder.path())?;
        let disk = Arc::new(Mutex::new(Disk::new([owner.uid(), owner.gid()])));
        let mounted = Some(Mounted::new(folder.path(), disk.clone())?);
        Ok(Self { mounted, disk, folder })
    }

    /// The folder in which it is mounted.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Makes everything last that was written, as systems do by themselves within half a minute.
    pub fn sync(&self) {
        self.disk().tree.sync_all();
    }

    /// From now on a sync succeeds and does nothing.
    pub fn ignore_syncs(&self) {
        self.disk().ignores_syncs = true;
    }

    /// From now on every request fails, and nothing changes on the disk.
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
        disk.sync_fault = Some((Files::new(&disk.tree, directory, extension)?, fault));
        Ok(())
    }

    /// Whether the fault of [`Self::fail_next_sync`] is still to come.
    #[must_use]
    pub fn has_pending_fault(&self) -> bool {
        self.disk().sync_fault.is_some()
    }

    /// Makes only the last file with this extension durable, as a kernel that reorders writes may do. It also works
    /// without power. `directory` is relative to [`Self::path`].
    ///
    /// # Errors
    /// If there is no such file.
    pub fn write_back_last(&self, directory: &Path, extension: &'static str) -> io::Result<()> {
        let tree = &mut self.disk().tree;
        let files = Files::new(tree, directory, extension)?;
        let last = files.list(tree).last().ok_or(io::ErrorKind::NotFound)?;
        Ok(tree.sync(last).and_then(|()| tree.sync(files.directory))?)
    }

    /// Until this is dropped nobody who asks the disk for anything gets an answer. What systems keep in memory
    /// they give all the same.
    #[must_use]
    pub fn freeze(&self) -> Frozen<'_> {
        Frozen(self.disk())
    }

    /// Takes back what the cut does, and mounts what is left. All who used the disk must have ended.
    ///
    /// # Errors
    /// When it cannot be mounted again.
    pub fn restore_power(&mut self, loss: Loss) -> io::Result<Lost> {
        let mut random = match loss {
            Loss::Everything => None,
            Loss::Seeded(seed) => Some(Random::new(seed)),
        };
        let lost = {
            let mut disk = self.disk();
            disk.has_power = true;
            disk.tree.lose(random.as_mut())
        };
        // The kernel remembers what was there before.
        self.mounted = None;
        self.mounted = Some(Mounted::new(self.folder.path(), self.disk.clone())?);
        Ok(lost)
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A disk that answers nobody. Processes that wait for it cannot even be killed.
#[derive(Debug)]
pub struct Frozen<'a>(#[expect(dead_code, reason = "requests wait for the lock")] MutexGuard<'a, Disk>);

#[derive(Debug)]
struct Mounted {
    path: PathBuf,
    answering: Option<JoinHandle<()>>,
}

impl Mounted {
    fn new(path: &Path, disk: Arc<Mutex<Disk>>) -> io::Result<Self> {
        let device = File::options().read(true).write(true).open("/dev/fuse")?;
        let owner = fs::metadata(path)?;
        // The device is the command's standard input.
        let options =
            format!("fd=0,rootmode=40000,user_id={},group_id={},nodev,nosuid", owner.uid(), owner.gid());
        let mut mount = Command::new("mount");
        mount.args(["-i", "-t", "fuse", "-o", &options, "quorate-volatile-disk"]).arg(path);
        let output = mount.stdin(device.try_clone()?).output()?;
        if !output.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
        }
        let answer = move || requests::answer_all(&device, &disk);
        let answering = thread::Builder::new().name("volatile-disk".to_owned()).spawn(answer)?;
        Ok(Self { path: path.to_owned(), answering: Some(answering) })
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let unmount = |how: &[&str]| {
            let output = Command::new("umount").args(how).arg(&self.path).output();
            output.is_ok_and(|output| output.status.success())
        };
        if unmount(&[]) {
            // Requests end with the mount. Whether the thread panicked was told.
            let _ = self.answering.take().map(JoinHandle::join);
        } else {
            // Somebody still uses it, and the thread ends with them.
            unmount(&["--lazy"]);
        }
    }
}
