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

/// The format before the first finalization. Format 2 is the same without segments of the log.
const FORMAT_UNFINALIZED: u32 = 3;

/// Each level that needs finalization is one more format, so that every older release refuses the directory.
pub(super) const fn format_at(level: Level) -> u32 {
    FORMAT_UNFINALIZED + level.0.saturating_sub(Level::AUTOMATIC_MAX.0)
}
/// The format of a folder that belongs to no cluster with an id, and has no segments. As older versions read it, a node
/// can go back to one of them until then.
pub(super) const FORMAT_WITHOUT_CLUSTER: u32 = 1;
/// The longest name of a cluster.
pub const CLUSTER_NAME_BYTES_MAX: usize = 128;

/// The file that makes a folder a data folder.
const FILE: &str = "identity";
/// The name of the file while it is being written.
pub(super) const TEMPORARY_FILE: &str = "identity.tmp";
const TITLE: &str = "quorate data folder";
/// Stands for the founders of a cluster that is older than ids are.
const UNKNOWN: &str = "unknown";
/// No identity has more bytes.
const BYTES_MAX: u64 = 64 * 1024;

/// Whose data folder it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The name of the cluster.
    pub cluster: String,
    pub node: NodeId,
}

/// The state of a folder that may become this node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The folder does not exist or is empty.
    New,
    /// The folder was being created when the process ended; nothing was promised from it to anybody.
    Incomplete,
    Complete,
}

/// What a folder says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) standing: Standing,
    /// Which folder it is.
    pub(super) id: FolderId,
    /// The cluster that it belongs to, if that has an id.
    pub(super) cluster: Option<ClusterIdentity>,
    /// The level that its cluster is finalized at, or [`Level::AUTOMATIC_MAX`] before the first finalization.
    pub(super) level: Level,
}

impl Found {
    fn new() -> Self {
        Self { standing: Standing::New, id: draw(), cluster: None, level: Level::AUTOMATIC_MAX }
    }

    /// What is in this folder, or why it cannot be this node's.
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
        // The format stands first, so that another version's can be told whatever else it holds.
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
                Some(member_of.ok_or_else(|| damaged("the cluster ID or the list of founders is invalid"))?)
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

/// The cluster that these two lines name.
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

/// A number that no other folder has.
fn draw() -> FolderId {
    // Keyed by the operating system's randomness, anew for every call.
    FolderId(RandomState::new().build_hasher().finish())
}

fn field<'a>(line: Option<&'a str>, name: &str) -> Option<&'a str> {
    line?.strip_prefix(name)?.strip_prefix(" = ")
}
