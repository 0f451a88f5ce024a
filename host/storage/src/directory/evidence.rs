//! Preserves the snapshots of faulty replicas for diagnosis.

use crate::{
    StorageError,
    disk::{create_directory, list_names, remove_directory, sync_directory},
};
use quorate_types::{GroupId, ReplicaId};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The subdirectory of the data directory that holds the evidence: snapshots of faulty replicas, kept for
/// diagnosis.
const EVIDENCE_DIRECTORY: &str = "evidence";
/// The file that describes the replica's fault.
const REASON_FILE: &str = "why.txt";
/// The subdirectory for a faulty replica's second set of preserved snapshots, if the replica is quarantined
/// again.
const REPEAT_DIRECTORY: &str = "again";
/// The maximum number of faulty replicas whose snapshots a node keeps for diagnosis, across all groups. The
/// oldest are deleted first.
pub const EVIDENCE_REPLICAS_MAX: usize = 8;

/// Parses a directory name of the form `GROUP-REPLICA`. The result sorts by age, because replica IDs
/// increase.
fn parse_name(name: &str) -> Option<(ReplicaId, GroupId)> {
    let (group, replica) = name.split_once('-')?;
    Some((ReplicaId(replica.parse().ok()?), GroupId(group.parse().ok()?)))
}

/// Moves a faulty replica's snapshot directory into the evidence directory for diagnosis, and deletes the
/// oldest evidence beyond the limit. If the node stops before the catalog learns of the fault, this is called
/// again after the restart. The second call does not overwrite the evidence from the first.
pub(super) fn preserve(
    data_directory: &Path,
    (group, replica): (GroupId, ReplicaId),
    snapshots: &Path,
    reason: &str,
) -> Result<PathBuf, StorageError> {
    let root = data_directory.join(EVIDENCE_DIRECTORY);
    create_directory(&root)?;
    let replica_directory = root.join(format!("{group}-{replica}"));
    let (parent, target) = if replica_directory.exists() {
        (&replica_directory, replica_directory.join(REPEAT_DIRECTORY))
    } else {
        (&root, replica_directory.clone())
    };
    remove_directory(&target)?;
    if snapshots.is_dir() {
        fs::rename(snapshots, &target).map_err(StorageError::io("move aside", snapshots))?;
    } else {
        create_directory(&target)?;
    }
    let reason_path = target.join(REASON_FILE);
    fs::write(&reason_path, format!("{reason}\n")).map_err(StorageError::io("write", &reason_path))?;
    sync_directory(parent)?;
    let mut entries: Vec<_> =
        list_names(&root)?.into_iter().filter_map(|name| Some((parse_name(&name)?, name))).collect();
    entries.sort();
    let excess = entries.len().saturating_sub(EVIDENCE_REPLICAS_MAX);
    for (_, name) in entries.drain(..excess) {
        remove_directory(&root.join(name))?;
    }
    Ok(replica_directory)
}

/// Lists the directories with the preserved snapshots of a group's faulty replicas.
pub(super) fn list(data_directory: &Path, group: GroupId) -> Vec<PathBuf> {
    let root = data_directory.join(EVIDENCE_DIRECTORY);
    let names = if root.is_dir() { list_names(&root).unwrap_or_default() } else { Vec::new() };
    let matching = names.into_iter().filter(|name| parse_name(name).is_some_and(|(_, owner)| owner == group));
    matching.map(|name| root.join(name)).collect()
}
