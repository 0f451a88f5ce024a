//! Opens, closes and removes the snapshot directories of a node's groups.

use super::{group_directory::GroupDirectory, store::SnapshotStore};
use crate::{
    StorageError,
    directory::DirectoryLock,
    disk::{list_names, remove_directory, sync_directory},
};
use quorate_types::GroupId;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError, Weak, atomic::AtomicUsize},
};

/// The snapshots of all groups of a node.
pub(crate) struct SnapshotDirectories {
    path: PathBuf,
    /// The number of snapshots that each group retains.
    pub(crate) retained_count: Arc<AtomicUsize>,
    /// The groups that are currently open.
    stores: Mutex<BTreeMap<GroupId, Weak<GroupDirectory>>>,
    lock: Arc<DirectoryLock>,
}

impl SnapshotDirectories {
    pub(crate) fn new(path: PathBuf, retained_count: usize, lock: Arc<DirectoryLock>) -> Self {
        Self { path, retained_count: Arc::new(retained_count.into()), stores: Mutex::default(), lock }
    }

    pub(crate) fn group(&self, group: GroupId) -> Result<Arc<SnapshotStore>, StorageError> {
        let mut stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(store) = stores.get(&group).and_then(Weak::upgrade) {
            return Ok(Arc::new(SnapshotStore::new(store)));
        }
        let path = self.path.join(group.to_string());
        let store =
            Arc::new(GroupDirectory::open(path, group, self.retained_count.clone(), self.lock.clone())?);
        stores.insert(group, Arc::downgrade(&store));
        Ok(Arc::new(SnapshotStore::new(store)))
    }

    /// Lists the groups that have a snapshot directory.
    pub(crate) fn groups(&self) -> Result<BTreeSet<GroupId>, StorageError> {
        // Entries with other names were created externally, and are left alone.
        Ok(list_names(&self.path)?.iter().filter_map(|name| name.parse().ok().map(GroupId)).collect())
    }

    /// Invalidates the open handles to a group's snapshots, and returns the path of their directory.
    pub(crate) fn close(&self, group: GroupId) -> PathBuf {
        let mut stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(store) = stores.remove(&group).and_then(|store| store.upgrade()) {
            store.close();
        }
        self.path.join(group.to_string())
    }

    pub(crate) fn destroy(&self, group: GroupId) -> Result<(), StorageError> {
        let path = self.close(group);
        if path.exists() {
            remove_directory(&path)?;
            sync_directory(&self.path)?;
        }
        Ok(())
    }
}
