//! The index of the snapshots in a group's folder.

use super::{manifest::Manifest, snapshot_dir::SnapshotDir};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

/// The snapshots of a group, as its folder holds them.
#[derive(Debug, Default)]
pub(super) struct SnapshotIndex {
    /// Whole snapshots, by the index of their last entry.
    pub(super) finished: BTreeMap<u64, Finished>,
    /// Folders of finished snapshots whose manifest or size is wrong. They stay for whoever looks into it,
    /// until the next snapshot is installed or the state is synced.
    pub(super) damaged: Vec<PathBuf>,
    /// The highest number that any folder's name has or had.
    pub(super) number: u64,
    /// Whether the group's folder has been made durable.
    pub(super) has_folder: bool,
    /// Whether a snapshot is being received.
    pub(super) receiving: bool,
    /// Whether the group has left this node.
    pub(super) gone: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Finished {
    pub(super) dir: SnapshotDir,
    pub(super) manifest: Arc<Manifest>,
    pub(super) origin: Origin,
}

/// How a finished snapshot came to be here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The replica's own: taken here, loaded, or found when the node started.
    Own,
    /// Received: so many deliveries wait for raft to say whether it has a use for them. Until the snapshot is
    /// loaded it makes no other obsolete.
    Received { deliveries: usize },
}

impl SnapshotIndex {
    pub(super) fn next_number(&mut self) -> u64 {
        self.number = self.number.saturating_add(1);
        self.number
    }

    /// The newest snapshot that is the replica's own.
    pub(super) fn latest(&self) -> Option<&Finished> {
        self.finished.values().rfind(|finished| finished.origin == Origin::Own)
    }

    /// Takes out the snapshots that are not needed any more now that the state stands at this index.
    pub(super) fn take_obsolete(&mut self, index: u64, kept: usize) -> Vec<Finished> {
        // Raft has no use for what it did not take before that.
        let mut obsolete = self.extract(|at, finished| at < index && finished.origin != Origin::Own);
        // Counted from the newest; this one stays even if it is older, since somebody is about to load it.
        let own = self.finished.iter().filter(|(_, finished)| finished.origin == Origin::Own);
        let own: Vec<u64> = own.map(|(at, _)| *at).collect();
        let old = &own[..own.len().saturating_sub(kept)];
        obsolete.extend(self.extract(|at, _| at != index && old.contains(&at)));
        obsolete
    }

    pub(super) fn extract(&mut self, which: impl Fn(u64, &Finished) -> bool) -> Vec<Finished> {
        self.finished.extract_if(.., |index, finished| which(*index, finished)).map(|(_, out)| out).collect()
    }

    /// The origin of a new snapshot at this index: one that comes in place of the replica's own is as good as
    /// that, and the deliveries of one that was received are not forgotten.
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

    /// Adds a snapshot, and gives the folder of the one that this makes obsolete.
    pub(super) fn add(&mut self, index: u64, finished: Finished) -> Option<SnapshotDir> {
        let generation =
            |dir| if let SnapshotDir::Finished { generation, .. } = dir { generation } else { 0 };
        match self.finished.get(&index) {
            Some(other) if generation(other.dir) > generation(finished.dir) => Some(finished.dir),
            _ => self.finished.insert(index, finished).map(|replaced| replaced.dir),
        }
    }
}
