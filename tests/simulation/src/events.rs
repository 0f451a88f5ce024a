//! The simulation's events, and the queue that orders them by virtual time.

use crate::{control::ReplicaOperation, disk::WrittenSnapshot, placement::DriverEvent, ranges::RangeEvent};
use quorate_catalog::Group;
use quorate_consensus::{Input, RaftMessage, RequestId};
use quorate_node::applying::Wake;
use quorate_types::{Attestation, CodeId, GroupId, NodeId, PluginDigest, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

/// A scheduled event. An event with an `incarnation` is dropped if its node has crashed since it was
/// scheduled.
#[derive(Debug)]
pub(crate) enum Event {
    /// A node's Raft workers receive a tick.
    Tick { node: NodeId, incarnation: u64 },
    /// A node's Raft workers process their inbox.
    StepRaftWorkers { node: NodeId, incarnation: u64 },
    /// A Raft message arrives at its target node.
    Deliver { from: NodeId, message: Box<RaftMessage> },
    /// A snapshot arrives at its target node, together with its Raft message.
    SnapshotArrives { transfer: u64, snapshot: Box<WrittenSnapshot>, message: Box<RaftMessage> },
    /// An operator transfers the leadership to the replica `to`, or to any other replica if that is `None`.
    MoveLeader { group: GroupId, to: Option<ReplicaId> },
    /// A node's Raft workers receive an input.
    RaftInput { node: NodeId, incarnation: u64, input: Box<Input> },
    /// The log writer's write in flight completes.
    LogWritten { node: NodeId, incarnation: u64 },
    /// A read of log entries from the disk completes.
    FetchLogEntries {
        node: NodeId,
        incarnation: u64,
        group: GroupId,
        first: u64,
        last: u64,
        bytes_max: usize,
    },
    /// A replica's applier processes its next queued input.
    Apply { node: NodeId, incarnation: u64, group: GroupId },
    /// A replica's observer, which runs queries and callbacks, processes its next queued work item.
    Observe { node: NodeId, incarnation: u64, group: GroupId },
    /// The write of a store machine's snapshot completes.
    SnapshotWritten { node: NodeId, incarnation: u64, group: GroupId },
    /// A store machine's state has been synced to disk, or the sync has failed.
    StateSynced { node: NodeId, incarnation: u64, group: GroupId },
    /// The scan that measures the size of a store machine's state ends.
    StateMeasured { node: NodeId, incarnation: u64, group: GroupId },
    /// A background thread finishes preparing a checkpoint, so that the replica can switch to the plugin
    /// instance that has loaded it.
    CheckpointPrepared { node: NodeId, incarnation: u64, group: GroupId },
    /// The compilation of a plugin ends.
    PluginCompiled { node: NodeId, incarnation: u64, plugin: CodeId },
    /// The fetch of a plugin ends. It succeeds if one of the nodes in `from` has the plugin.
    PluginFetched { node: NodeId, incarnation: u64, plugin: PluginDigest, from: Vec<NodeId> },
    /// A replica is corrupted or damaged during a membership change of its group.
    BreakReplicaDuringChange { group: GroupId },
    /// A node's state database is damaged.
    DamageStates { node: NodeId },
    /// A node runs its periodic reconciliation pass.
    Reconcile { node: NodeId, incarnation: u64 },
    /// A replica's applier is notified that the observer, which runs the replica's queries and callbacks, has
    /// failed.
    ObserverFailed { node: NodeId, incarnation: u64, group: GroupId },
    /// A replica is created on disk, or an existing replica is opened.
    RunReplicaOperation {
        node: NodeId,
        incarnation: u64,
        group: Box<Group>,
        replica: ReplicaId,
        operation: ReplicaOperation,
    },
    /// An operator restarts a node on which a replica has stopped. This happens even after the faults have
    /// ended.
    Restart { node: NodeId, incarnation: u64 },
    /// A node crashes.
    Crash { node: NodeId, incarnation: u64 },
    /// A node that is down starts again.
    Start { node: NodeId, incarnation: u64 },
    /// A node that has been suspended since the time `since` resumes.
    Resume { node: NodeId, incarnation: u64, since: Duration },
    /// A node has capacity for plugin instances again.
    CapacityRestored { node: NodeId, incarnation: u64 },
    /// A replica's report of its state digest arrives at its leader, which compares the digests to detect
    /// divergence.
    DeliverAttestation { from: NodeId, to: NodeId, attestation: Attestation },
    /// An applier's timer fires, unless the applier has rescheduled it.
    ApplierTimer { node: NodeId, incarnation: u64, group: GroupId, wake: Wake, generation: u64 },
    /// A controller receives the result of its request.
    ControlResult { node: NodeId, request: RequestId },
    /// The attempt timeout or retry delay of a client read expires.
    ReadTimer { node: NodeId, read: RequestId, generation: u32 },
    /// The operator checks a group that has lost a majority of its voters.
    PollRecovery,
    /// Every backup client and restore client performs its next step.
    BackupRound,
    /// An event of the placement driver: its timer fires, its request for a node's report arrives, or it
    /// receives the result of a request.
    Driver { node: NodeId, event: Box<DriverEvent> },
    /// The next action of the placement scenario.
    RunPlacementAction,
    /// A timer fires or a message arrives in the scenario that splits and merges the ranges of a sharded
    /// group.
    Ranges(Box<RangeEvent>),
    /// A random client or operator action is performed.
    RunAction,
    /// A random fault is injected.
    InjectFault,
}

impl Event {
    /// Returns the node that this event runs on. The event is deferred while that node is suspended.
    pub(crate) fn target_node(&self) -> Option<NodeId> {
        match self {
            Self::Tick { node, .. }
            | Self::StepRaftWorkers { node, .. }
            | Self::RaftInput { node, .. }
            | Self::LogWritten { node, .. }
            | Self::FetchLogEntries { node, .. }
            | Self::Apply { node, .. }
            | Self::Observe { node, .. }
            | Self::ObserverFailed { node, .. }
            | Self::SnapshotWritten { node, .. }
            | Self::StateSynced { node, .. }
            | Self::StateMeasured { node, .. }
            | Self::CheckpointPrepared { node, .. }
            | Self::PluginCompiled { node, .. }
            | Self::PluginFetched { node, .. }
            | Self::ControlResult { node, .. }
            | Self::ReadTimer { node, .. }
            | Self::Reconcile { node, .. }
            | Self::RunReplicaOperation { node, .. }
            | Self::ApplierTimer { node, .. }
            | Self::Driver { node, .. }
            | Self::DeliverAttestation { to: node, .. } => Some(*node),
            Self::Deliver { message, .. } | Self::SnapshotArrives { message, .. } => {
                Some(NodeId(message.to_node))
            }
            Self::BreakReplicaDuringChange { .. }
            | Self::DamageStates { .. }
            | Self::MoveLeader { .. }
            | Self::Restart { .. }
            | Self::CapacityRestored { .. }
            | Self::Crash { .. }
            | Self::Start { .. }
            | Self::Resume { .. }
            | Self::PollRecovery
            | Self::BackupRound
            | Self::RunPlacementAction
            | Self::Ranges(_)
            | Self::RunAction
            | Self::InjectFault => None,
        }
    }
}

/// The pending events, ordered by time and then by insertion.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    events: BTreeMap<(Duration, u64), Event>,
    sequence: u64,
}

impl EventQueue {
    pub(crate) fn push(&mut self, at: Duration, event: Event) {
        self.sequence += 1;
        self.events.insert((at, self.sequence), event);
    }

    pub(crate) fn pop(&mut self) -> Option<(Duration, Event)> {
        self.events.pop_first().map(|((at, _), event)| (at, event))
    }
}
