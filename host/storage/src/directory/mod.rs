//! Opens a node's data directory: checks its identity, locks it, and provides the stores inside it.

mod audit_log;
mod evidence;
mod identity;
mod lock;
mod renumber;
mod security;
#[cfg(test)]
mod tests;

pub use audit_log::AuditCategory;
pub use evidence::EVIDENCE_REPLICAS_MAX;
pub use identity::{CLUSTER_NAME_BYTES_MAX, DIRECTORY_FORMAT, NodeIdentity};
pub(crate) use lock::DirectoryLock;

use crate::{
    GroupState, RaftStore, SnapshotStore, StorageError,
    database::DatabaseBudget,
    disk::{create_directory, list_names},
    raft::RaftOpenOptions,
    snapshot::SnapshotDirectories,
    state::StateDatabase,
};
use identity::{InitState, StoredIdentity};
use quorate_types::{ClusterIdentity, DirectoryId, GroupId, Level, ReplicaId};
use rocksdb::Cache;
use std::{
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
};

const RAFT_DIRECTORY: &str = "raft";
const STATE_DIRECTORY: &str = "state";
const SNAPSHOTS_DIRECTORY: &str = "snapshots";
const COMPILED_DIRECTORY: &str = "compiled";

/// The minimum number of snapshots to retain per replica. If an in-memory state machine loses its WebAssembly
/// instance to a trap or a failed checkpoint, it is rebuilt from the snapshot that it was loaded from. A
/// checkpoint writes a new snapshot before verifying that it can be loaded. With a limit of one, the new
/// snapshot would evict the old one, and might then be discarded itself.
pub const SNAPSHOTS_KEPT_MIN: usize = 2;

/// The storage settings that an operator can configure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageOptions {
    /// The size of the block cache, which both databases share.
    pub block_cache_bytes: usize,
    /// The number of snapshots to retain per group. Smaller values are raised to [`SNAPSHOTS_KEPT_MIN`].
    pub snapshots_kept: usize,
    /// How many bytes of each group's newest log entries are loaded into memory at startup.
    pub load_entries_bytes_max: usize,
    /// The maximum number of open table files per database. Each of the two databases also opens a few other
    /// files.
    pub table_files_max: u16,
}

impl Default for StorageOptions {
    fn default() -> Self {
        Self {
            block_cache_bytes: 128 << 20,
            snapshots_kept: SNAPSHOTS_KEPT_MIN,
            load_entries_bytes_max: 256 << 10,
            table_files_max: 512,
        }
    }
}

/// A node's data directory. It stays locked until this value and everything opened from it are dropped.
pub struct DataDirectory {
    path: PathBuf,
    identity: NodeIdentity,
    id: DirectoryId,
    /// The cluster recorded in the identity file.
    cluster: Mutex<Option<ClusterIdentity>>,
    /// The cluster protocol version (level) that corresponds to the directory's format. Written under the
    /// lock of `cluster`, and atomic so that readers do not wait for the disk.
    level: AtomicU32,
    raft: Arc<RaftStore>,
    states: Arc<StateDatabase>,
    snapshots: SnapshotDirectories,
}

impl DataDirectory {
    /// Opens this node's data directory with the default options. A missing or empty directory is
    /// initialized.
    ///
    /// # Errors
    /// If the directory belongs to another node or cluster, has an unsupported format, is in use or damaged,
    /// or is not a data directory. It is then left unchanged.
    pub fn open(path: impl AsRef<Path>, identity: NodeIdentity) -> Result<Self, StorageError> {
        Self::open_with(path, identity, &StorageOptions::default())
    }

