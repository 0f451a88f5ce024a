//! The error type of the storage crate.

use quorate_replica::ports::HostFault;
use quorate_types::{GroupId, NodeId, PluginDigest, ReplicaId};
use std::{
    io,
    path::{Path, PathBuf},
};

/// A failure to store data on this node's disk, or to read it back.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// Another process has locked the data directory.
    #[error(
        "the data directory {path} is in use by another process{}: stop that process, or give this node its own \
        directory",
        holder_pid.map_or_default(|pid| format!(" (process {pid})"))
    )]
    InUse {
        path: PathBuf,
        /// The ID of the process that holds the lock, if the lock file names it.
        holder_pid: Option<u32>,
    },

    /// The data directory belongs to another node.
    #[error(
        "the data directory {path} belongs to node {found} of cluster {cluster:?}, but this is node {expected}: \
        start it with the directory of node {expected}; use an empty directory only for a node that has never \
        run"
    )]
    NodeMismatch {
        path: PathBuf,
        /// The name of the cluster that both nodes belong to.
        cluster: String,
        /// The node that owns the directory.
        found: NodeId,
        /// The node that tried to open the directory.
        expected: NodeId,
    },

    /// The data directory belongs to another cluster.
    #[error(
        "the data directory {path} belongs to cluster {found:?}, but this node is configured for cluster \
        {expected:?}: correct the cluster name or the directory in the configuration; use an empty directory \
        only for a node that has never run"
    )]
    ClusterMismatch {
        path: PathBuf,
        /// The cluster that the directory belongs to.
        found: String,
        /// The cluster of the node that tried to open the directory.
        expected: String,
    },

    /// The data directory has a format that this release cannot read.
    #[error(
        "the data directory {path} has format {found}, and this release reads formats up to {supported}: its cluster was \
         finalized with a newer release, so run the version that wrote it; never start the node with an empty directory instead"
    )]
    UnsupportedFormat {
        path: PathBuf,
        /// The directory's format.
        found: u32,
        /// The newest format that this release reads.
        supported: u32,
    },

    /// The directory is not empty, but has no identity file.
    #[error(
        "{path} is not a data directory: it contains {found:?} but no file {identity:?}; nothing in it was \
        modified; use an empty directory, or one that does not exist yet"
    )]
    ForeignContent {
        path: PathBuf,
        /// The name of an unexpected entry in the directory.
        found: String,
        /// The name of the missing identity file.
        identity: &'static str,
    },

    /// The path exists but is not a directory.
    #[error("{path} is not a directory: use an empty directory, or one that does not exist yet")]
    NotADirectory { path: PathBuf },

    /// The data directory's identity file or security file is invalid.
    #[error(
        "the file {path} in the data directory is invalid ({reason}): restore it as it was when the node stopped, \
        never an older copy of the directory; if that is not possible, leave this node off: groups stay \
        available while they have a quorum"
    )]
    DamagedIdentity { path: PathBuf, reason: String },

    /// A required part of the data directory is missing.
    #[error(
        "{path} is missing from the data directory: restore the whole directory as it was when the node stopped, \
        never an older copy; if that is not possible, leave this node off, because its Raft votes and log are \
        lost: groups stay available while they have a quorum"
    )]
    Missing { path: PathBuf },

    /// The cluster name is empty, too long, or contains control characters.
    #[error(
        "invalid cluster name {cluster:?}: it must have 1 to {bytes_max} bytes and no control characters"
    )]
    InvalidClusterName { cluster: String, bytes_max: usize },

    /// A group's data on disk is corrupt.
    #[error(
        "the data of group {group} on disk is damaged: {detail}{}: remove its replica from this node with `quorate \
        group members remove`, and add a new one with `quorate group members add`; if other groups are damaged \
        too, check the disk",
        index.map_or_default(|index| format!(" at index {index}"))
    )]
    Corruption {
        group: GroupId,
        /// The index of the damaged entry, or of the snapshot.
        index: Option<u64>,
        /// A description of the corruption.
        detail: String,
    },

    /// A record in one of the node's databases cannot be decoded.
    #[error(
        "a record in the database {path} is damaged ({detail}): check the disk, and restore the whole data \
        directory as it was when the node stopped, never an older copy; if that is not possible, leave this node \
        off: groups stay available while they have a quorum"
    )]
    DamagedRecord {
        path: PathBuf,
        /// A description of the corruption.
        detail: String,
    },

    /// The stored copy of a plugin is corrupt.
    #[error(
        "the stored copy of plugin {digest} is damaged ({detail}): fetch it again from another node, and check \
        this node's disk"
    )]
    DamagedPlugin {
        digest: PluginDigest,
        /// A description of the corruption.
        detail: String,
    },

    /// The plugin to be stored does not match its digest.
    #[error("plugin digest mismatch: expected {expected}, found {found}; fetch the plugin again")]
    DigestMismatch {
        /// The digest that the caller supplied.
        expected: PluginDigest,
        /// The digest of the actual bytes.
        found: PluginDigest,
    },

    /// This node holds no replica of the group.
    #[error("this node holds no replica of group {group}")]
    NoReplica { group: GroupId },

    /// This node holds a different replica of the group.
    #[error(
        "this node holds replica {found} of group {group}, not replica {expected}: remove that one first"
    )]
    ReplicaMismatch {
        group: GroupId,
        /// The replica on this node.
        found: ReplicaId,
        /// The requested replica.
        expected: ReplicaId,
    },

    /// The replica already exists on this node.
    #[error("replica {replica} of group {group} already exists on this node")]
    ReplicaExists { group: GroupId, replica: ReplicaId },

    /// The replica was removed from this node.
    #[error(
        "replica {replica} of group {group} was removed from this node and cannot be recreated: add a new replica"
    )]
    ReplicaRemoved { group: GroupId, replica: ReplicaId },

    /// A write would leave a gap in a log, or precede its first entry. This is a bug in the caller.
    #[error("invalid operation on the log of group {group}: {detail}")]
    InvalidLogOperation {
        group: GroupId,
        /// The requested indexes, and those that the log holds.
        detail: String,
    },

    /// The requested entries have been compacted.
    #[error(
        "the log of group {group} is compacted through index {truncated}: entry {index} is only in a snapshot"
    )]
    Compacted {
        group: GroupId,
        /// The requested index.
        index: u64,
        /// The last compacted index.
        truncated: u64,
    },

    /// A value exceeds a size limit of the storage layer.
    #[error("{subject} of {bytes} bytes is too large: at most {bytes_max} bytes can be stored")]
    TooLarge {
        subject: &'static str,
        /// The actual size.
        bytes: u64,
        /// The size limit.
        bytes_max: u64,
    },

    /// A replica's state or snapshots were removed while this handle was still in use.
    #[error("the {subject} of group {group} were removed from this node while still in use: reopen them")]
    StaleHandle { group: GroupId, subject: &'static str },

    /// The state is incomplete, because loading a snapshot was started but not finished.
    #[error("the state of group {group} is incomplete because a load did not finish: load a snapshot first")]
    IncompleteLoad { group: GroupId },

    /// The group has no snapshot at this index.
    #[error("group {group} has no snapshot at index {index} on this node")]
    NoSnapshot { group: GroupId, index: u64 },

    /// An incoming snapshot cannot be accepted.
    #[error("the snapshot of group {group} cannot be received: {reason}")]
    SnapshotRefused {
        group: GroupId,
        /// The cause and its remedy.
        reason: String,
    },

    /// The state to be sent as a snapshot cannot be read.
    #[error("failed to read the state of group {group} at index {index} for sending: {reason}")]
    SnapshotUnreadable { group: GroupId, index: u64, reason: String },

    /// The received data of a snapshot does not match its manifest.
    #[error("the snapshot of group {group} at index {index} was damaged in transit: {detail}; send it again")]
    SnapshotDamaged { group: GroupId, index: u64, detail: String },

    /// A snapshot chunk does not start where the previous one ended.
    #[error(
        "the snapshot chunk starts at byte {found}, but byte {expected} was expected: resume from that offset"
    )]
    ChunkOffsetMismatch {
        expected: u64,
        /// The offset of the chunk.
        found: u64,
    },

    /// A file system operation failed.
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },

    /// A database cannot be opened because its files are damaged.
    #[error(
        "the database {path} is damaged ({message}): check the disk, and restore the whole data directory as it \
        was when the node stopped, never an older copy; if that is not possible, leave this node off: groups \
        stay available while they have a quorum"
    )]
    DamagedDatabase { path: PathBuf, message: String },

    /// The state database is corrupt. It can be rebuilt from snapshots and logs, or from other replicas.
    #[error(
        "the state database {path} is damaged ({message}): check the disk, and restart this node to rebuild it \
        from snapshots and logs, or from other replicas"
    )]
    DamagedStateDatabase { path: PathBuf, message: String },

    #[error(
        "the database {path} cannot {action}: {message}; check the disk's free space and health, and the \
        process's open file limit"
    )]
    Database { path: PathBuf, action: &'static str, message: String },
}

