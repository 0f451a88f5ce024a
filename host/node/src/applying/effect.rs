//! Defines the effects that an `Applier` asks its host to execute, and the errors and notices that they
//! carry.

use super::{AppliedEntry, BlockedOn, Wake, answers::Answer};
use crate::LeaderTerm;
use quorate_consensus::{GroupInput, RequestId};
use quorate_replica::{
    BackgroundCheckpoint, Observer, ReadPoint, Replica, ReplicaFault, StateSync, StoreSnapshot, UsedInstance,
    ports::{CallFailure, LifecycleEvent, SnapshotInfo, StateSize},
};
use quorate_types::{Attestation, CodeId, NodeId, PluginDigest, SettingsEdit};
use std::time::Duration;

pub(super) type Effects<W> = Vec<ApplyEffect<W>>;

/// An action that the host must execute for a replica. Effects must be executed in order.
#[allow(clippy::large_enum_variant)] // There are one or two per entry, and they are executed immediately.
pub enum ApplyEffect<W> {
    /// Pass this input to the group's Raft worker.
    NotifyRaft(GroupInput),
    /// Remove the replica from its Raft worker.
    CloseRaft,
    /// Publish the replica's changed status. It must be visible before any later effect answers a request.
    PublishStatus,
    /// The leader changes that the plugin has been notified of, oldest first.
    LeadersSeen(Vec<LeaderTerm>),
    /// An entry was applied: deliver the plugin's output, and answer the waiting requests.
    Applied(AppliedEntry),
    /// Drop the instance that has executed an entry. This follows the answers, because rewinding it would delay them.
    DropInstance(UsedInstance),
    /// A snapshot was installed in place of log entries, so this replica never sees those entries' events.
    /// Watchers must be notified.
    EventsSkipped,
    /// From now on, the state store may buffer its committed writes in memory. Reads and flushes to disk
    /// include them, but they are lost if the process is killed.
    BufferWrites,
    /// The state store must write out its buffered writes, and stop buffering.
    FlushWrites,
    /// Answer these requests.
    Answered(Vec<(RequestId, Answer)>),
    /// Run a query on an observer, a plugin instance that never applies commands.
    Query {
        /// The state that the query reads.
        point: ReadPoint,
        /// The caller that waits for the answer.
        waiter: W,
    },
    /// The replica has applied the index that this caller waited for.
    IndexReached(W),
    /// Fail a caller's request.
    Refused { waiter: W, reason: ReplicaRefusal },
    /// Run a lifecycle callback on an observer (a read-only plugin instance), after all earlier callbacks.
    Callback {
        /// The state at the time of the event.
        point: ReadPoint,
        event: LifecycleEvent,
    },
    /// Run the pending lifecycle callbacks against this newer view of the state, because their original view
    /// is no longer available.
    CallbackReadPoint(ReadPoint),
    /// Replace an observer (an instance for queries and callbacks) that has failed.
    ReplaceObserver {
        /// The failed observer's index in the replica's list of observers.
        slot: usize,
        /// The replacement.
        observer: Observer,
    },
    /// Make the observers, which run queries and callbacks, release their plugin instances. These can be
    /// recreated on demand.
    ReleaseObservers,
    /// Write this snapshot, and make it as durable as the state. Answered by
    /// [`SnapshotWritten`](super::ApplyInput::SnapshotWritten).
    SaveSnapshot(StoreSnapshot),
    /// Flush the state to disk in the background. Answered by
    /// [`StateSynced`](super::ApplyInput::StateSynced).
    Sync(StateSync),
    /// Measure the size of this state in the background. Answered by
    /// [`StateMeasured`](super::ApplyInput::StateMeasured).
    Measure(StoreSnapshot),
    /// A new snapshot is on disk.
    SnapshotSaved(SnapshotInfo),
    /// Answer a caller that requested a snapshot.
    SnapshotTaken { waiter: W, snapshot: SnapshotTaken },
    /// Answer a caller that requested the current state.
    State { waiter: W, state: StoreSnapshot },
    /// Delete a received snapshot that will not be used.
    RemoveSnapshot { index: u64 },
    /// Prepare this checkpoint in the background. Answered by
    /// [`CheckpointPrepared`](super::ApplyInput::CheckpointPrepared).
    PrepareCheckpoint(BackgroundCheckpoint),
    /// Fetch and compile this plugin, without which the replica cannot continue. Answered by
    /// [`PluginReady`](super::ApplyInput::PluginReady), without a timeout.
    Compile(CodeId),
    /// Set a timer, which replaces any pending timer of the same kind. Answered by
    /// [`Woken`](super::ApplyInput::Woken).
    WakeAfter { wake: Wake, after: Duration },
    /// Send the replica's digest to the leader. Delivery is best effort.
    SendAttestation {
        /// The leader's node.
        to: NodeId,
        attestation: Attestation,
    },
    /// Discard the permanently broken replica, so that a new one replaces it.
    Discard {
        /// The broken replica, whose state is preserved for diagnosis.
        replica: Box<Replica>,
        fault: ReplicaFault,
    },
    /// A write failed with this error because the disk is full. The whole node must stop acknowledging
    /// writes.
    DiskFull(String),
    /// Report an event to the operator.
    Notice(Notice),
}

