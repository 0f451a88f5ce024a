//! Manages one group's snapshot directory: recovery after a crash, installation, and removal of obsolete
//! snapshots.

use super::{
    manifest::{DataForm, MANIFEST_BYTES_MAX, Manifest, TableFiles},
    snapshot_dir::{DATA_FILE, MANIFEST_FILE, SnapshotDir, table_file_name},
    snapshot_index::{FinishedSnapshot, Origin, SnapshotIndex},
};
use crate::{
    StorageError,
    damage::corruption,
    directory::DirectoryLock,
    disk::{create_directory, list_names, remove_directory, sync_directory},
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
pub(super) struct GroupDirectory {
    pub(super) path: PathBuf,
    pub(super) group: GroupId,
    retained_count: Arc<AtomicUsize>,
    snapshots: Mutex<SnapshotIndex>,
    directory_lock: Arc<DirectoryLock>,
}

impl GroupDirectory {
    pub(super) fn open(
        path: PathBuf,
        group: GroupId,
        retained_count: Arc<AtomicUsize>,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StorageError> {
        let mut snapshots = SnapshotIndex::default();
        let mut superseded = Vec::new();
        if path.is_dir() {
            for name in list_names(&path)? {
                let Some(dir) = SnapshotDir::parse(&name) else {
                    tracing::warn!(%group, name, "ignoring an unexpected entry in the snapshot directory");
                    continue;
                };
                let directory = path.join(&name);
                match dir {
                    SnapshotDir::Writing { number }
                    | SnapshotDir::Removed { number }
                    | SnapshotDir::Reading { number } => {
                        snapshots.last_number = snapshots.last_number.max(number);
                        remove_directory(&directory)?;
                    }
                    SnapshotDir::Incoming { .. } => {
                        if read_manifest(&directory, group).is_err() {
                            remove_directory(&directory)?;
                        }
                    }
                    SnapshotDir::Finished { index, generation } => {
                        snapshots.last_number = snapshots.last_number.max(generation);
                        match check_finished(&directory, group, index) {
                            Ok(manifest) => {
                                let manifest = Arc::new(manifest);
                                let finished = FinishedSnapshot { dir, manifest, origin: Origin::Own };
                                superseded.extend(snapshots.add(index, finished));
                            }
                            Err(detail) => {
                                tracing::warn!(%group, index, what = detail, "ignoring a damaged snapshot");
                                snapshots.damaged.push(directory);
                            }
                        }
                    }
                }
            }
        }
        let store =
            Self { path, group, retained_count, snapshots: Mutex::new(snapshots), directory_lock: lock };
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
        let redundant = snapshots.extract(|snapshot_index, _| snapshot_index <= index);
        let mut directories: Vec<_> =
            redundant.iter().map(|finished| finished.dir.path(&self.path)).collect();
        directories.append(&mut snapshots.damaged);
        let retired: Vec<_> =
            directories.iter().map(|directory| self.retire(&mut snapshots, directory)).collect();
        // Deleting gigabytes is slow, and the apply thread needs the lock.
        drop(snapshots);
        if !retired.is_empty() {
            // Sync the renames before deleting. Otherwise a power failure could undo a rename and keep some
            // deletions, which looks like damage.
            sync_directory(&self.path)?;
        }
        retired.into_iter().try_for_each(|directory| remove_directory(&directory?))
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

    /// Records that a peer has sent an already stored snapshot again. Returns `None` if the stored snapshot
    /// has been removed, or its header differs.
    pub(super) fn record_redelivery(&self, index: u64, header: &SnapshotHeader) -> Option<SnapshotInfo> {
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

    /// Records that Raft has declined the received snapshot at `index`. A peer may have sent it several
    /// times, so it is removed only once Raft has declined every delivery.
    pub(super) fn release_delivery(&self, index: u64) -> Result<(), StorageError> {
        let mut snapshots = self.lock();
        let Some(FinishedSnapshot { dir, origin: Origin::Received { deliveries }, .. }) =
            snapshots.finished.get_mut(&index)
        else {
            return Ok(());
        };
        *deliveries = deliveries.saturating_sub(1);
        if *deliveries > 0 {
            return Ok(());
        }
        let directory = dir.path(&self.path);
        snapshots.finished.remove(&index);
        self.remove(&mut snapshots, &directory)
    }

    /// Marks the snapshot at `index` as the replica's own rather than merely received, because the replica is
    /// loading its state from it. Removes the snapshots that this makes obsolete.
    pub(super) fn adopt(&self, index: u64) -> Result<FinishedSnapshot, StorageError> {
        let mut snapshots = self.lock();
        let Some(finished) = snapshots.finished.get_mut(&index) else {
            return Err(StorageError::NoSnapshot { group: self.group, index });
        };
        let previous_origin = std::mem::replace(&mut finished.origin, Origin::Own);
        let adopted = finished.clone();
        if previous_origin != Origin::Own {
            for obsolete in snapshots.take_obsolete(index, self.retained_count.load(Ordering::Relaxed)) {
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
        snapshots.is_closed = true;
        snapshots.finished.clear();
    }

    pub(super) fn find(&self, index: u64) -> Result<FinishedSnapshot, StorageError> {
        self.lock().finished.get(&index).cloned().ok_or(StorageError::NoSnapshot { group: self.group, index })
    }

    /// Creates the group's directory if necessary, before something is written to it. Fails if the group is
    /// closed.
    pub(super) fn ensure_directory(&self, snapshots: &mut SnapshotIndex) -> Result<(), StorageError> {
        if snapshots.is_closed {
            return Err(StorageError::StaleHandle { group: self.group, subject: "snapshots" });
        }
        if !snapshots.has_directory || !self.path.is_dir() {
            create_directory(&self.path)?;
            snapshots.has_directory = true;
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
        self.ensure_directory(&mut snapshots)?;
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
        let origin = snapshots.merged_origin(index, origin);
        let replaced = snapshots.add(index, FinishedSnapshot { dir, manifest: Arc::new(manifest), origin });
        let mut obsolete: Vec<_> = replaced.iter().map(|dir| dir.path(&self.path)).collect();
        obsolete.append(&mut snapshots.damaged);
        if origin == Origin::Own {
            let old = snapshots.take_obsolete(index, self.retained_count.load(Ordering::Relaxed));
            obsolete.extend(old.iter().map(|old| old.dir.path(&self.path)));
        }
        obsolete.extend(self.outdated_transfers(index)?);
        for directory in obsolete {
            self.remove(&mut snapshots, &directory)?;
        }
        Ok(info)
    }

    /// Returns the directory for this incoming transfer, and removes the leftovers of all other transfers.
    pub(super) fn incoming_directory(&self, manifest: &Manifest) -> Result<PathBuf, StorageError> {
        let dir = SnapshotDir::Incoming { index: manifest.index(), term: manifest.term() };
        let directory = dir.path(&self.path);
        for name in list_names(&self.path)? {
            let other = self.path.join(&name);
            if matches!(SnapshotDir::parse(&name), Some(SnapshotDir::Incoming { .. })) && other != directory {
                remove_directory(&other)?;
            }
        }
        Ok(directory)
    }

    /// Claims the right to receive a snapshot. Other transfers are refused until the claim is released.
    pub(super) fn begin_receiving(&self) -> Result<(), StorageError> {
        let mut snapshots = self.lock();
        self.ensure_directory(&mut snapshots)?;
        if snapshots.is_receiving {
            let reason = "another snapshot is being received; retry when it is done".into();
            return Err(StorageError::SnapshotRefused { group: self.group, reason });
        }
        snapshots.is_receiving = true;
        Ok(())
    }

    /// Returns the directory and table files of the snapshot at `index`, if it is stored as table files.
    pub(super) fn tables_at(&self, index: u64) -> Option<(PathBuf, TableFiles)> {
        let snapshots = self.lock();
        let finished = snapshots.finished.get(&index)?;
        let DataForm::Tables(tables) = &finished.manifest.form else { return None };
        Some((finished.dir.path(&self.path), tables.clone()))
    }

    /// Returns a new path for a temporary database through which a snapshot is read.
    pub(super) fn new_reader_directory(&self) -> PathBuf {
        SnapshotDir::Reading { number: self.lock().next_number() }.path(&self.path)
    }

    pub(super) fn directory_lock(&self) -> Arc<DirectoryLock> {
        self.directory_lock.clone()
    }

    /// Finds the interrupted transfers that a snapshot at index `installed` makes obsolete.
    fn outdated_transfers(&self, installed: u64) -> Result<Vec<PathBuf>, StorageError> {
        let outdated = |name: &String| matches!(SnapshotDir::parse(name), Some(SnapshotDir::Incoming { index, .. }) if index <= installed);
        Ok(list_names(&self.path)?
            .iter()
            .filter(|name| outdated(name))
            .map(|name| self.path.join(name))
            .collect())
    }

    pub(super) fn remove(&self, snapshots: &mut SnapshotIndex, directory: &Path) -> Result<(), StorageError> {
        remove_directory(&self.retire(snapshots, directory)?)
    }

    /// Renames a directory before its deletion, so that a crash cannot leave a partial snapshot under a valid
    /// name.
    fn retire(&self, snapshots: &mut SnapshotIndex, directory: &Path) -> Result<PathBuf, StorageError> {
        let removed = SnapshotDir::Removed { number: snapshots.next_number() }.path(&self.path);
        fs::rename(directory, &removed).map_err(StorageError::io("remove the snapshot", directory))?;
        Ok(removed)
    }
}

/// Reads the manifest in a directory, or returns a description of the problem.
pub(super) fn read_manifest(directory: &Path, group: GroupId) -> Result<Manifest, String> {
    let limit = u64::try_from(MANIFEST_BYTES_MAX).unwrap_or(u64::MAX).saturating_add(1);
    let mut bytes = Vec::new();
    fs::File::open(directory.join(MANIFEST_FILE))
        .and_then(|file| file.take(limit).read_to_end(&mut bytes))
        .map_err(|error| format!("its manifest cannot be read: {error}"))?;
    Manifest::read(group, bytes.into())
}

fn check_finished(directory: &Path, group: GroupId, index: u64) -> Result<Manifest, String> {
    let manifest = read_manifest(directory, group)?;
    if manifest.index() != index {
        return Err(format!("its manifest is for index {}", manifest.index()));
    }
    match &manifest.form {
        DataForm::File => check_size(&directory.join(DATA_FILE), manifest.info.bytes)?,
        DataForm::Stream => return Err("its manifest is for a streamed snapshot".into()),
        DataForm::Tables(tables) => check_tables(directory, &tables.sizes)?,
    }
    Ok(manifest)
}

/// Checks that the table files have the expected sizes.
pub(super) fn check_tables(directory: &Path, bytes: &[u64]) -> Result<(), String> {
    bytes
        .iter()
        .enumerate()
        .try_for_each(|(number, bytes)| check_size(&directory.join(table_file_name(number)), *bytes))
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
pub(super) fn damaged(manifest: &Manifest, detail: impl Into<String>) -> StorageError {
    corruption(manifest.group, Some(manifest.index()), format!("a snapshot: {}", detail.into()))
}

impl fmt::Debug for GroupDirectory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("GroupDirectory").field("path", &self.path).finish_non_exhaustive()
    }
}
