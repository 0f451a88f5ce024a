//! Preserves the snapshots of faulty replicas for diagnosis.

use crate::{
    StorageError,
    disk::{create_folder, names, remove_folder, sync_folder},
};
use quorate_types::{GroupId, ReplicaId};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The subdirectory of the data directory that holds the evidence.
const EVIDENCE: &str = "evidence";
/// The file that describes the replica's fault.
const WHY: &str = "why.txt";
/// The subdirectory for a replica's second set of evidence, if the replica is quarantined again.
const AGAIN: &str = "again";
/// The maximum number of replicas with evidence on a node, across all groups. The oldest are deleted first.
pub const EVIDENCE_KEPT_MAX: usize = 8;

/// Parses a directory name of the form `GROUP-REPLICA`. The result sorts by age, because replica IDs
/// increase.
fn of(name: &str) -> Option<(ReplicaId, GroupId)> {
    let (group, replica) = name.split_once('-')?;
    Some((ReplicaId(replica.parse().ok()?), GroupId(group.parse().ok()?)))
}

/// Moves a replica's snapshot directory into the evidence directory, and deletes the oldest evidence beyond
/// the limit. If the node stops before the catalog learns of the fault, the replica is quarantined again
/// after the restart. The original evidence is then preserved.
pub(super) fn keep(
    data: &Path,
    (group, replica): (GroupId, ReplicaId),
    snapshots: &Path,
    why: &str,
) -> Result<PathBuf, StorageError> {
    let all = data.join(EVIDENCE);
    create_folder(&all)?;
    let kept = all.join(format!("{group}-{replica}"));
    let (parent, place) = if kept.exists() { (&kept, kept.join(AGAIN)) } else { (&all, kept.clone()) };
    remove_folder(&place)?;
    if snapshots.is_dir() {
        fs::rename(snapshots, &place).map_err(StorageError::io("move aside", snapshots))?;
    } else {
        create_folder(&place)?;
    }
    let text = place.join(WHY);
    fs::write(&text, format!("{why}\n")).map_err(StorageError::io("write", &text))?;
    sync_folder(parent)?;
    let mut others: Vec<_> = names(&all)?.into_iter().filter_map(|name| Some((of(&name)?, name))).collect();
    others.sort();
    let too_many = others.len().saturating_sub(EVIDENCE_KEPT_MAX);
    for (_, name) in others.drain(..too_many) {
        remove_folder(&all.join(name))?;
    }
    Ok(kept)
}

/// Lists the evidence directories of a group's replicas.
pub(super) fn list(data: &Path, group: GroupId) -> Vec<PathBuf> {
    let all = data.join(EVIDENCE);
    let names = if all.is_dir() { names(&all).unwrap_or_default() } else { Vec::new() };
    let of_group = names.into_iter().filter(|name| of(name).is_some_and(|(_, of)| of == group));
    of_group.map(|name| all.join(name)).collect()
}
