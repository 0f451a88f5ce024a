//! Opens the data directory at startup, and finds the replicas in it.

use crate::NodeConfig;
use quorate_node::{control::HeldReplica, ordinal::is_same_pod};
use quorate_storage::{DataDirectory, NodeIdentity, StorageError, StorageOptions};
use quorate_types::{GroupId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// Opens the data directory. Each database keeps at most `table_files_max` table files open. A node in a
/// Kubernetes pod adopts the node ID that is stored in the directory, if it is one of that pod's IDs.
pub(super) fn open_directory(
    config: &mut NodeConfig,
    table_files_max: u16,
) -> Result<DataDirectory, StorageError> {
    let NodeConfig { snapshots_kept, block_cache_bytes, .. } = *config;
    let options =
        StorageOptions { snapshots_kept, block_cache_bytes, table_files_max, ..StorageOptions::default() };
    let open = |config: &NodeConfig| {
        let identity = NodeIdentity { cluster: config.cluster.clone(), node: config.node };
        DataDirectory::open_with(&config.data_directory, identity, &options)
    };
    let directory = match open(config) {
        Err(StorageError::NodeMismatch { found, expected, .. })
            if config.is_ordinal && is_same_pod(found, expected) =>
        {
            // The entry for the pod's original ID has this node's own address, so it is not a peer.
            config.initial_nodes.retain(|(node, _)| *node != expected);
            config.node = found;
            open(config)?
        }
        opened => opened?,
    };
    if directory.cluster().is_none() && directory.raft().replica(GroupId::CATALOG)?.is_none() {
        // Mark the authentication mode as unknown, because a new node may join a cluster that requires
        // tokens.
        directory.save_security(None)?;
    }
    Ok(directory)
}

/// Finds the replicas on disk, and deletes the leftovers of removals that a crash interrupted.
pub(super) fn scan_replicas(
    directory: &DataDirectory,
) -> Result<BTreeMap<GroupId, HeldReplica>, StorageError> {
    let loaded = directory.raft().load()?;
    let mut hosted_groups: BTreeSet<GroupId> = loaded.replicas.iter().map(|replica| replica.group).collect();
    hosted_groups.extend(loaded.damaged.iter().map(|damaged| damaged.group));
    let strays = directory.destroy_orphans(&hosted_groups)?;
    if !strays.is_empty() {
        tracing::info!(?strays, "removed leftover data of groups that are no longer on this node");
    }
    let intact = |replica: ReplicaId| HeldReplica { replica: Some(replica), damage: None };
    let mut held: BTreeMap<GroupId, HeldReplica> =
        loaded.replicas.iter().map(|replica| (replica.group, intact(replica.replica))).collect();
    for replica in loaded.damaged {
        if replica.group.is_catalog() {
            return Err(replica.error);
        }
        tracing::error!(group = %replica.group, error = %replica.error, "replica is damaged and was not started");
        let damage = Some(replica.error.to_string());
        held.insert(replica.group, HeldReplica { replica: replica.replica, damage });
    }
    held.remove(&GroupId::CATALOG);
    Ok(held)
}
