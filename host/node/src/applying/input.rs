use super::LocalSnapshotPolicy;
use crate::RoleChange;
use quorate_consensus::{CommittedEntry, LogPoint, RequestId};
use quorate_replica::{
    PreparedCheckpoint, ReplicaFault,
    ports::{SnapshotInfo, StateSize},
};
use quorate_types::{Attestation, CheckpointMode, CodeId};
use std::time::Duration;

/// What a replica's applier is told.
#[allow(clippy::large_enum_variant)] // Handed over one by one, never kept.
pub enum ApplyInput<W> {
    /// Raft has committed these entries, the next ones without gaps, each with the requests of this node that
    /// it answers.
    Entries(Vec<(CommittedEntry, Vec<RequestId>)>),
    /// The snapshot that was received for this point is to replace the state.
    Restore(LogPoint),
    /// Raft says what the replica is.
    Role(RoleChange),
    /// Raft says the time of the group, which this replica leads. It advances by what elapses.
    TimeSet {
        /// The time, in milliseconds since the Unix epoch.
        time_ms: u64,
        /// When it was that, by the monotonic clock.
        at: Duration,
    },
    /// The replica leads, and everything from before this term has been handed over.
    Established {
        /// The term.
        term: u64,
    },
    /// The group sleeps.
    FellAsleep,
    /// Somebody may see the state as soon as `index` is applied.
    Read {
        /// The index.
        index: u64,
        /// Who waits.
        who: W,
        /// Whether the plugin is to be asked; else it is enough that the state is so new.
        wants_state: bool,
    },
    /// Somebody wants a snapshot to be taken. Answered by
    /// [`SnapshotTaken`](super::ApplyEffect::SnapshotTaken) or [`Refused`](super::ApplyEffect::Refused).
    SnapshotAsked(W),
    /// So much time has passed that a snapshot should be taken, if there is enough that is new.
    SnapshotDue,
    /// A follower needs a snapshot of `index_min` or later.
    SnapshotWanted {
        /// The least index of use.
        index_min: u64,
    },
    /// Somebody sends the state of a store machine as it is now to another node.
    StateAsked(W),
    /// What came of [`Save`](super::ApplyEffect::Save).
    SnapshotWritten(Result<Box<SnapshotInfo>, String>),
    /// The outcome of [`Sync`](super::ApplyEffect::Sync).
    StateSynced(Result<(), String>),
    /// The outcome of [`Measure`](super::ApplyEffect::Measure).
    StateMeasured(Result<StateSize, String>),
    /// A quota needs the current size of the state.
    MeasurementDue,
    /// The node's policy, after the replica is opened and whenever it changes.
    LocalSnapshots(LocalSnapshotPolicy),
    /// Raft has no use for the snapshot that was received for this index.
    SnapshotUnused {
        /// The index.
        index: u64,
    },
    /// How the replica proposes checkpoints while it leads.
    CheckpointMode(CheckpointMode),
    /// Whether the group is paused: its timers wait then.
    Paused(bool),
    /// Whether the group's tenant has stored all that it may: then a store machine takes only what leaves it
    /// no fuller.
    Full(bool),
    /// What came of [`PrepareCheckpoint`](super::ApplyEffect::PrepareCheckpoint).
    CheckpointPrepared {
        /// The index of the checkpoint.
        index: u64,
        /// What came of it.
        prepared: Result<PreparedCheckpoint, ReplicaFault>,
    },
    /// The replicas should be compared, if there is anything new.
    ComparisonDue,
    /// A replica on another node has noted its digest.
    Attested(Attestation),
    /// A plugin that a replica may have to wait for is compiled here.
    PluginReady(CodeId),
    /// What [`WakeAfter`](super::ApplyEffect::WakeAfter) asked for.
    Woken(Wake),
    /// The observer could not reach the moment of a callback any more. Answered by
    /// [`Moment`](super::ApplyEffect::Moment).
    MomentMissed,
    /// An observer met a fault, and is made anew.
    ObserverFailed {
        /// Which of the replica's observers.
        number: usize,
        /// What it met.
        fault: ReplicaFault,
    },
    /// Raft, or the writer of the log, cannot go on with the replica.
    Failed(String),
    /// The last call panicked with this message.
    Panicked(String),
    /// The node shuts down.
    ShutDown,
    /// The replica leaves this node, or is opened anew.
    Close,
}

/// Why an applier asked to be woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wake {
    /// A timer of the plugin may be due.
    Timers,
    /// There may be room for another instance.
    Room,
    /// There may be room to prepare a checkpoint.
    Preparation,
    /// The other replicas have had time to prepare a checkpoint.
    TakeOver,
    /// Commits have been buffered for long enough.
    FlushWrites,
}
