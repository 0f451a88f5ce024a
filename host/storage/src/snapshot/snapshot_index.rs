//! The in-memory index of a group's snapshot directory, and the rules for retaining snapshots.

use super::{manifest::Manifest, snapshot_dir::SnapshotDir};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

/// The snapshots in a group's directory.
#[derive(Debug, Default)]
pub(super) struct SnapshotIndex {
    /// The complete snapshots, by the index of their last entry.
    pub(super) finished: BTreeMap<u64, FinishedSnapshot>,
    /// The directories of finished snapshots with an invalid manifest or size. They are retained for
    /// diagnosis until the next snapshot is installed or the group's state is flushed to disk.
    pub(super) damaged: Vec<PathBuf>,
    /// The highest number used in a directory name so far.
    pub(super) last_number: u64,
    /// Whether the group's directory has been created durably.
    pub(super) has_directory: bool,
    /// Whether a snapshot is being received.
    pub(super) is_receiving: bool,
    /// Whether the group has been removed from this node.
    pub(super) is_closed: bool,
}

#[derive(Clone, Debug)]
pub(super) struct FinishedSnapshot {
    pub(super) dir: SnapshotDir,
    pub(super) manifest: Arc<Manifest>,
    pub(super) origin: Origin,
}

/// Where a finished snapshot came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The replica's own snapshot: one that it took itself, received and already loaded, or found on disk at
    /// startup.
    Own,
    /// Received from a peer. `deliveries` counts the transfers of this snapshot that Raft has not accepted or
    /// declined yet. It makes no other snapshot obsolete until it is loaded.
    Received { deliveries: usize },
}

impl SnapshotIndex {
    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number = self.last_number.saturating_add(1);
        self.last_number
    }

    /// Returns the newest snapshot, ignoring those that were received from a peer but not loaded yet.
    pub(super) fn latest(&self) -> Option<&FinishedSnapshot> {
        self.finished.values().rfind(|finished| finished.origin == Origin::Own)
    }

    /// Removes and returns the snapshots that are obsolete now that the state is at `index`.
    pub(super) fn take_obsolete(&mut self, index: u64, retained_count: usize) -> Vec<FinishedSnapshot> {
        // Raft will never accept a received snapshot that is older than the state.
        let mut obsolete =
            self.extract(|snapshot_index, finished| snapshot_index < index && finished.origin != Origin::Own);
        // Retain the newest ones, and the one at `index` even if it is older, because it is about to be
        // loaded.
        let own = self.finished.iter().filter(|(_, finished)| finished.origin == Origin::Own);
        let own: Vec<u64> = own.map(|(snapshot_index, _)| *snapshot_index).collect();
        let old = &own[..own.len().saturating_sub(retained_count)];
        obsolete.extend(
            self.extract(|snapshot_index, _| snapshot_index != index && old.contains(&snapshot_index)),
        );
        obsolete
    }

    pub(super) fn extract(
        &mut self,
        predicate: impl Fn(u64, &FinishedSnapshot) -> bool,
    ) -> Vec<FinishedSnapshot> {
        self.finished
            .extract_if(.., |index, finished| predicate(*index, finished))
            .map(|(_, snapshot)| snapshot)
            .collect()
    }

    /// Determines the origin of a snapshot that replaces one at the same index. If the old one is `Own`, so
    /// is the new one. If both are `Received`, their counts of pending deliveries are added.
    pub(super) fn merged_origin(&self, index: u64, origin: Origin) -> Origin {
        let previous = self.finished.get(&index).map(|finished| finished.origin);
        match (previous, origin) {
            (Some(Origin::Own), _) => Origin::Own,
            (Some(Origin::Received { deliveries: previous }), Origin::Received { deliveries }) => {
                Origin::Received { deliveries: previous + deliveries }
            }
            (_, origin) => origin,
        }
    }

    /// Adds a snapshot. If there is already one at this index, returns the directory of the older generation.
    pub(super) fn add(&mut self, index: u64, finished: FinishedSnapshot) -> Option<SnapshotDir> {
        let generation =
            |dir| if let SnapshotDir::Finished { generation, .. } = dir { generation } else { 0 };
        match self.finished.get(&index) {
            Some(other) if generation(other.dir) > generation(finished.dir) => Some(finished.dir),
            _ => self.finished.insert(index, finished).map(|replaced| replaced.dir),
        }
    }
}
