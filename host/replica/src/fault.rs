use crate::ports::{CallFailure, HostFault};
use quorate_types::CodeId;

/// Why a replica, or an observer, cannot go on. Of a replica: it is stopped, and every later call says so.
/// Its group goes on without it; it is made again from its disk, or from another replica's snapshot.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaFault {
    #[error("{doing}: {fault}")]
    Host {
        /// What the replica did.
        doing: &'static str,
        fault: HostFault,
    },
    /// An entry came that does not follow the last one.
    #[error(
        "expected to apply entry {expected}, but received entry {index}: the log or the applied index is wrong"
    )]
    Gap {
        index: u64,
        /// Which should have come.
        expected: u64,
    },
    /// Applying the same entries again gave something else: the plugin or the host is not deterministic.
    #[error(
        "replaying the entries after {base} up to {index} gave different outcomes than the first run: the \
        plugin's results depend on something that is not in the log"
    )]
    Diverged {
        /// Where both began.
        base: u64,
        /// Where they differ at the latest.
        index: u64,
    },
    /// Most replicas of the group had another digest.
    #[error(
        "the replica has diverged: its digest at entry {index} differs from the majority's{}: its state is \
        corrupt, or its node's results depend on something that is not in the log",
        since(*agreed)
    )]
    Outvoted {
        /// The last entry at which all were found to agree; 0: not known.
        agreed: u64,
        /// Where they were found to differ.
        index: u64,
    },
    /// The state on disk ends before the log begins, and no snapshot closes the gap: the disk has lost what
    /// was on it.
    #[error(
        "the state ends at entry {applied}, the log starts after entry {begins_behind}, and no snapshot on this \
        node closes the gap: the disk has lost data; remove this replica with `quorate group members remove`, \
        and add a new one with `quorate group members add`, which copies the state from the other replicas"
    )]
    StateBehindLog {
        /// The last entry in the state.
        applied: u64,
        /// The last entry that was cut from the log.
        begins_behind: u64,
    },
    /// A snapshot cannot be loaded.
    #[error("the snapshot at entry {index} cannot be loaded: {failure}")]
    Snapshot {
        index: u64,
        /// What the plugin said.
        failure: CallFailure,
    },
    /// A snapshot is not of what the group runs.
    #[error("the snapshot at entry {index} belongs to {found}, but the group runs {expected}")]
    SnapshotOfOther {
        index: u64,
        /// What it is of.
        found: String,
        /// What it should be of.
        expected: String,
    },
    /// The plugin that is needed to go on is not compiled here yet. Nothing is lost: once it is, the same is
    /// tried again.
    #[error("it needs the plugin {code}, which is not compiled on this node yet")]
    PluginMissing { code: CodeId },
    /// An observer was asked for a moment that it can no longer reach: the replica has gone on. Ask again
    /// with a newer read point.
    #[error("the observer can no longer reach entry {index}: use a newer read point")]
    Behind {
        /// The entry it should have stood at.
        index: u64,
    },
    /// The replica met a fault before.
    #[error("the replica was stopped by an earlier fault: {cause}")]
    Stopped { cause: String },
}

fn since(agreed: u64) -> String {
    if agreed == 0 { String::new() } else { format!(", and all replicas still agreed at entry {agreed}") }
}

impl ReplicaFault {
    /// Whether the node had no room for another instance: once some have ended, the same may go well.
    #[must_use]
    pub fn is_no_room(&self) -> bool {
        matches!(self, Self::Host { fault, .. } if fault.is_no_room())
    }

    /// Whether the disk of the node has no room: nothing on it can go on then.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Host { fault, .. } if fault.is_disk_full())
    }

    /// Whether the replica would meet this fault again, however often it were made from its disk: what is
    /// there is not what was written, or not what the other replicas have. Another replica has to take its
    /// place.
    #[must_use]
    pub fn lasts(&self) -> bool {
        match self {
            Self::Diverged { .. } | Self::Outvoted { .. } | Self::StateBehindLog { .. } => true,
            Self::Host { fault, .. } => fault.is_damage(),
            Self::Gap { .. }
            | Self::Snapshot { .. }
            | Self::SnapshotOfOther { .. }
            | Self::PluginMissing { .. }
            | Self::Behind { .. }
            | Self::Stopped { .. } => false,
        }
    }

    /// Says what was being done when the host failed.
    pub(crate) fn while_doing(doing: &'static str) -> impl FnOnce(HostFault) -> Self {
        move |fault| Self::Host { doing, fault }
    }
}
