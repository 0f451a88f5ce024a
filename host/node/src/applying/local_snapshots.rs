//! Decides whether a replica of a store machine keeps snapshots on its own disk.
//!
//! A local snapshot lets a node rebuild a damaged state by itself. It is dropped only where it is expensive, and where
//! the group can replace the replica without losing a committed entry.

use crate::planted::planted;
use quorate_consensus::Configuration;
use quorate_types::{Level, MemberRole};

/// The operator's choice of which store machines keep local snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LocalSnapshots {
    /// Only groups with a small state, or that could not safely replace the replica.
    #[default]
    Auto,
    /// Every store machine keeps local snapshots.
    Always,
    /// No store machine keeps local snapshots, even if no other replica has the data.
    Never,
}

/// A node's settings for local snapshots. The default has the lowest `Level`, at which snapshots are always
/// kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LocalSnapshotPolicy {
    pub mode: LocalSnapshots,
    /// The largest state that [`LocalSnapshots::Auto`] treats as small.
    pub bytes_max: u64,
    /// The protocol level stored in the data directory. Earlier releases rely on local snapshots, so
    /// snapshots may be dropped only once this level makes those releases refuse to open the directory.
    pub level: Level,
}

/// How urgently a replica needs a local snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotNeed {
    /// No snapshot is needed: flushing the state to disk is enough.
    None,
    /// A missing snapshot is written when the next one is due.
    Periodic,
    /// A missing snapshot is written immediately.
    Immediate,
}

impl LocalSnapshotPolicy {
    pub(super) fn need(
        &self,
        configuration: &Configuration,
        state_bytes: u64,
        lacks_snapshot: bool,
    ) -> SnapshotNeed {
        if self.level < Level::SYNCED_STATE && !planted!(SyncBeforeFinalized) {
            return SnapshotNeed::Periodic;
        }
        let count = |role| configuration.members.iter().filter(|member| member.role == role).count();
        let (voters, witnesses) = (count(MemberRole::Voter), count(MemberRole::Witness));
        match self.mode {
            LocalSnapshots::Always => SnapshotNeed::Immediate,
            LocalSnapshots::Never => SnapshotNeed::None,
            LocalSnapshots::Auto if voters <= 1 && planted!(SoleReplicaWithoutSnapshots) => {
                SnapshotNeed::None
            }
            LocalSnapshots::Auto if voters <= 1 => SnapshotNeed::Immediate,
            LocalSnapshots::Auto => {
                let is_replaceable = if lacks_snapshot {
                    // A learner may be replacing a voter. Snapshots would double the disk usage of the survivors.
                    // With a witness, however, one of them could commit alone until the learner is promoted.
                    let learners = if witnesses == 0 { count(MemberRole::Learner) } else { 0 };
                    survives_state_loss(voters + learners, witnesses)
                } else {
                    !configuration.is_joint() && survives_state_loss(voters, witnesses)
                };
                if is_replaceable && state_bytes > self.bytes_max {
                    SnapshotNeed::None
                } else {
                    SnapshotNeed::Periodic
                }
            }
        }
    }
}

/// Whether a quorum remains without one data voter, and every quorum stores its entries on two data voters.
fn survives_state_loss(data_voters: usize, witnesses: usize) -> bool {
    let votes = data_voters + witnesses;
    let quorum = votes / 2 + 1;
    votes > quorum && quorum >= witnesses + 2
}

#[cfg(test)]
mod tests;
