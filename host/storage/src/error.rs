use quorate_replica::ports::HostFault;
use quorate_types::{GroupId, NodeId, PluginDigest, ReplicaId};
use std::{
    io,
    path::{Path, PathBuf},
};

/// Why something cannot be kept on, or read back from, this node's disk.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// Another process holds the data folder.
    #[error(
        "the data directory {path} is in use by another process{}: stop that process, or give this node its own \
        directory",
        holder.map(|pid| format!(" (process {pid})")).unwrap_or_default()
    )]
    InUse {
        path: PathBuf,
        /// The process that holds it, if it left its number.
        holder: Option<u32>,
    },

    /// The data folder was written for another node.
    #[error(
        "the data directory {path} belongs to node {found} of cluster {cluster:?}, but this is node {expected}: \
        start it with the directory of node {expected}; use an empty directory only for a node that has never \
        run"
    )]
    OtherNode {
        path: PathBuf,
        /// The cluster of both.
        cluster: String,
        /// The node that it belongs to.
        found: NodeId,
        /// The node that was to open it.
        expected: NodeId,
    },

    /// The data folder was written for another cluster.
    #[error(
        "the data directory {path} belongs to cluster {found:?}, but this node is configured for cluster \
        {expected:?}: correct the cluster name or the directory in the configuration; use an empty directory \
        only for a node that has never run"
    )]
    OtherCluster {
        path: PathBuf,
        /// The cluster that it belongs to.
        found: String,
        /// The cluster of the node that was to open it.
        expected: String,
    },

    /// The data folder was written by a version with another format.
    #[error(
        "the data directory {path} has format {found}, and this release reads formats up to {supported}: its cluster was \
         finalized with a newer release, so run the version that wrote it; never start the node with an empty directory instead"
    )]
    OtherFormat {
        path: PathBuf,
        /// The format that it has.
        found: u32,
        /// The format that this version reads.
        supported: u32,
    },

    /// The folder holds something, and nothing says that it is a data folder.
    #[error(
        "{path} is not a data directory: it contains {found:?} but no file {identity:?}; nothing in it was \
        modified; use an empty directory, or one that does not exist yet"
    )]
    ForeignContent {
        path: PathBuf,
        /// Something that it holds.
        found: String,
        /// The file that a data folder has.
        identity: &'static str,
    },

    /// The path leads to something that is no folder.
    #[error("{path} is not a directory: use an empty directory, or one that does not exist yet")]
    NotAFolder { path: PathBuf },

    /// The identity of a data folder cannot be read.
    #[error(
        "the file {path} in the data directory is invalid ({why}): restore it as it was when the node stopped, \
        never an older copy of the directory; if that is not possible, leave this node off: groups stay \
        available while they have a quorum"
    )]
    DamagedIdentity { path: PathBuf, why: String },

    /// Something that a data folder must have is gone.
    #[error(
        "{path} is missing from the data directory: restore the whole directory as it was when the node stopped, \
        never an older copy; if that is not possible, leave this node off, because its Raft votes and log are \
        lost: groups stay available while they have a quorum"
    )]
    Missing { path: PathBuf },

    /// The name of the cluster cannot be kept.
    #[error(
        "invalid cluster name {cluster:?}: it must have 1 to {bytes_max} bytes and no control characters"
    )]
    ClusterName { cluster: String, bytes_max: usize },

    /// What is on disk is not what was written.
    #[error(
        "the data of group {group} on disk is damaged: {what}{}: remove its replica from this node with `quorate \
        group members remove`, and add a new one with `quorate group members add`; if other groups are damaged \
        too, check the disk",
        index.map(|index| format!(" at index {index}")).unwrap_or_default()
    )]
    Corruption {
        group: GroupId,
        /// The index of the damaged entry, or of the snapshot.
        index: Option<u64>,
        /// The damage, and how it was seen.
        what: String,
    },

    /// A record in a database of the node cannot be understood.
    #[error(
        "a record in the database {path} is damaged ({what}): check the disk, and restore the whole data \
        directory as it was when the node stopped, never an older copy; if that is not possible, leave this node \
        off: groups stay available while they have a quorum"
    )]
    DamagedRecord {
        path: PathBuf,
        /// The damage, and how it was seen.
        what: String,
    },

    /// The bytes of a plugin are not those that were stored.
    #[error(
        "the stored copy of plugin {digest} is damaged ({what}): fetch it again from another node, and check \
        this node's disk"
    )]
    DamagedPlugin {
        digest: PluginDigest,
        /// The damage, and how it was seen.
        what: String,
    },

    /// Bytes to be stored are not those of their digest.
    #[error("plugin digest mismatch: expected {expected}, found {found}; fetch the plugin again")]
    OtherDigest {
        /// The digest that they were to have.
        expected: PluginDigest,
        /// The digest that they have.
        found: PluginDigest,
    },

    /// This node holds no replica of the group.
    #[error("this node holds no replica of group {group}")]
    NoReplica { group: GroupId },

    /// This node holds another replica of the group.
    #[error(
        "this node holds replica {found} of group {group}, not replica {expected}: remove that one first"
    )]
    OtherReplica {
        group: GroupId,
        /// The replica that it holds.
        found: ReplicaId,
        /// The replica that was asked for.
        expected: ReplicaId,
    },

    /// This node holds that replica already.
    #[error("replica {replica} of group {group} already exists on this node")]
    ReplicaExists { group: GroupId, replica: ReplicaId },

    /// The replica was removed from this node.
    #[error(
        "replica {replica} of group {group} was removed from this node and cannot be recreated: add a new replica"
    )]
    Removed { group: GroupId, replica: ReplicaId },

    /// A write that would leave a hole in a log, or go back behind its beginning. A mistake of the caller.
    #[error("invalid operation on the log of group {group}: {what}")]
    LogOrder {
        group: GroupId,
        /// The points that were asked for, and those that the log holds.
        what: String,
    },

    /// Entries that were asked for are no longer in the log.
    #[error(
        "the log of group {group} is compacted through index {truncated}: entry {index} is only in a snapshot"
    )]
    Compacted {
        group: GroupId,
        /// The entry that was asked for.
        index: u64,
        /// The last index that was cut.
        truncated: u64,
    },

    /// Something is larger than storage takes.
    #[error("{what} of {bytes} bytes is too large: at most {bytes_max} bytes can be stored")]
    TooLarge {
        what: &'static str,
        /// How large it is.
        bytes: u64,
        /// How large it may be.
        bytes_max: u64,
    },

    /// The replica whose state or snapshots these were is gone.
    #[error("the {what} of group {group} were removed from this node while still in use: reopen them")]
    Gone { group: GroupId, what: &'static str },

    /// The state is not whole, because a load was begun and not finished.
    #[error("the state of group {group} is incomplete because a load did not finish: load a snapshot first")]
    Loading { group: GroupId },

    /// There is no such snapshot.
    #[error("group {group} has no snapshot at index {index} on this node")]
    NoSnapshot { group: GroupId, index: u64 },

    /// A snapshot is on its way that cannot be taken.
    #[error("the snapshot of group {group} cannot be received: {why}")]
    SnapshotRefused {
        group: GroupId,
        /// Why not, and what to do.
        why: String,
    },

    /// A state that is to be sent cannot be read.
    #[error("failed to read the state of group {group} at index {index} for sending: {why}")]
    SnapshotUnreadable { group: GroupId, index: u64, why: String },

    /// What arrived of a snapshot is not what its manifest says.
    #[error("the snapshot of group {group} at index {index} was damaged in transit: {what}; send it again")]
    SnapshotDamaged { group: GroupId, index: u64, what: String },

    /// A chunk does not begin where the last one ended.
    #[error(
        "the snapshot chunk starts at byte {found}, but byte {expected} was expected: resume from that offset"
    )]
    ChunkOffset {
        expected: u64,
        /// The offset of the chunk.
        found: u64,
    },

    /// The operating system failed.
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },

    /// A database cannot be opened because its files are damaged.
    #[error(
        "the database {path} is damaged ({message}): check the disk, and restore the whole data directory as it \
        was when the node stopped, never an older copy; if that is not possible, leave this node off: groups \
        stay available while they have a quorum"
    )]
    DamagedDatabase { path: PathBuf, message: String },

    /// The states of the groups are damaged. Everything in them can be had again.
    #[error(
        "the state database {path} is damaged ({message}): check the disk, and restart this node to rebuild it \
        from snapshots and logs, or from other replicas"
    )]
    DamagedStates { path: PathBuf, message: String },

    #[error(
        "the database {path} cannot {action}: {message}; check the disk's free space and health, and the \
        process's open file limit"
    )]
    Database { path: PathBuf, action: &'static str, message: String },
}

impl StorageError {
    /// Whether what is on disk of one group is not what was written: to try again would end the same way.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Corruption { .. })
    }

    /// Whether the disk has no room.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Io { source, .. } => {
                matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            // The database says it in words alone.
            Self::Database { message, .. } => message.contains("No space left on device"),
            _ => false,
        }
    }

    /// What to do about a failure of the operating system, which itself says only what happened.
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

    /// Whether it is about what one group has, and says nothing of the others.
    pub(crate) fn is_of_one_group(&self) -> bool {
        matches!(
            self,
            Self::Corruption { .. }
                | Self::NoReplica { .. }
                | Self::OtherReplica { .. }
                | Self::ReplicaExists { .. }
                | Self::Removed { .. }
                | Self::LogOrder { .. }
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
        const DOING: &str = "the replica's storage failed";
        if error.is_damage() {
            Self::damage(DOING, error)
        } else if error.is_disk_full() {
            Self::disk_full(DOING, error)
        } else {
            Self::new(DOING, error)
        }
    }
}
