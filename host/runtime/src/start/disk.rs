//! What a node finds on its disk when it starts.

use crate::NodeConfig;
use quorate_node::{control::HeldReplica, ordinal::is_same_pod};
use quorate_storage::{DataFolder, NodeIdentity, StorageError, StorageOptions};
use quorate_types::{GroupId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// Opens the data folder, of which each database holds at most so many table files open. A pod takes over the
/// ID that it finds there.
pub(super) fn open_folder(config: &mut NodeConfig, table_files_max: u16) -> Result<DataFolder, StorageError> {
    let NodeConfig { snapshots_kept, block_cache_bytes, .. } = *config;
    let options =
        StorageOptions { snapshots_kept, block_cache_bytes, table_files_max, ..StorageOptions::default() };
    let open = |config: &NodeConfig| {
        let identity = NodeIdentity { cluster: config.cluster.clone(), node: config.node };
        DataFolder::open_with(&config.data_folder, identity, &options)
    };
    let folder = match open(config) {
        Err(StorageError::OtherNode { found, expected, .. })
            if config.is_ordinal && is_same_pod(found, expected) =>
        {
            // The entry of its first ID has this node's own address.
            config.founders.retain(|(node, _)| *node != expected);
            config.node = found;
            open(config)?
        }
        opened => opened?,
    };
    if folder.cluster().is_none() && folder.raft().replica(GroupId::CATALOG)?.is_none() {
        // It may join a cluster that asks for tokens.
        folder.keep_security(None)?;
    }
    Ok(folder)
}

/// Finds the replicas on the disk, and removes what a crash has left of those that were to go.
pub(super) fn take_stock(folder: &DataFolder) -> Result<BTreeMap<GroupId, HeldReplica>, StorageError> {
    let loaded = folder.raft().load()?;
    let mut kept: BTreeSet<GroupId> = loaded.replicas.iter().map(|replica| replica.group).collect();
    kept.extend(loaded.damaged.iter().map(|damaged| damaged.group));
    let strays = folder.destroy_strays(&kept)?;
    if !strays.is_empty() {
        tracing::info!(?strays, "removed leftover data of groups that are no longer on this node");
    }
    let whole = |replica: ReplicaId| HeldReplica { replica: Some(replica), damage: None };
    let mut held: BTreeMap<GroupId, HeldReplica> =
        loaded.replicas.iter().map(|replica| (replica.group, whole(replica.replica))).collect();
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
