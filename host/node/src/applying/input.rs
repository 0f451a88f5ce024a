//! Defines the inputs of an `Applier`.

use super::LocalSnapshotPolicy;
use crate::RoleChange;
use quorate_consensus::{CommittedEntry, LogPoint, RequestId};
use quorate_replica::{
    PreparedCheckpoint, ReplicaFault,
    ports::{SnapshotInfo, StateSize},
};
use quorate_types::{Attestation, CheckpointMode, CodeId};
use std::time::Duration;

/// An event or request for a replica's applier.
#[allow(clippy::large_enum_variant)] // Inputs are passed one at a time, and never stored.
pub enum ApplyInput<W> {
    /// The next consecutive entries that Raft has committed, each with the local requests that it answers.
    Entries(Vec<(CommittedEntry, Vec<RequestId>)>),
    /// Replace the state with the snapshot that was received for this log index and term.
    Restore(LogPoint),
    /// The replica's Raft role has changed.
    Role(RoleChange),
    /// Raft has set the log time (the clock that timestamps entries) of a group that this replica leads. From
    /// then on, it advances with the monotonic clock.
    TimeSet {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
        /// The monotonic time at which `time_ms` was read.
        at: Duration,
    },
    /// The replica is the leader, and Raft has delivered all entries of earlier terms.
    LeaderEstablished { term: u64 },
    /// The group has started hibernating.
    Hibernated,
    /// A read that can be served once `index` is applied.
    Read {
        index: u64,
        waiter: W,
        /// Whether to run a query. If `false`, the caller only waits for `index` to be applied.
        runs_query: bool,
    },
    /// A caller requests a snapshot. Answered by [`SnapshotTaken`](super::ApplyEffect::SnapshotTaken) or
    /// [`Refused`](super::ApplyEffect::Refused).
    SnapshotRequested(W),
    /// The snapshot interval has elapsed. A snapshot is taken if enough has changed.
    SnapshotDue,
    /// A follower needs a snapshot of `index_min` or later.
    FollowerNeedsSnapshot { index_min: u64 },
    /// A caller requests the current state of a store machine, to send it to another node.
    StateRequested(W),
    /// The outcome of [`SaveSnapshot`](super::ApplyEffect::SaveSnapshot).
    SnapshotWritten(Result<Box<SnapshotInfo>, String>),
    /// The outcome of [`Sync`](super::ApplyEffect::Sync).
    StateSynced(Result<(), String>),
    /// The outcome of [`Measure`](super::ApplyEffect::Measure).
    StateMeasured(Result<StateSize, String>),
    /// A quota or a split needs the exact size of the state.
    MeasurementDue,
    /// The node's policy for local snapshots, sent after the replica is opened and whenever the policy
    /// changes.
    LocalSnapshots(LocalSnapshotPolicy),
    /// Raft does not need the snapshot that was received for this index.
    SnapshotUnused { index: u64 },
    /// Sets the kind of checkpoint that the replica proposes as the leader.
    CheckpointMode(CheckpointMode),
    /// Whether the group is paused. The timers of a paused group do not fire.
    Paused(bool),
    /// Whether the tenant's storage quota is exhausted. If so, a store machine accepts only commands that do
    /// not grow its state.
    Full(bool),
    /// The outcome of [`PrepareCheckpoint`](super::ApplyEffect::PrepareCheckpoint).
    CheckpointPrepared {
        /// The checkpoint's log index.
        index: u64,
        prepared: Result<PreparedCheckpoint, ReplicaFault>,
    },
    /// The interval between comparisons of the replicas' state digests has elapsed. They are compared if
    /// anything has changed.
    ComparisonDue,
    /// A replica on another node has reported its digest.
    Attested(Attestation),
    /// This plugin has been compiled on this node, which may unblock the replica.
    PluginReady(CodeId),
    /// A timer set by [`WakeAfter`](super::ApplyEffect::WakeAfter) has fired.
    Woken(Wake),
    /// The view of the state that a lifecycle callback was to read is no longer available. Answered by
    /// [`CallbackReadPoint`](super::ApplyEffect::CallbackReadPoint).
    CallbackReadPointMissed,
    /// An observer (an instance for queries and callbacks) has failed, and must be replaced.
    ObserverFailed {
        /// The failed observer's index in the replica's list of observers.
        slot: usize,
        fault: ReplicaFault,
    },
    /// Raft or the log writer has hit a fatal error for this replica.
    Failed(String),
    /// The previous call to the applier panicked with this message.
    Panicked(String),
    /// The node is shutting down.
    ShutDown,
    /// The replica is being removed from this node, or reopened.
    Close,
}

/// The purpose of an applier's timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wake {
    /// A timer of the plugin may be due.
    Timers,
    /// Check whether there is capacity for another plugin instance.
    InstanceCapacity,
    /// Retry the preparation of a checkpoint.
    CheckpointPreparation,
    /// The followers have had time to prepare the checkpoint, so propose the takeover entry, at which all
    /// replicas switch to the prepared instance.
    Takeover,
    /// The state store has buffered its writes for long enough, and must write them out.
    FlushWrites,
    /// The count of stored bytes may need a measurement.
    Recount,
}
