//! The faults that stop a replica, or fail a query or a callback.

use crate::ports::{CallFailure, HostFault};
use quorate_types::CodeId;

/// Why a replica or an observer cannot continue.
///
/// A fault stops the replica, and every later call returns `Stopped`. The group continues without the
/// replica, which is reopened from its disk or rebuilt from another replica's snapshot.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaFault {
    #[error("{operation}: {fault}")]
    Host {
        /// The operation that failed, such as "reading the log".
        operation: &'static str,
        fault: HostFault,
    },
    /// The replica received an entry that does not directly follow the last applied entry.
    #[error(
        "expected to apply entry {expected}, but received entry {index}: the log or the applied index is wrong"
    )]
    Gap {
        index: u64,
        /// The index that should have come next.
        expected: u64,
    },
    /// Replaying entries gave different results than their first execution: the plugin or the host is not
    /// deterministic.
    #[error(
        "replaying the entries after {base} up to {index} gave different outcomes than the first run: the \
        plugin's results depend on something that is not in the log"
    )]
    Diverged {
        /// The log index of the state from which both executions started.
        base: u64,
        /// The executions differ at or before this index.
        index: u64,
    },
    /// The replica's digest differs from that of the group's majority.
    #[error(
        "the replica has diverged: its digest at entry {index} differs from the majority's{}: its state is \
        corrupt, or its node's results depend on something that is not in the log",
        agreement_note(*agreed)
    )]
    Outvoted {
        /// The last index at which all replicas agreed, or 0 if unknown.
        agreed: u64,
        /// The index at which the digests differ.
        index: u64,
    },
    /// The state on disk ends before the log begins, and no snapshot closes the gap: the disk has lost data.
    #[error(
        "the state ends at entry {applied}, the log starts after entry {compacted_index}, and no snapshot on this \
        node closes the gap: the disk has lost data; remove this replica with `quorate group members remove`, \
        and add a new one with `quorate group members add`, which copies the state from the other replicas"
    )]
    StateBehindLog {
        /// The index of the last entry that the state includes.
        applied: u64,
        /// The index of the last entry that was compacted from the log.
        compacted_index: u64,
    },
    /// The plugin failed to load a snapshot.
    #[error("the snapshot at entry {index} cannot be loaded: {failure}")]
    Snapshot {
        index: u64,
        /// The plugin's error or trap.
        failure: CallFailure,
    },
    /// A snapshot does not match the plugin that the group runs.
    #[error("the snapshot at entry {index} belongs to {found}, but the group runs {expected}")]
    SnapshotMismatch {
        index: u64,
        /// A description of the plugin that the snapshot belongs to.
        found: String,
        /// A description of the plugin that the group runs.
        expected: String,
    },
    /// The plugin that the replica needs next has not been compiled on this node yet. Nothing is lost: the
    /// operation is retried after the compilation.
    #[error("it needs the plugin {code}, which is not compiled on this node yet")]
    PluginMissing { code: CodeId },
    /// The state that a query or callback was to read can no longer be reproduced, because the replica has
    /// moved past it. Retry with a newer `ReadPoint`.
    #[error("the observer can no longer reach entry {index}: use a newer read point")]
    StaleReadPoint {
        /// The log index of the state that was to be read.
        index: u64,
    },
    /// An earlier fault has stopped the replica.
    #[error("the replica was stopped by an earlier fault: {cause}")]
    Stopped { cause: String },
}

fn agreement_note(agreed: u64) -> String {
    if agreed == 0 { String::new() } else { format!(", and all replicas still agreed at entry {agreed}") }
}

impl ReplicaFault {
    /// Returns whether the node had no capacity for another instance. A retry may succeed once other
    /// instances have been dropped.
    #[must_use]
    pub fn is_out_of_capacity(&self) -> bool {
        matches!(self, Self::Host { fault, .. } if fault.is_out_of_capacity())
    }

    /// Returns whether the node's disk is full, which blocks every replica on it.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Host { fault, .. } if fault.is_disk_full())
    }

    /// Returns whether reopening the replica from its disk would only repeat the fault, because its data is
    /// corrupt, lost or has diverged. Such a replica must be replaced.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Diverged { .. } | Self::Outvoted { .. } | Self::StateBehindLog { .. } => true,
            Self::Host { fault, .. } => fault.is_corruption(),
            Self::Gap { .. }
            | Self::Snapshot { .. }
            | Self::SnapshotMismatch { .. }
            | Self::PluginMissing { .. }
            | Self::StaleReadPoint { .. }
            | Self::Stopped { .. } => false,
        }
    }

    /// Returns a function for `map_err` that wraps a host fault with the operation that failed.
    pub(crate) fn context(operation: &'static str) -> impl FnOnce(HostFault) -> Self {
        move |fault| Self::Host { operation, fault }
    }
}
