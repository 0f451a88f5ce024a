use super::{AppliedEntry, BlockedOn, Wake, answers::Answer};
use crate::TermOfLeader;
use quorate_consensus::{GroupInput, RequestId};
use quorate_replica::{
    BackgroundCheckpoint, Observer, ReadPoint, Replica, ReplicaFault, StateSync, StoreSnapshot,
    ports::{CallFailure, LifecycleEvent, SnapshotInfo, StateSize},
};
use quorate_types::{Attestation, CodeId, NodeId, PluginDigest, SettingsEdit};
use std::time::Duration;

pub(super) type Effects<W> = Vec<ApplyEffect<W>>;

/// What is to be done for a replica, in this order.
#[allow(clippy::large_enum_variant)] // One or two an entry, and carried out at once.
pub enum ApplyEffect<W> {
    /// The shard is to hear this of the group.
    Tell(GroupInput),
    /// The shard is to drive the replica no longer.
    Close,
    /// What can be seen of the replica has changed: whoever asks for it is to see it before anybody is
    /// answered.
    Changed,
    /// The changes of leader that the plugin was told of, the newest last.
    LeadersSeen(Vec<TermOfLeader>),
    /// An entry was applied: the plugin's output goes where it belongs, and those who wait are answered.
    Applied(AppliedEntry),
    /// A snapshot has replaced entries, whose events this replica never sees. Watchers must be notified.
    EventsSkipped,
    /// The state may keep its commits in memory from now on. Views and syncs include them, but a killed process loses
    /// them.
    BufferWrites,
    /// The state must write its buffered commits, and stop buffering.
    FlushWrites,
    /// These requests are answered.
    Answered(Vec<(RequestId, Answer)>),
    /// The plugin is to be asked by an observer, as of this moment.
    Query {
        /// The moment.
        point: ReadPoint,
        /// Who waits for the answer.
        who: W,
    },
    /// The state is as new as somebody waited for.
    Reached(W),
    /// Somebody will not get what was asked for.
    Refused {
        /// Who waits.
        who: W,
        /// The reason.
        why: NotServed,
    },
    /// The plugin is to be told something by an observer, behind all callbacks before.
    Callback {
        /// The moment at which it happened.
        point: ReadPoint,
        /// What happened.
        event: LifecycleEvent,
    },
    /// The callbacks that could not be made as of their own moment can be as of this one.
    Moment(ReadPoint),
    /// An observer in the place of one that met a fault.
    Renew {
        /// Which of the replica's observers.
        number: usize,
        /// The new one.
        observer: Observer,
    },
    /// Observers are to hold nothing that can be made again.
    ReleaseObservers,
    /// This snapshot is to be written, and made as durable as the state. Answered by
    /// [`SnapshotWritten`](super::ApplyInput::SnapshotWritten).
    Save(StoreSnapshot),
    /// Run this sync in the background. Answered by [`StateSynced`](super::ApplyInput::StateSynced).
    Sync(StateSync),
    /// Measure this state in the background. Answered by [`StateMeasured`](super::ApplyInput::StateMeasured).
    Measure(StoreSnapshot),
    /// There is a new snapshot on disk.
    Saved(SnapshotInfo),
    /// Somebody who asked for a snapshot has it.
    SnapshotTaken {
        /// Who asked.
        who: W,
        /// The snapshot.
        taken: SnapshotTaken,
    },
    /// The state that somebody asked for.
    State {
        /// Who asked.
        who: W,
        /// The state.
        state: StoreSnapshot,
    },
    /// A snapshot that was received cannot be used.
    RemoveSnapshot {
        /// Its index.
        index: u64,
    },
    /// This work is to be done while the replica goes on. Answered by
    /// [`CheckpointPrepared`](super::ApplyInput::CheckpointPrepared).
    PrepareCheckpoint(BackgroundCheckpoint),
    /// The replica cannot go on without this plugin. Answered by
    /// [`PluginReady`](super::ApplyInput::PluginReady), however long that takes.
    Compile(CodeId),
    /// Answered by [`Woken`](super::ApplyInput::Woken) after this time. A newer one of the same kind takes
    /// its place.
    WakeAfter {
        /// Why.
        wake: Wake,
        /// The time.
        after: Duration,
    },
    /// The leader on this node is to hear what the replica has noted. May be lost.
    Attest {
        /// The node.
        to: NodeId,
        /// What was noted.
        attestation: Attestation,
    },
    /// The replica is broken, and another is to take its place.
    GiveUp {
        /// What the replica had, to be kept for whoever looks into it.
        replica: Box<Replica>,
        /// Why it is broken.
        fault: ReplicaFault,
    },
    /// The replica has met a disk without room, for this reason: the whole node is to promise nothing more.
    DiskFull(String),
    /// Something that an operator may want to know.
    Notice(Notice),
}

/// Why somebody will not get what was asked of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotServed {
    /// The replica has stopped.
    Stopped {
        /// Why.
        why: String,
    },
    /// The replica was closed.
    Closed,
    /// Only a leader can do it, and this replica does not lead, or leads no longer.
    NotLeader,
    /// The state cannot be read.
    Unreadable {
        /// The fault.
        why: String,
    },
    /// The snapshot was not taken.
    NotSaved {
        /// The fault.
        why: String,
    },
}

/// A snapshot that was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotTaken {
    /// The last entry whose changes it holds.
    pub index: u64,
    /// Its size on disk.
    pub bytes: u64,
}

impl From<&SnapshotInfo> for SnapshotTaken {
    fn from(info: &SnapshotInfo) -> Self {
        Self { index: info.header.point.index, bytes: info.bytes }
    }
}

/// Something that an operator may want to know, in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The replica applies nothing until it has what it waits for.
    Blocked(BlockedOn),
    /// The replica goes on.
    Unblocked(BlockedOn),
    /// A snapshot of another node is the state now.
    Restored {
        /// Its index.
        index: u64,
    },
    /// All replicas have the same state.
    Agreed {
        /// The entry at which they were compared.
        index: u64,
    },
    /// A replica differs from most of its group.
    Differs {
        /// The entry at which they were compared.
        index: u64,
        /// The last entry at which all agreed; 0: not known.
        agreed: u64,
    },
    /// The replicas differ, and no majority agrees.
    Undecided {
        /// The entry at which they were compared.
        index: u64,
        /// The last entry at which all agreed; 0: not known.
        agreed: u64,
    },
    /// The group runs another plugin.
    Activated {
        /// The plugin.
        plugin: PluginDigest,
    },
    /// The group goes on with the plugin that it ran.
    NotActivated {
        /// The plugin that it was to run.
        plugin: PluginDigest,
        /// What went wrong.
        why: String,
    },
    /// A reconfiguration was applied, or has failed.
    Reconfigured {
        /// The requested change.
        edit: SettingsEdit,
        /// The reason why the group keeps its settings, if it does.
        failure: Option<String>,
    },
    /// The plugin could not be checkpointed.
    NotCheckpointed {
        /// What the plugin said.
        failure: CallFailure,
    },
    /// The state is durable without a snapshot.
    Synced {
        /// The last entry that is durable in the state.
        index: u64,
    },
    /// The whole state was read, and has this size.
    Measured(StateSize),
    /// The state could not be read.
    NotMeasured {
        /// The fault.
        why: String,
    },
    /// A snapshot could not be written, or the state could not be synced.
    NotSaved {
        /// The fault.
        why: String,
    },
    /// The replica has stopped.
    Stopped {
        /// Why.
        why: String,
    },
}
