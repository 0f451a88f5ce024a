//! Manages one group's snapshot directory: recovery after a crash, installation, and removal of obsolete
//! snapshots.

use super::{
    manifest::{Form, MANIFEST_BYTES_MAX, Manifest, TableFiles},
    snapshot_dir::{DATA, MANIFEST, SnapshotDir, table},
    snapshot_index::{Finished, Origin, SnapshotIndex},
};
use crate::{
    StorageError,
    damage::corruption,
    disk::{create_directory, list_names, remove_directory, sync_directory},
    directory::DirectoryLock,
};
use quorate_replica::ports::{SnapshotHeader, SnapshotInfo};
use quorate_types::GroupId;
use std::{
    fmt, fs,
    io::Read,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

/// One group's snapshot directory, with an in-memory index of its contents.
pub(super) struct GroupFolder {
    pub(super) path: PathBuf,
    pub(super) group: GroupId,
    kept: Arc<AtomicUsize>,
    snapshots: Mutex<SnapshotIndex>,
    folder_lock: Arc<DirectoryLock>,
}

impl GroupFolder {
    pub(super) fn open(
        path: PathBuf,
        group: GroupId,
        kept: Arc<AtomicUsize>,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StorageError> {
        let mut snapshots = SnapshotIndex::default();
        let mut superseded = Vec::new();
        if path.is_dir() {
            for name in list_names(&path)? {
                let Some(dir) = SnapshotDir::of(&name) else {
                    tracing::warn!(%group, name, "ignoring an unexpected entry in the snapshot directory");
                    continue;
                };
                let folder = path.join(&name);
                match dir {
                    SnapshotDir::Taking { number }
                    | SnapshotDir::Removed { number }
                    | SnapshotDir::Reading { number } => {
                        snapshots.number = snapshots.number.max(number);
                        remove_directory(&folder)?;
                    }
                    SnapshotDir::Incoming { .. } => {
                        if read_manifest(&folder, group).is_err() {
                            remove_directory(&folder)?;
                        }
                    }
                    SnapshotDir::Finished { index, generation } => {
                        snapshots.number = snapshots.number.max(generation);
                        match check_finished(&folder, group, index) {
                            Ok(manifest) => {
                                let manifest = Arc::new(manifest);
                                let finished = Finished { dir, manifest, origin: Origin::Own };
                                superseded.extend(snapshots.add(index, finished));
                            }
                            Err(what) => {
                                tracing::warn!(%group, index, what, "ignoring a damaged snapshot");
                                snapshots.damaged.push(folder);
                            }
                        }
                    }
                }
            }
        }
        let store = Self { path, group, kept, snapshots: Mutex::new(snapshots), folder_lock: lock };
        let mut snapshots = store.lock();
        for dir in superseded {
            store.remove(&mut snapshots, &dir.path(&store.path))?;
        }
        drop(snapshots);
        Ok(store)
    }

    pub(super) fn list(&self) -> Vec<SnapshotInfo> {
        self.lock().finished.values().map(|finished| finished.manifest.info.clone()).collect()
    }

    pub(super) fn latest(&self) -> Option<SnapshotInfo> {
        self.lock().latest().map(|finished| finished.manifest.info.clone())
    }

    pub(super) fn latest_bytes(&self) -> Option<u64> {
        self.lock().latest().map(|finished| finished.manifest.info.bytes)
    }

    pub(super) fn remove_at(&self, index: u64) -> Result<(), StorageError> {
        let mut snapshots = self.lock();
        let Some(finished) = snapshots.finished.remove(&index) else { return Ok(()) };
        self.remove(&mut snapshots, &finished.dir.path(&self.path))
    }

    pub(super) fn remove_through(&self, index: u64) -> Result<(), StorageError> {
        let mut snapshots = self.lock();
        let redundant = snapshots.extract(|at, _| at <= index);
        let mut folders: Vec<_> = redundant.iter().map(|finished| finished.dir.path(&self.path)).collect();
        folders.append(&mut snapshots.damaged);
        let retired: Vec<_> = folders.iter().map(|folder| self.retire(&mut snapshots, folder)).collect();
        // Deleting gigabytes is slow, and the apply thread needs the lock.
        drop(snapshots);
        if !retired.is_empty() {
            // Otherwise a power failure could undo a rename and keep some deletions, which looks like damage.
            sync_directory(&self.path)?;
        }
        retired.into_iter().try_for_each(|folder| remove_directory(&folder?))
    }

    pub(super) fn remove_foreign(
        &self,
        belongs: impl Fn(&SnapshotInfo) -> bool,
    ) -> Result<Vec<u64>, StorageError> {
        let mut snapshots = self.lock();
        let foreign = snapshots.extract(|_, finished| !belongs(&finished.manifest.info));
        for finished in &foreign {
            self.remove(&mut snapshots, &finished.dir.path(&self.path))?;
        }
        Ok(foreign.iter().map(|finished| finished.manifest.index()).collect())
    }

    /// Counts another delivery of a snapshot that is already here. Returns `None` if it has been removed, or
    /// its header differs.
    pub(super) fn deliver_again(&self, index: u64, header: &SnapshotHeader) -> Option<SnapshotInfo> {
        let mut snapshots = self.lock();
        let finished = snapshots.finished.get_mut(&index)?;
        // Equal headers imply the same state, in whatever form it is stored.
        if finished.manifest.info.header != *header {
            return None;
        }
        if let Origin::Received { deliveries } = &mut finished.origin {
            *deliveries += 1;
        }
        Some(finished.manifest.info.clone())
    }

    /// Releases one delivery of the received snapshot at `index`, and removes the snapshot once Raft has
    /// declined them all.
    pub(super) fn remove_unused(&self, index: u64) -> Result<(), StorageError> {
        let mut snapshots = self.lock();
        let Some(Finished { dir, origin: Origin::Received { deliveries }, .. }) =
            snapshots.finished.get_mut(&index)
        else {
            return Ok(());
        };
        *deliveries = deliveries.saturating_sub(1);
        if *deliveries > 0 {
            return Ok(());
        }
        let folder = dir.path(&self.path);
        snapshots.finished.remove(&index);
        self.remove(&mut snapshots, &folder)
    }

    /// Marks the snapshot at `index` as the replica's own, because it is being loaded as its state. Removes
    /// the snapshots that this makes obsolete.
    pub(super) fn adopt(&self, index: u64) -> Result<Finished, StorageError> {
        let mut snapshots = self.lock();
        let Some(finished) = snapshots.finished.get_mut(&index) else {
            return Err(StorageError::NoSnapshot { group: self.group, index });
        };
        let before = std::mem::replace(&mut finished.origin, Origin::Own);
        let adopted = finished.clone();
        if before != Origin::Own {
            for obsolete in snapshots.take_obsolete(index, self.kept.load(Ordering::Relaxed)) {
                // A leftover snapshot only wastes space, so this is not an error.
                if let Err(error) = self.remove(&mut snapshots, &obsolete.dir.path(&self.path)) {
                    tracing::warn!(group = %self.group, %error, "failed to remove an old snapshot");
                }
            }
        }
        Ok(adopted)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, SnapshotIndex> {
        self.snapshots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prevents snapshots from being started or finished, because the group is being removed from this node.
    pub(super) fn close(&self) {
        let mut snapshots = self.lock();
        snapshots.gone = true;
        snapshots.finished.clear();
    }

    pub(super) fn find(&self, index: u64) -> Result<Finished, StorageError> {
        self.lock().finished.get(&index).cloned().ok_or(StorageError::NoSnapshot { group: self.group, index })
    }

    /// Creates the group's directory if necessary, before something is written to it. Fails if the group is
    /// closed.
    pub(super) fn prepare(&self, snapshots: &mut SnapshotIndex) -> Result<(), StorageError> {
        if snapshots.gone {
            return Err(StorageError::StaleHandle { group: self.group, subject: "snapshots" });
        }
        if !snapshots.has_folder || !self.path.is_dir() {
            create_directory(&self.path)?;
            snapshots.has_folder = true;
        }
        Ok(())
    }

    /// Renames a directory with durable files to its final name, and removes the snapshots and transfers that
    /// it makes obsolete.
    pub(super) fn install(
        &self,
        from: &Path,
        manifest: Manifest,
        origin: Origin,
    ) -> Result<SnapshotInfo, StorageError> {
        let mut snapshots = self.lock();
        self.prepare(&mut snapshots)?;
        let (index, info) = (manifest.index(), manifest.info.clone());
        sync_directory(from)?;
        let dir = SnapshotDir::Finished { index, generation: snapshots.next_number() };
        let to = dir.path(&self.path);
        fs::rename(from, &to).map_err(StorageError::io("install the snapshot", &to))?;
        if let Err(error) = sync_directory(&self.path) {
            // Undo the rename, so that the next process does not rely on a snapshot that a power failure
            // could revert.
            let _ = fs::rename(&to, from);
            return Err(error);
        }
        let origin = snapshots.origin_in_place_of(index, origin);
        let replaced = snapshots.add(index, Finished { dir, manifest: Arc::new(manifest), origin });
        let mut obsolete: Vec<_> = replaced.iter().map(|dir| dir.path(&self.path)).collect();
        obsolete.append(&mut snapshots.damaged);
        if origin == Origin::Own {
            let old = snapshots.take_obsolete(index, self.kept.load(Ordering::Relaxed));
            obsolete.extend(old.iter().map(|old| old.dir.path(&self.path)));
        }
        obsolete.extend(self.outdated_transfers(index)?);
        for folder in obsolete {
            self.remove(&mut snapshots, &folder)?;
        }
        Ok(info)
    }

    /// Returns the directory for this incoming transfer, and removes the leftovers of all other transfers.
    pub(super) fn incoming_folder(&self, manifest: &Manifest) -> Result<PathBuf, StorageError> {
        let dir = SnapshotDir::Incoming { index: manifest.index(), term: manifest.term() };
        let folder = dir.path(&self.path);
        for name in list_names(&self.path)? {
            let other = self.path.join(&name);
            if matches!(SnapshotDir::of(&name), Some(SnapshotDir::Incoming { .. })) && other != folder {
                remove_directory(&other)?;
            }
        }
        Ok(folder)
    }

    /// Claims the right to receive a snapshot. Other transfers are refused until the claim is released.
    pub(super) fn begin_to_receive(&self) -> Result<(), StorageError> {
        let mut snapshots = self.lock();
        self.prepare(&mut snapshots)?;
        if snapshots.receiving {
            let why = "another snapshot is being received; retry when it is done".into();
            return Err(StorageError::SnapshotRefused { group: self.group, reason: why });
        }
        snapshots.receiving = true;
        Ok(())
    }

    /// Returns the directory and table files of the snapshot at `index`, if it is stored as table files.
    pub(super) fn tables_at(&self, index: u64) -> Option<(PathBuf, TableFiles)> {
        let snapshots = self.lock();
        let finished = snapshots.finished.get(&index)?;
        let Form::Tables(tables) = &finished.manifest.form else { return None };
        Some((finished.dir.path(&self.path), tables.clone()))
    }

    /// Returns a new path for a temporary database through which a snapshot is read.
    pub(super) fn reading_folder(&self) -> PathBuf {
        SnapshotDir::Reading { number: self.lock().next_number() }.path(&self.path)
    }

    pub(super) fn folder_lock(&self) -> Arc<DirectoryLock> {
        self.folder_lock.clone()
    }

    /// Finds the interrupted transfers that a snapshot at index `installed` makes obsolete.
    fn outdated_transfers(&self, installed: u64) -> Result<Vec<PathBuf>, StorageError> {
        let outdated = |name: &String| matches!(SnapshotDir::of(name), Some(SnapshotDir::Incoming { index, .. }) if index <= installed);
        Ok(list_names(&self.path)?.iter().filter(|name| outdated(name)).map(|name| self.path.join(name)).collect())
    }

    pub(super) fn remove(&self, snapshots: &mut SnapshotIndex, folder: &Path) -> Result<(), StorageError> {
        remove_directory(&self.retire(snapshots, folder)?)
    }

    /// Renames a directory before its deletion, so that a crash cannot leave a partial snapshot under a valid
    /// name.
    fn retire(&self, snapshots: &mut SnapshotIndex, folder: &Path) -> Result<PathBuf, StorageError> {
        let removed = SnapshotDir::Removed { number: snapshots.next_number() }.path(&self.path);
        fs::rename(folder, &removed).map_err(StorageError::io("remove the snapshot", folder))?;
        Ok(removed)
    }
}

/// Reads the manifest in a directory, or returns a description of the problem.
pub(super) fn read_manifest(folder: &Path, group: GroupId) -> Result<Manifest, String> {
    let limit = u64::try_from(MANIFEST_BYTES_MAX).unwrap_or(u64::MAX).saturating_add(1);
    let mut bytes = Vec::new();
    fs::File::open(folder.join(MANIFEST))
        .and_then(|file| file.take(limit).read_to_end(&mut bytes))
        .map_err(|error| format!("its manifest cannot be read: {error}"))?;
    Manifest::read(group, bytes.into())
}

fn check_finished(folder: &Path, group: GroupId, index: u64) -> Result<Manifest, String> {
    let manifest = read_manifest(folder, group)?;
    if manifest.index() != index {
        return Err(format!("its manifest is for index {}", manifest.index()));
    }
    match &manifest.form {
        Form::Data => check_size(&folder.join(DATA), manifest.info.bytes)?,
        Form::Stream => return Err("its manifest is for a streamed snapshot".into()),
        Form::Tables(tables) => check_tables(folder, &tables.bytes)?,
    }
    Ok(manifest)
}

/// Checks that the table files have the expected sizes.
pub(super) fn check_tables(folder: &Path, bytes: &[u64]) -> Result<(), String> {
    bytes.iter().enumerate().try_for_each(|(number, bytes)| check_size(&folder.join(table(number)), *bytes))
}

fn check_size(path: &Path, bytes: u64) -> Result<(), String> {
    let size = fs::metadata(path).map_err(|error| format!("its data cannot be read: {error}"))?.len();
    if size == bytes {
        Ok(())
    } else {
        Err(format!("its data has {size} bytes, but its manifest declares {bytes}"))
    }
}

/// Builds the error for a snapshot that was corrupted after its installation.
pub(super) fn damaged(manifest: &Manifest, what: impl Into<String>) -> StorageError {
    corruption(manifest.group, Some(manifest.index()), format!("a snapshot: {}", what.into()))
}

impl fmt::Debug for GroupFolder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("GroupFolder").field("path", &self.path).finish_non_exhaustive()
    }
}
