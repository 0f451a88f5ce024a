//! The in-memory index of a group's snapshot directory, and the rules for retaining snapshots.

use super::{manifest::Manifest, snapshot_dir::SnapshotDir};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

/// The snapshots in a group's directory.
#[derive(Debug, Default)]
pub(super) struct SnapshotIndex {
    /// The complete snapshots, by the index of their last entry.
    pub(super) finished: BTreeMap<u64, Finished>,
    /// The directories of finished snapshots with an invalid manifest or size. They are retained for
    /// diagnosis until the next snapshot is installed or the state is synced.
    pub(super) damaged: Vec<PathBuf>,
    /// The highest number used in a directory name so far.
    pub(super) number: u64,
    /// Whether the group's directory has been created durably.
    pub(super) has_folder: bool,
    /// Whether a snapshot is being received.
    pub(super) receiving: bool,
    /// Whether the group has been removed from this node.
    pub(super) gone: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Finished {
    pub(super) dir: SnapshotDir,
    pub(super) manifest: Arc<Manifest>,
    pub(super) origin: Origin,
}

/// Where a finished snapshot came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The replica's own: taken here, already loaded, or found at startup.
    Own,
    /// Received from a peer, with `deliveries` that Raft has not accepted or declined yet. It makes no other
    /// snapshot obsolete until it is loaded.
    Received { deliveries: usize },
}

impl SnapshotIndex {
    pub(super) fn next_number(&mut self) -> u64 {
        self.number = self.number.saturating_add(1);
        self.number
    }

    /// Returns the newest of the replica's own snapshots.
    pub(super) fn latest(&self) -> Option<&Finished> {
        self.finished.values().rfind(|finished| finished.origin == Origin::Own)
    }

    /// Removes and returns the snapshots that are obsolete now that the state is at `index`.
    pub(super) fn take_obsolete(&mut self, index: u64, kept: usize) -> Vec<Finished> {
        // Raft will never accept a received snapshot that is older than the state.
        let mut obsolete = self.extract(|at, finished| at < index && finished.origin != Origin::Own);
        // Retain the newest ones, and the one at `index` even if it is older, because it is about to be
        // loaded.
        let own = self.finished.iter().filter(|(_, finished)| finished.origin == Origin::Own);
        let own: Vec<u64> = own.map(|(at, _)| *at).collect();
        let old = &own[..own.len().saturating_sub(kept)];
        obsolete.extend(self.extract(|at, _| at != index && old.contains(&at)));
        obsolete
    }

    pub(super) fn extract(&mut self, which: impl Fn(u64, &Finished) -> bool) -> Vec<Finished> {
        self.finished.extract_if(.., |index, finished| which(*index, finished)).map(|(_, out)| out).collect()
    }

    /// Determines the origin of a snapshot that replaces one at the same index. Replacing the replica's own
    /// snapshot preserves that status, and pending deliveries add up.
    pub(super) fn origin_in_place_of(&self, index: u64, origin: Origin) -> Origin {
        let before = self.finished.get(&index).map(|finished| finished.origin);
        match (before, origin) {
            (Some(Origin::Own), _) => Origin::Own,
            (Some(Origin::Received { deliveries: before }), Origin::Received { deliveries }) => {
                Origin::Received { deliveries: before + deliveries }
            }
            (_, origin) => origin,
        }
    }

    /// Adds a snapshot. If there is already one at this index, returns the directory of the older generation.
    pub(super) fn add(&mut self, index: u64, finished: Finished) -> Option<SnapshotDir> {
        let generation =
            |dir| if let SnapshotDir::Finished { generation, .. } = dir { generation } else { 0 };
        match self.finished.get(&index) {
            Some(other) if generation(other.dir) > generation(finished.dir) => Some(finished.dir),
            _ => self.finished.insert(index, finished).map(|replaced| replaced.dir),
        }
    }
}
