//! Reads and writes the `identity` file, which records a data directory's node, cluster and format.

use super::foreign_content;
use crate::{StorageError, disk::write_file_atomically};
use quorate_types::{ClusterIdentity, FolderId, Level, NodeId};
use std::{
    collections::BTreeMap,
    fs,
    hash::{BuildHasher, Hasher, RandomState},
    io,
    path::Path,
};

/// The newest format of the data directory that this release reads. A directory gets it when the cluster is finalized.
pub const FOLDER_FORMAT: u32 = format_at(Level::READ);

/// The format before the first finalization. Format 2 differs only in having no log segments.
const FORMAT_UNFINALIZED: u32 = 3;

/// Returns the directory format for a level. Each level that needs finalization increments the format, so
/// that every older release refuses the directory.
pub(super) const fn format_at(level: Level) -> u32 {
    FORMAT_UNFINALIZED + level.0.saturating_sub(Level::AUTOMATIC_MAX.0)
}
/// The format of a directory that has no cluster ID and no log segments yet. Older releases can read it, so
/// the node can still be downgraded.
pub(super) const FORMAT_WITHOUT_CLUSTER: u32 = 1;
/// The maximum length of a cluster name.
pub const CLUSTER_NAME_BYTES_MAX: usize = 128;

/// The file that marks a directory as a data directory.
const FILE: &str = "identity";
/// The name of the identity file while it is being written.
pub(super) const TEMPORARY_FILE: &str = "identity.tmp";
const TITLE: &str = "quorate data folder";
/// The placeholder for the initial nodes of a cluster that predates cluster IDs.
const UNKNOWN: &str = "unknown";
/// The maximum size of a valid identity file.
const BYTES_MAX: u64 = 64 * 1024;

/// Identifies the node that owns a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The name of the cluster.
    pub cluster: String,
    pub node: NodeId,
}

/// How far a data directory has been initialized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The directory does not exist or is empty.
    New,
    /// The process stopped while initializing the directory, so no write to it was ever acknowledged.
    Incomplete,
    Complete,
}

/// The contents of an identity file, or the initial values for a new directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) standing: Standing,
    pub(super) id: FolderId,
    /// The cluster that the directory has joined, or `None` if it has no cluster ID yet.
    pub(super) cluster: Option<ClusterIdentity>,
    /// The level that the cluster is finalized at, or [`Level::AUTOMATIC_MAX`] before the first finalization.
    pub(super) level: Level,
}

impl Found {
    fn new() -> Self {
        Self { standing: Standing::New, id: draw(), cluster: None, level: Level::AUTOMATIC_MAX }
    }