impl StorageError {
    /// Whether one group's data on disk is corrupt, so that a retry would fail in the same way.
    #[must_use]
    pub fn is_corruption(&self) -> bool {
        matches!(self, Self::Corruption { .. })
    }

    /// Whether the disk is full, or a disk quota is exceeded.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Io { source, .. } => {
                matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            // RocksDB reports this only in its message.
            Self::Database { message, .. } => message.contains("No space left on device"),
            _ => false,
        }
    }

    /// Returns a suggested remedy for an I/O error, whose own message only states what happened.
    #[must_use]
    pub fn remedy(&self) -> Option<&'static str> {
        let Self::Io { source, .. } = self else { return None };
        Some(match source.kind() {
            io::ErrorKind::PermissionDenied => {
                "run as the user who owns the directory, or give the current user read and write permission for it"
            }
            io::ErrorKind::NotFound | io::ErrorKind::AlreadyExists | io::ErrorKind::NotADirectory => {
                "check the path, which may be a broken symbolic link: correct it, or use another directory"
            }
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free up space on that disk",
            io::ErrorKind::ReadOnlyFilesystem => "use a directory on a writable file system",
            _ => "check the disk and its mount options",
        })
    }

    /// Whether the error concerns only one group, and leaves the others unaffected.
    pub(crate) fn is_group_specific(&self) -> bool {
        matches!(
            self,
            Self::Corruption { .. }
                | Self::NoReplica { .. }
                | Self::ReplicaMismatch { .. }
                | Self::ReplicaExists { .. }
                | Self::ReplicaRemoved { .. }
                | Self::InvalidLogOperation { .. }
        )
    }

    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }

    pub(crate) fn database(action: &'static str, path: &Path) -> impl FnOnce(rocksdb::Error) -> Self {
        move |error| Self::Database { path: path.to_owned(), action, message: error.into_string() }
    }
}

impl From<StorageError> for HostFault {
    fn from(error: StorageError) -> Self {
        const CONTEXT: &str = "the replica's storage failed";
        if error.is_corruption() {
            Self::corruption(CONTEXT, error)
        } else if error.is_disk_full() {
            Self::disk_full(CONTEXT, error)
        } else {
            Self::new(CONTEXT, error)
        }
    }
}