/// The reason why a replica cannot serve a read, snapshot or state request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaRefusal {
    /// The replica has stopped.
    Stopped { reason: String },
    /// The replica was closed.
    Closed,
    /// The request needs the leader, and this replica is not, or is no longer, the leader.
    NotLeader,
    /// The state cannot be read.
    Unreadable { reason: String },
    /// The snapshot failed.
    SaveFailed { reason: String },
}

/// The result of a successful snapshot request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotTaken {
    /// The index of the last entry that the snapshot includes.
    pub index: u64,
    /// The snapshot's size on disk.
    pub bytes: u64,
}

impl From<&SnapshotInfo> for SnapshotTaken {
    fn from(info: &SnapshotInfo) -> Self {
        Self { index: info.header.point.index, bytes: info.bytes }
    }
}

/// A replica event that is logged for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The replica has suspended applying until a resource is available.
    Blocked(BlockedOn),
    /// The replica has resumed applying.
    Unblocked(BlockedOn),
    /// A snapshot from another node has replaced the state.
    Restored {
        /// The snapshot's index.
        index: u64,
    },
    /// All replicas have the same digest.
    DigestsMatch {
        /// The index at which the digests were compared.
        index: u64,
    },
    /// A replica has diverged from the majority of its group.
    Diverged {
        /// The index at which the digests were compared.
        index: u64,
        /// The last index at which all digests matched, or 0 if unknown.
        agreed: u64,
    },
    /// The replicas' digests differ, and no digest has a majority.
    DivergedWithoutMajority {
        /// The index at which the digests were compared.
        index: u64,
        /// The last index at which all digests matched, or 0 if unknown.
        agreed: u64,
    },
    /// The group has switched to another plugin.
    Activated { plugin: PluginDigest },
    /// An upgrade failed, and the group keeps its current plugin.
    ActivationFailed {
        /// The plugin that failed to activate.
        plugin: PluginDigest,
        /// The error message.
        reason: String,
    },
    /// A reconfiguration was applied, or has failed.
    Reconfigured {
        /// The requested change.
        edit: SettingsEdit,
        /// The reason why the reconfiguration failed, or `None` if it was applied.
        failure: Option<String>,
    },
    /// The plugin could not be checkpointed.
    CheckpointFailed {
        /// The failure that the plugin's call returned.
        failure: CallFailure,
    },
    /// The state was flushed to disk, and is durable without a snapshot.
    Synced {
        /// The last entry that is durable in the state.
        index: u64,
    },
    /// The whole state was read, and has this size.
    Measured(StateSize),
    /// The state could not be read.
    MeasurementFailed {
        /// The error message.
        reason: String,
    },
    /// A snapshot could not be written, or the state could not be synced.
    SaveFailed {
        /// The error message.
        reason: String,
    },
    /// The replica has stopped.
    Stopped {
        /// The error message.
        reason: String,
    },
}
