//! Reads and writes the `identity` file, which records a data directory's node, cluster and format.

use super::find_foreign_entry;
use crate::{StorageError, disk::write_file_atomically};
use quorate_types::{ClusterIdentity, DirectoryId, Level, NodeId};
use std::{
    collections::BTreeMap,
    fs,
    hash::{BuildHasher, Hasher, RandomState},
    io,
    path::Path,
};

/// The newest format of the data directory that this release reads. A directory switches to it when the
/// cluster's upgrade to this release is finalized.
pub const DIRECTORY_FORMAT: u32 = format_at(Level::SUPPORTED_MAX);

/// The directory format of a cluster in which no rolling upgrade has been finalized yet. Format 2 differs
/// only in having no log segments.
const FORMAT_UNFINALIZED: u32 = 3;

/// Returns the directory format for a cluster protocol version (level). Each level that an operator must
/// enable by finalizing an upgrade increments the format, so that every older release refuses the directory.
pub(super) const fn format_at(level: Level) -> u32 {
    FORMAT_UNFINALIZED + level.0.saturating_sub(Level::AUTOMATIC_MAX.0)
}
/// The format of a directory that has no cluster ID and no log segments yet. Older releases can read it, so
/// the node can still be downgraded.
pub(super) const FORMAT_WITHOUT_CLUSTER: u32 = 1;
/// The maximum length of a cluster name.
pub const CLUSTER_NAME_BYTES_MAX: usize = 128;

/// The file that marks a directory as a data directory.
const IDENTITY_FILE: &str = "identity";
/// The name of the identity file while it is being written.
pub(super) const TEMPORARY_FILE: &str = "identity.tmp";
const HEADER_LINE: &str = "quorate data folder";
/// The placeholder for the initial nodes of a cluster that predates cluster IDs.
const UNKNOWN_INITIAL_NODES: &str = "unknown";
/// The maximum size of a valid identity file.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// Identifies the node that owns a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The name of the cluster.
    pub cluster: String,
    pub node: NodeId,
}

/// How far a data directory has been initialized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InitState {
    /// The directory does not exist or is empty.
    New,
    /// The process stopped while initializing the directory, so no write to it was ever acknowledged.
    Incomplete,
    Complete,
}

/// The contents of an identity file, or the initial values for a new directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredIdentity {
    pub(super) init_state: InitState,
    pub(super) id: DirectoryId,
    /// The cluster that the directory has joined, or `None` if it has no cluster ID yet.
    pub(super) cluster: Option<ClusterIdentity>,
    /// The cluster protocol version of the last finalized upgrade, or [`Level::AUTOMATIC_MAX`] if none has
    /// been finalized.
    pub(super) level: Level,
}

impl StoredIdentity {
    fn new() -> Self {
        Self {
            init_state: InitState::New,
            id: random_directory_id(),
            cluster: None,
            level: Level::AUTOMATIC_MAX,
        }
    }

    /// Reads a directory's identity, and checks that it belongs to the `expected` node.
    pub(super) fn read(directory: &Path, expected: &NodeIdentity) -> Result<Self, StorageError> {
        if !directory.exists() {
            return Ok(Self::new());
        }
        let path = directory.join(IDENTITY_FILE);
        let damaged =
            |reason: &str| StorageError::DamagedIdentity { path: path.clone(), reason: reason.to_owned() };
        let text = match fs::metadata(&path) {
            Ok(metadata) if metadata.len() > FILE_BYTES_MAX || !metadata.is_file() => {
                return Err(damaged("it is not the file that this node wrote"));
            }
            Ok(_) => fs::read(&path).map_err(StorageError::io("read", &path))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return match find_foreign_entry(directory)? {
                    None => Ok(Self::new()),
                    Some(found) => Err(StorageError::ForeignContent {
                        path: directory.to_owned(),
                        found,
                        identity: IDENTITY_FILE,
                    }),
                };
            }
            Err(source) => return Err(StorageError::io("read", &path)(source)),
        };
        let text = String::from_utf8(text).map_err(|_| damaged("it is not text"))?;
        let mut lines = text.lines();
        if lines.next() != Some(HEADER_LINE) {
            return Err(damaged("unexpected first line"));
        }
        // The format comes first, so that another release's file is recognized whatever else it contains.
        let format = parse_field(lines.next(), "format").and_then(|value| value.parse().ok());
        let format = format.ok_or_else(|| damaged("the format is missing or invalid"))?;
        if !(FORMAT_WITHOUT_CLUSTER..=DIRECTORY_FORMAT).contains(&format) {
            return Err(StorageError::UnsupportedFormat {
                path: directory.to_owned(),
                found: format,
                supported: DIRECTORY_FORMAT,
            });
        }
        let cluster =
            parse_field(lines.next(), "cluster").ok_or_else(|| damaged("the cluster name is missing"))?;
        let node = parse_field(lines.next(), "node").and_then(|value| value.parse().ok());
        let node = NodeId(node.ok_or_else(|| damaged("the node ID is missing or invalid"))?);
        let id = parse_field(lines.next(), "folder").and_then(|value| u64::from_str_radix(value, 16).ok());
        let id = DirectoryId(id.ok_or_else(|| damaged("the directory ID is missing or invalid"))?);
        let complete = parse_field(lines.next(), "complete").and_then(|value| value.parse().ok());
        let complete = complete.ok_or_else(|| damaged("the `complete` field is missing or invalid"))?;
        let joined_cluster = match format {
            FORMAT_WITHOUT_CLUSTER => None,
            _ => {
                let joined_cluster = parse_cluster(lines.next(), lines.next());
                Some(
                    joined_cluster
                        .ok_or_else(|| damaged("the cluster ID or the list of initial nodes is invalid"))?,
                )
            }
        };
        if lines.next().is_some() || !text.ends_with('\n') {
            return Err(damaged("unexpected content at the end of the file"));
        }
        if cluster != expected.cluster {
            return Err(StorageError::ClusterMismatch {
                path: directory.to_owned(),
                found: cluster.to_owned(),
                expected: expected.cluster.clone(),
            });
        }
        if node != expected.node {
            return Err(StorageError::NodeMismatch {
                path: directory.to_owned(),
                cluster: cluster.to_owned(),
                found: node,
                expected: expected.node,
            });
        }
        let init_state = if complete { InitState::Complete } else { InitState::Incomplete };
        let level = Level(Level::AUTOMATIC_MAX.0 + format.saturating_sub(FORMAT_UNFINALIZED));
        Ok(Self { init_state, id, cluster: joined_cluster, level })
    }
}