    /// Like [`open`](Self::open), with the given options.
    ///
    /// # Errors
    /// See [`open`](Self::open).
    pub fn open_with(
        path: impl AsRef<Path>,
        identity: NodeIdentity,
        options: &StorageOptions,
    ) -> Result<Self, StorageError> {
        let path = path.as_ref();
        identity.validate()?;
        if path.exists() && !path.is_dir() {
            return Err(StorageError::NotADirectory { path: path.to_owned() });
        }
        // Check before locking, so that no lock file is left in a foreign directory, and again under the
        // lock.
        StoredIdentity::read(path, &identity)?;
        create_directory(path)?;
        let lock = Arc::new(DirectoryLock::acquire(path)?);
        let StoredIdentity { init_state, id, cluster, level } = StoredIdentity::read(path, &identity)?;
        let complete = init_state == InitState::Complete;
        // Rewrite the file even if it exists, because the process that wrote it may have stopped before it
        // was durable.
        identity.write(path, id, complete, cluster.as_ref(), level)?;

        let cache = Cache::new_lru_cache(options.block_cache_bytes);
        let budget = DatabaseBudget { cache, table_files_max: options.table_files_max.into() };
        let raft = path.join(RAFT_DIRECTORY);
        let opening = RaftOpenOptions {
            may_create: !complete,
            has_segments: cluster.is_some(),
            load_entries_bytes_max: options.load_entries_bytes_max,
        };
        let raft = RaftStore::open(&raft, opening, &budget, lock.clone())?;
        let states = StateDatabase::open(&path.join(STATE_DIRECTORY), !complete, &budget, lock.clone())?;
        let snapshots = path.join(SNAPSHOTS_DIRECTORY);
        if complete && !snapshots.is_dir() {
            return Err(StorageError::Missing { path: snapshots });
        }
        create_directory(&snapshots)?;
        if !complete {
            // Mark the initialization as complete. From now on, a missing database is an error, and is not
            // recreated.
            identity.write(path, id, true, cluster.as_ref(), level)?;
        }
        Ok(Self {
            path: path.to_owned(),
            identity,
            id,
            cluster: Mutex::new(cluster),
            level: AtomicU32::new(level.0),
            raft: Arc::new(raft),
            states: Arc::new(states),
            snapshots: SnapshotDirectories::new(
                snapshots,
                options.snapshots_kept.max(SNAPSHOTS_KEPT_MIN),
                lock,
            ),
        })
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    #[must_use]
    pub fn identity(&self) -> &NodeIdentity {
        &self.identity
    }

    /// The directory's unique ID. It differs even from that of an earlier directory of the same node.
    #[must_use]
    pub fn id(&self) -> DirectoryId {
        self.id
    }

    /// The cluster that the directory has joined, or `None` if it has no cluster ID yet.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterIdentity> {
        self.cluster.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Permanently binds the directory to a cluster. Releases that predate cluster IDs can then no longer
    /// open it.
    ///
    /// # Errors
    /// If the directory belongs to another cluster, or cannot be written.
    pub fn join(&self, cluster: &ClusterIdentity) -> Result<(), StorageError> {
        let mut current = self.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        match &*current {
            Some(current) if current.id == cluster.id => return Ok(()),
            Some(current) => {
                return Err(StorageError::ClusterMismatch {
                    path: self.path.clone(),
                    found: current.id.to_string(),
                    expected: cluster.id.to_string(),
                });
            }
            None => {}
        }
        self.identity.write(&self.path, self.id, true, Some(cluster), self.level())?;
        *current = Some(cluster.clone());
        self.raft.enable_segments()
    }

    /// The cluster protocol version of the last finalized upgrade, or [`Level::AUTOMATIC_MAX`] if none has
    /// been finalized.
    #[must_use]
    pub fn level(&self) -> Level {
        Level(self.level.load(Ordering::Relaxed))
    }

    /// The format version recorded in the `identity` file.
    #[must_use]
    pub fn format(&self) -> u32 {
        self.cluster().map_or(identity::FORMAT_WITHOUT_CLUSTER, |_| identity::format_at(self.level()))
    }

    /// Records that the cluster has finalized its upgrade to this protocol version (level). Releases that do
    /// not support it then refuse the directory. Does nothing if the directory has this level already, or
    /// belongs to no cluster yet.
    ///
    /// # Errors
    /// When the file `identity` cannot be written.
    pub fn finalize(&self, level: Level) -> Result<(), StorageError> {
        let cluster = self.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        if cluster.is_some() && level > self.level() {
            self.identity.write(&self.path, self.id, true, cluster.as_ref(), level)?;
            self.level.store(level.0, Ordering::Relaxed);
        }
        Ok(())
    }

    /// The path of the cache of compiled plugins, whose contents can be regenerated.
    #[must_use]
    pub fn compiled_code_path(&self) -> PathBuf {
        self.path.join(COMPILED_DIRECTORY)
    }

    /// The store of Raft logs, hard states and plugins.
    #[must_use]
    pub fn raft(&self) -> Arc<RaftStore> {
        self.raft.clone()
    }

    /// Opens the state store of a replica, and removes any state left by an earlier replica of the group.
    /// Callers share one instance while it is in use.
    ///
    /// # Errors
    /// If the database fails, or the group's record is damaged.
    pub fn state(&self, group: GroupId, replica: ReplicaId) -> Result<Arc<GroupState>, StorageError> {
        self.states.group(group, replica)
    }

    /// Whether corruption was found in the state database, which the next start will therefore discard.
    #[must_use]
    pub fn is_state_damaged(&self) -> bool {
        self.states.is_damaged()
    }

    /// Opens the snapshot store of a group, and removes files left by a crash. Callers share one instance
    /// while it is in use.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn snapshots(&self, group: GroupId) -> Result<Arc<SnapshotStore>, StorageError> {
        self.snapshots.group(group)
    }

