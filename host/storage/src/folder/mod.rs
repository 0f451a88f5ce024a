//! The data folder as a whole: whose it is, who holds it, and what is in it.

mod evidence;
mod identity;
mod lock;
mod refusals;
mod renumber;
mod security;
#[cfg(test)]
mod tests;

pub use evidence::EVIDENCE_KEPT_MAX;
pub use identity::{CLUSTER_NAME_BYTES_MAX, FOLDER_FORMAT, NodeIdentity};
pub(crate) use lock::FolderLock;
pub use refusals::RefusalsOf;

use crate::{
    GroupState, RaftStore, SnapshotStore, StorageError,
    database::DatabaseBudget,
    disk::{create_folder, names},
    raft::RaftOpening,
    snapshot::SnapshotFolders,
    state::StateDatabase,
};
use identity::{Found, Standing};
use quorate_types::{ClusterIdentity, FolderId, GroupId, Level, ReplicaId};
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

const RAFT: &str = "raft";
const STATE: &str = "state";
const SNAPSHOTS: &str = "snapshots";
const COMPILED: &str = "compiled";

/// How few snapshots of a replica may be kept. A memory machine that a trap or a checkpoint that fails has
/// cost its instance is made again from the snapshot it was loaded from. A checkpoint is on disk before it is
/// known to load: if only one were kept, it would push out that snapshot, and be discarded when it does not
/// load.
pub const SNAPSHOTS_KEPT_MIN: usize = 2;

/// The options of an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageOptions {
    /// Memory for what was read from the databases, both together.
    pub block_cache_bytes: usize,
    /// How many snapshots of a group are kept; fewer than [`SNAPSHOTS_KEPT_MIN`] are taken for that.
    pub snapshots_kept: usize,
    /// Bytes of the newest part of a group's log that are read into memory when the node starts.
    pub load_entries_bytes_max: usize,
    /// Table files that each of the two databases holds open. They have a few others beside them.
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

/// The data folder of a node, held by this process alone for as long as anything opened from it lives.
pub struct DataFolder {
    path: PathBuf,
    identity: NodeIdentity,
    id: FolderId,
    /// The cluster that it belongs to, as its file says.
    cluster: Mutex<Option<ClusterIdentity>>,
    /// The level that its format stands for. Written under the lock of `cluster`, and read without waiting for the disk.
    level: AtomicU32,
    raft: Arc<RaftStore>,
    states: Arc<StateDatabase>,
    snapshots: SnapshotFolders,
}

impl DataFolder {
    /// Opens the folder of this node with the default options. One that does not exist, or is empty, becomes
    /// it.
    ///
    /// # Errors
    /// When the folder is another node's, another cluster's, of another format, in use, damaged, or not a
    /// data folder at all; nothing in it is changed then.
    pub fn open(path: impl AsRef<Path>, identity: NodeIdentity) -> Result<Self, StorageError> {
        Self::open_with(path, identity, &StorageOptions::default())
    }

