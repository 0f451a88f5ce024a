use crate::{FolderId, NodeId};
use sha2::{Digest, Sha256};
use std::{collections::BTreeMap, fmt, str::FromStr};

/// Which cluster a node belongs to. Computed from the data folders of those that founded it: whoever knows
/// them comes to the same, and no two clusters have the same founders.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId([u8; 16]);

/// Something that is no id of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cluster ID: expected 32 hexadecimal digits (16 bytes)")]
pub struct ClusterIdError;

impl ClusterId {
    /// The id of the cluster of this name that nodes with these data folders have founded.
    #[must_use]
    pub fn of(name: &str, founders: &BTreeMap<NodeId, FolderId>) -> Self {
        let mut hasher = Sha256::new_with_prefix(name);
        for (node, folder) in founders {
            hasher.update([0]);
            hasher.update(node.0.to_le_bytes());
            hasher.update(folder.0.to_le_bytes());
        }
        let digest: [u8; 32] = hasher.finalize().into();
        Self(std::array::from_fn(|place| digest[place]))
    }

    /// The 16 bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl TryFrom<&[u8]> for ClusterId {
    type Error = ClusterIdError;

    fn try_from(bytes: &[u8]) -> Result<Self, Self::Error> {
        bytes.try_into().map(Self).map_err(|_| ClusterIdError)
    }
}

impl FromStr for ClusterId {
    type Err = ClusterIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // A number may have a sign, which no id has.
        if text.len() != 32 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(ClusterIdError);
        }
        u128::from_str_radix(text, 16).map(|id| Self(id.to_be_bytes())).map_err(|_| ClusterIdError)
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "ClusterId({self})")
    }
}

/// A cluster as the data folder of each of its nodes has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterIdentity {
    /// The id.
    pub id: ClusterId,
    /// Those that founded it, with their data folders. Empty: it is older than ids are.
    pub founders: BTreeMap<NodeId, FolderId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn founders(folders: &[u64]) -> BTreeMap<NodeId, FolderId> {
        (1..).map(NodeId).zip(folders.iter().copied().map(FolderId)).collect()
    }

    #[test]
    fn other_names_nodes_and_folders_make_other_clusters() {
        let id = ClusterId::of("blue", &founders(&[7, 8]));
        assert_eq!(id, ClusterId::of("blue", &founders(&[7, 8])));
        assert_ne!(id, ClusterId::of("green", &founders(&[7, 8])));
        assert_ne!(id, ClusterId::of("blue", &founders(&[8, 7])));
        assert_ne!(id, ClusterId::of("blue", &founders(&[7])));
    }

    #[test]
    fn an_id_reads_back_as_it_was_written() {
        let id = ClusterId::of("blue", &founders(&[7, 8]));
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!(ClusterId::try_from(&id.as_bytes()[..]), Ok(id));
        for text in ["", "ab", &"g".repeat(32), &format!("+{}", "1".repeat(31)), &"é".repeat(16)] {
            assert_eq!(text.parse::<ClusterId>(), Err(ClusterIdError), "{text}");
        }
    }
}