    /// Reads a directory's identity, and checks that it belongs to the `expected` node.
    pub(super) fn in_folder(folder: &Path, expected: &NodeIdentity) -> Result<Self, StorageError> {
        if !folder.exists() {
            return Ok(Self::new());
        }
        let path = folder.join(FILE);
        let damaged = |why: &str| StorageError::DamagedIdentity { path: path.clone(), why: why.to_owned() };
        let text = match fs::metadata(&path) {
            Ok(metadata) if metadata.len() > BYTES_MAX || !metadata.is_file() => {
                return Err(damaged("it is not the file that this node wrote"));
            }
            Ok(_) => fs::read(&path).map_err(StorageError::io("read", &path))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return match foreign_content(folder)? {
                    None => Ok(Self::new()),
                    Some(found) => {
                        Err(StorageError::ForeignContent { path: folder.to_owned(), found, identity: FILE })
                    }
                };
            }
            Err(source) => return Err(StorageError::io("read", &path)(source)),
        };
        let text = String::from_utf8(text).map_err(|_| damaged("it is not text"))?;
        let mut lines = text.lines();
        if lines.next() != Some(TITLE) {
            return Err(damaged("unexpected first line"));
        }
        // The format comes first, so that another release's file is recognized whatever else it contains.
        let format = field(lines.next(), "format").and_then(|value| value.parse().ok());
        let format = format.ok_or_else(|| damaged("the format is missing or invalid"))?;
        if !(FORMAT_WITHOUT_CLUSTER..=FOLDER_FORMAT).contains(&format) {
            return Err(StorageError::OtherFormat {
                path: folder.to_owned(),
                found: format,
                supported: FOLDER_FORMAT,
            });
        }
        let cluster = field(lines.next(), "cluster").ok_or_else(|| damaged("the cluster name is missing"))?;
        let node = field(lines.next(), "node").and_then(|value| value.parse().ok());
        let node = NodeId(node.ok_or_else(|| damaged("the node ID is missing or invalid"))?);
        let id = field(lines.next(), "folder").and_then(|value| u64::from_str_radix(value, 16).ok());
        let id = FolderId(id.ok_or_else(|| damaged("the directory ID is missing or invalid"))?);
        let complete = field(lines.next(), "complete").and_then(|value| value.parse().ok());
        let complete = complete.ok_or_else(|| damaged("the `complete` field is missing or invalid"))?;
        let member_of = match format {
            FORMAT_WITHOUT_CLUSTER => None,
            _ => {
                let member_of = read_cluster(lines.next(), lines.next());
                Some(member_of.ok_or_else(|| damaged("the cluster ID or the list of initial nodes is invalid"))?)
            }
        };
        if lines.next().is_some() || !text.ends_with('\n') {
            return Err(damaged("unexpected content at the end of the file"));
        }
        if cluster != expected.cluster {
            return Err(StorageError::OtherCluster {
                path: folder.to_owned(),
                found: cluster.to_owned(),
                expected: expected.cluster.clone(),
            });
        }
        if node != expected.node {
            return Err(StorageError::OtherNode {
                path: folder.to_owned(),
                cluster: cluster.to_owned(),
                found: node,
                expected: expected.node,
            });
        }
        let standing = if complete { Standing::Complete } else { Standing::Incomplete };
        let level = Level(Level::AUTOMATIC_MAX.0 + format.saturating_sub(FORMAT_UNFINALIZED));
        Ok(Self { standing, id, cluster: member_of, level })
    }
}

/// Parses the `cluster-id` and `founders` lines.
fn read_cluster(id: Option<&str>, founders: Option<&str>) -> Option<ClusterIdentity> {
    let founder = |text: &str| {
        let (node, folder) = text.split_once(':')?;
        Some((NodeId(node.parse().ok()?), FolderId(u64::from_str_radix(folder, 16).ok()?)))
    };
    let founders: BTreeMap<NodeId, FolderId> = match field(founders, "founders")? {
        UNKNOWN => BTreeMap::new(),
        all => all.split(' ').map(founder).collect::<Option<_>>()?,
    };
    Some(ClusterIdentity { id: field(id, "cluster-id")?.parse().ok()?, founders })
}

impl NodeIdentity {
    pub(super) fn check(&self) -> Result<(), StorageError> {
        let fits = !self.cluster.is_empty() && self.cluster.len() <= CLUSTER_NAME_BYTES_MAX;
        if fits && !self.cluster.chars().any(char::is_control) {
            return Ok(());
        }
        Err(StorageError::ClusterName { cluster: self.cluster.clone(), bytes_max: CLUSTER_NAME_BYTES_MAX })
    }

    pub(super) fn write(
        &self,
        folder: &Path,
        id: FolderId,
        complete: bool,
        member_of: Option<&ClusterIdentity>,
        level: Level,
    ) -> Result<(), StorageError> {
        let Self { cluster, node } = self;
        let (format, member_of) = match member_of {
            None => (FORMAT_WITHOUT_CLUSTER, String::new()),
            Some(ClusterIdentity { id, founders }) => {
                let founders = founders.iter().map(|(node, folder)| format!("{node}:{folder}"));
                let founders = Some(founders.collect::<Vec<_>>().join(" ")).filter(|all| !all.is_empty());
                let founders = founders.as_deref().unwrap_or(UNKNOWN);
                (format_at(level), format!("cluster-id = {id}\nfounders = {founders}\n"))
            }
        };
        let text = format!(
            "{TITLE}\nformat = {format}\ncluster = {cluster}\nnode = {node}\nfolder = {id}\ncomplete = {complete}\n{member_of}"
        );
        write_file_atomically(&folder.join(FILE), text.as_bytes())
    }
}

/// Generates a random directory ID.
fn draw() -> FolderId {
    // `RandomState` is seeded from the operating system's randomness, and has a different key on each call.
    FolderId(RandomState::new().build_hasher().finish())
}

fn field<'a>(line: Option<&'a str>, name: &str) -> Option<&'a str> {
    line?.strip_prefix(name)?.strip_prefix(" = ")
}