/// Parses the `cluster-id` and `founders` lines.
fn parse_cluster(id: Option<&str>, initial_nodes: Option<&str>) -> Option<ClusterIdentity> {
    let parse_node = |text: &str| {
        let (node, directory) = text.split_once(':')?;
        Some((NodeId(node.parse().ok()?), DirectoryId(u64::from_str_radix(directory, 16).ok()?)))
    };
    let initial_nodes: BTreeMap<NodeId, DirectoryId> = match parse_field(initial_nodes, "founders")? {
        UNKNOWN_INITIAL_NODES => BTreeMap::new(),
        all => all.split(' ').map(parse_node).collect::<Option<_>>()?,
    };
    Some(ClusterIdentity { id: parse_field(id, "cluster-id")?.parse().ok()?, initial_nodes })
}

impl NodeIdentity {
    pub(super) fn validate(&self) -> Result<(), StorageError> {
        let fits = !self.cluster.is_empty() && self.cluster.len() <= CLUSTER_NAME_BYTES_MAX;
        if fits && !self.cluster.chars().any(char::is_control) {
            return Ok(());
        }
        Err(StorageError::InvalidClusterName {
            cluster: self.cluster.clone(),
            bytes_max: CLUSTER_NAME_BYTES_MAX,
        })
    }

    pub(super) fn write(
        &self,
        directory: &Path,
        id: DirectoryId,
        complete: bool,
        joined_cluster: Option<&ClusterIdentity>,
        level: Level,
    ) -> Result<(), StorageError> {
        let Self { cluster, node } = self;
        let (format, joined_cluster) = match joined_cluster {
            None => (FORMAT_WITHOUT_CLUSTER, String::new()),
            Some(ClusterIdentity { id, initial_nodes }) => {
                let initial_nodes =
                    initial_nodes.iter().map(|(node, directory)| format!("{node}:{directory}"));
                let initial_nodes =
                    Some(initial_nodes.collect::<Vec<_>>().join(" ")).filter(|all| !all.is_empty());
                let initial_nodes = initial_nodes.as_deref().unwrap_or(UNKNOWN_INITIAL_NODES);
                (format_at(level), format!("cluster-id = {id}\nfounders = {initial_nodes}\n"))
            }
        };
        let text = format!(
            "{HEADER_LINE}\nformat = {format}\ncluster = {cluster}\nnode = {node}\nfolder = {id}\ncomplete = {complete}\n{joined_cluster}"
        );
        write_file_atomically(&directory.join(IDENTITY_FILE), text.as_bytes())
    }
}

/// Generates a random directory ID.
fn random_directory_id() -> DirectoryId {
    // `RandomState` is seeded from the operating system's randomness, and has a different key on each call.
    DirectoryId(RandomState::new().build_hasher().finish())
}

fn parse_field<'a>(line: Option<&'a str>, name: &str) -> Option<&'a str> {
    line?.strip_prefix(name)?.strip_prefix(" = ")
}