    /// As [`open`](Self::open), with these options.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_with(
        path: impl AsRef<Path>,
        identity: NodeIdentity,
        options: &StorageOptions,
    ) -> Result<Self, StorageError> {
        let path = path.as_ref();
        identity.check()?;
        if path.exists() && !path.is_dir() {
            return Err(StorageError::NotAFolder { path: path.to_owned() });
        }
        // Before the lock, so that not even a lock file is left in a folder that is none of ours; and again
        // behind it.
        Found::in_folder(path, &identity)?;
        create_folder(path)?;
        let lock = Arc::new(FolderLock::take(path)?);
        let Found { standing, id, cluster, level } = Found::in_folder(path, &identity)?;
        let complete = standing == Standing::Complete;
        // Also when it is there: the process that wrote it may have ended before it was durable.
        identity.write(path, id, complete, cluster.as_ref(), level)?;

        let cache = Cache::new_lru_cache(options.block_cache_bytes);
        let budget = DatabaseBudget { cache, table_files_max: options.table_files_max.into() };
        let raft = path.join(RAFT);
        let opening = RaftOpening {
            may_create: !complete,
            has_segments: cluster.is_some(),
            load_entries_bytes_max: options.load_entries_bytes_max,
        };
        let raft = RaftStore::open(&raft, opening, &budget, lock.clone())?;
        let states = StateDatabase::open(&path.join(STATE), !complete, &budget, lock.clone())?;
        let snapshots = path.join(SNAPSHOTS);
        if complete && !snapshots.is_dir() {
            return Err(StorageError::Missing { path: snapshots });
        }
        create_folder(&snapshots)?;
        if !complete {
            // From here on a database that is missing has been lost, and is not created anew.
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
            snapshots: SnapshotFolders::new(snapshots, options.snapshots_kept.max(SNAPSHOTS_KEPT_MIN), lock),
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

    /// The number of the folder: no other has it, not even one that this node had before.
    #[must_use]
    pub fn id(&self) -> FolderId {
        self.id
    }

    /// The cluster that the folder belongs to, if that has an id.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterIdentity> {
        self.cluster.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Has the folder belong to this cluster for good. An older version does not open it any more.
    ///
    /// # Errors
    /// When it belongs to another one, or cannot be written.
    pub fn join(&self, cluster: &ClusterIdentity) -> Result<(), StorageError> {
        let mut own = self.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        match &*own {
            Some(own) if own.id == cluster.id => return Ok(()),
            Some(own) => {
                return Err(StorageError::OtherCluster {
                    path: self.path.clone(),
                    found: own.id.to_string(),
                    expected: cluster.id.to_string(),
                });
            }
            None => {}
        }
        self.identity.write(&self.path, self.id, true, Some(cluster), self.level())?;
        *own = Some(cluster.clone());
        self.raft.begin_segments()
    }

    /// The level that the cluster is finalized at, or [`Level::AUTOMATIC_MAX`] before the first finalization.
    #[must_use]
    pub fn level(&self) -> Level {
        Level(self.level.load(Ordering::Relaxed))
    }

    /// The format that the file `identity` names.
    #[must_use]
    pub fn format(&self) -> u32 {
        self.cluster().map_or(identity::FORMAT_WITHOUT_CLUSTER, |_| identity::format_at(self.level()))
    }

    /// Records that the cluster is finalized at this level. Releases that do not support it then refuse the directory.
    /// Does nothing if the directory has this level already, or belongs to no cluster yet.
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

    /// The folder of the engine's compiled code: nothing that cannot be made again.
    #[must_use]
    pub fn compiled_code(&self) -> PathBuf {
        self.path.join(COMPILED)
    }

    /// The logs, hard states and plugins.
    #[must_use]
    pub fn raft(&self) -> Arc<RaftStore> {
        self.raft.clone()
    }

    /// The store of this replica. State that another replica of the group left here is never shown, but
    /// removed. While somebody holds it, the same one is given.
    ///
    /// # Errors
    /// When the database fails, or the group's record is damaged.
    pub fn state(&self, group: GroupId, replica: ReplicaId) -> Result<Arc<GroupState>, StorageError> {
        self.states.group(group, replica)
    }

    /// Whether corruption was found in the state database, which the next start will therefore discard.
    #[must_use]
    pub fn is_state_damaged(&self) -> bool {
        self.states.is_damaged()
    }

    /// The snapshots of this group. Leftovers of a crash are removed when it is opened; while somebody holds
    /// it, the same one is given.
    ///
    /// # Errors
    /// When the folder cannot be read.
    pub fn snapshots(&self, group: GroupId) -> Result<Arc<SnapshotStore>, StorageError> {
        self.snapshots.group(group)
    }

    /// Changes [`StorageOptions::snapshots_kept`]. It applies to each group from its next snapshot on.
    pub fn set_snapshots_kept(&self, kept: usize) {
        self.snapshots.kept.store(kept.max(SNAPSHOTS_KEPT_MIN), Ordering::Relaxed);
    }

    /// Removes the state and the snapshots of a group; its log goes by
    /// [`RaftBatch::remove`](crate::RaftBatch::remove), which should be written first. Whoever still holds
    /// them finds them gone.
    ///
    /// # Errors
    /// When something cannot be removed.
    pub fn destroy(&self, group: GroupId) -> Result<(), StorageError> {
        self.states.destroy(group)?;
        self.snapshots.destroy(group)
    }

    /// Moves the snapshots of a replica that is of no use aside, with the reason, and gives the place.
    /// Whoever still holds them finds them gone. Of so many replicas ([`EVIDENCE_KEPT_MAX`]) they are kept.
    ///
    /// # Errors
    /// When they cannot be moved.
    pub fn keep_evidence(
        &self,
        group: GroupId,
        replica: ReplicaId,
        why: &str,
    ) -> Result<PathBuf, StorageError> {
        let snapshots = self.snapshots.close(group);
        evidence::keep(&self.path, (group, replica), &snapshots, why)
    }

    /// The folders to which snapshots of this group's replicas were moved.
    #[must_use]
    pub fn evidence(&self, group: GroupId) -> Vec<PathBuf> {
        evidence::list(&self.path, group)
    }

    /// Removes the states and snapshots of all groups but these: what a crash between the removal of a
    /// replica and [`destroy`](Self::destroy) left. Gives the groups that went.
    ///
    /// # Errors
    /// As [`destroy`](Self::destroy).
    pub fn destroy_strays(&self, kept: &BTreeSet<GroupId>) -> Result<Vec<GroupId>, StorageError> {
        let mut groups = self.states.groups()?;
        groups.extend(self.snapshots.groups()?);
        let strays: Vec<_> = groups.difference(kept).copied().collect();
        for group in &strays {
            self.destroy(*group)?;
        }
        Ok(strays)
    }
}

impl fmt::Debug for DataFolder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("DataFolder")
            .field("path", &self.path)
            .field("identity", &self.identity)
            .finish_non_exhaustive()
    }
}

/// The first thing in a folder that a new data folder would not have.
fn foreign_content(path: &Path) -> Result<Option<String>, StorageError> {
    // A disk that is mounted at the path has a folder lost+found; the others are left by a crash at the very
    // beginning.
    let ours = ["lost+found", lock::FILE, identity::TEMPORARY_FILE];
    Ok(names(path)?.into_iter().find(|name| !ours.contains(&name.as_str())))
}
