//! Changes the node ID of a data directory that has not joined a cluster.

use super::{DataDirectory, NodeIdentity};
use crate::StorageError;
use quorate_types::{GroupId, NodeId};
use std::sync::PoisonError;

impl DataDirectory {
    /// Atomically reassigns a directory that has never joined a cluster to another node ID. This handle keeps
    /// the old ID, so it must be dropped without joining.
    ///
    /// # Errors
    /// If the directory has joined a cluster under its current ID, or cannot be written.
    pub fn renumber(&self, node: NodeId) -> Result<(), StorageError> {
        let joined = self.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        let cluster = self.identity.cluster.clone();
        if joined.is_some() || self.raft.replica(GroupId::CATALOG)?.is_some() {
            let (path, found) = (self.path.clone(), self.identity.node);
            return Err(StorageError::NodeMismatch { path, cluster, found, expected: node });
        }
        NodeIdentity { cluster, node }.write(&self.path, self.id, true, None, self.level())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{ClusterId, ClusterIdentity};

    #[test]
    fn directory_can_change_its_node_id_only_before_joining_a_cluster() {
        let path = tempfile::tempdir().expect("a directory");
        let open = |node| {
            DataDirectory::open(path.path(), NodeIdentity { cluster: "c".to_owned(), node: NodeId(node) })
        };
        open(1).expect("new").renumber(NodeId(1_001)).expect("the directory has not joined a cluster");
        assert!(matches!(open(1), Err(StorageError::NodeMismatch { found: NodeId(1_001), .. })));

        let directory = open(1_001).expect("renumbered");
        let initial_nodes = [(NodeId(2), directory.id())].into();
        directory
            .join(&ClusterIdentity { id: ClusterId::derive("c", &initial_nodes), initial_nodes })
            .expect("written");
        directory.renumber(NodeId(2_001)).expect_err("the directory has joined a cluster");
        drop(directory);
        open(1_001).expect("unchanged");
    }
}