    /// Changes [`StorageOptions::snapshots_kept`]. It applies to each group from its next snapshot on.
    pub fn set_snapshots_kept(&self, count: usize) {
        self.snapshots.retained_count.store(count.max(SNAPSHOTS_KEPT_MIN), Ordering::Relaxed);
    }

    /// Removes a group's state and snapshots, and invalidates open handles to them. The log is removed
    /// separately with [`RaftBatch::remove`](crate::RaftBatch::remove), which should be written first.
    ///
    /// # Errors
    /// If the state or the snapshots cannot be removed.
    pub fn destroy(&self, group: GroupId) -> Result<(), StorageError> {
        self.states.destroy(group)?;
        self.snapshots.destroy(group)
    }

    /// Quarantines the snapshots of a faulty replica together with the reason, and returns their new path.
    /// Open handles to them become invalid. Evidence is retained for at most [`EVIDENCE_REPLICAS_MAX`]
    /// replicas.
    ///
    /// # Errors
    /// If the snapshots cannot be moved.
    pub fn preserve_evidence(
        &self,
        group: GroupId,
        replica: ReplicaId,
        reason: &str,
    ) -> Result<PathBuf, StorageError> {
        let snapshots = self.snapshots.close(group);
        evidence::preserve(&self.path, (group, replica), &snapshots, reason)
    }

    /// Lists the directories with quarantined snapshots of this group's replicas.
    #[must_use]
    pub fn evidence_paths(&self, group: GroupId) -> Vec<PathBuf> {
        evidence::list(&self.path, group)
    }

    /// Removes the states and snapshots of all groups that are not in `live`, and returns those groups. Such
    /// orphans result from a crash between the removal of a replica and [`destroy`](Self::destroy).
    ///
    /// # Errors
    /// See [`destroy`](Self::destroy).
    pub fn destroy_orphans(&self, live: &BTreeSet<GroupId>) -> Result<Vec<GroupId>, StorageError> {
        let mut groups = self.states.groups()?;
        groups.extend(self.snapshots.groups()?);
        let orphans: Vec<_> = groups.difference(live).copied().collect();
        for group in &orphans {
            self.destroy(*group)?;
        }
        Ok(orphans)
    }
}

impl fmt::Debug for DataDirectory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("DataDirectory")
            .field("path", &self.path)
            .field("identity", &self.identity)
            .finish_non_exhaustive()
    }
}

/// Returns the name of the first entry that an uninitialized data directory should not contain.
fn find_foreign_entry(path: &Path) -> Result<Option<String>, StorageError> {
    // A file system mounted at the path has `lost+found`. A crash early in initialization can leave the lock
    // file and the temporary identity file.
    let allowed = ["lost+found", lock::LOCK_FILE, identity::TEMPORARY_FILE];
    Ok(list_names(path)?.into_iter().find(|name| !allowed.contains(&name.as_str())))
}
