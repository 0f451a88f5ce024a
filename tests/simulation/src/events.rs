//! What is yet to happen, in the order of virtual time.

use crate::{control::HostWork, disk::WrittenSnapshot, placement::DriverEvent, ranges::RangeEvent};
use quorate_catalog::Group;
use quorate_consensus::{Input, RaftMessage, RequestId};
use quorate_node::applying::Wake;
use quorate_types::{Attestation, CodeId, GroupId, NodeId, PluginDigest, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

/// Something that happens. What names a life is dropped when the node has gone down since.
#[derive(Debug)]
pub(crate) enum Event {
    /// The shard's timer.
    Tick { node: NodeId, life: u64 },
    /// The shard takes what is in its inbox.
    Wake { node: NodeId, life: u64 },
    /// A message arrives.
    Deliver { from: NodeId, message: Box<RaftMessage> },
    /// A snapshot arrives, with its message.
    SnapshotArrives { transfer: u64, snapshot: Box<WrittenSnapshot>, message: Box<RaftMessage> },
    /// An operator moves the leadership to this replica, or to any other.
    MoveLeader { group: GroupId, to: Option<ReplicaId> },
    /// The shard is told something.
    Tell { node: NodeId, life: u64, input: Box<Input> },
    /// What the log writer was writing is on disk.
    LogWritten { node: NodeId, life: u64 },
    /// Entries are read back.
    Fetch { node: NodeId, life: u64, group: GroupId, first: u64, last: u64, bytes_max: usize },
    /// Apply does the next thing it was given.
    Apply { node: NodeId, life: u64, group: GroupId },
    /// The observer does the next thing it was given.
    Observe { node: NodeId, life: u64, group: GroupId },
    /// A store machine's snapshot is written.
    SnapshotWritten { node: NodeId, life: u64, group: GroupId },
    /// A sync of a store machine's state ends.
    StateSynced { node: NodeId, life: u64, group: GroupId },
    /// A measurement of a store machine's state ends.
    StateMeasured { node: NodeId, life: u64, group: GroupId },
    /// A checkpoint in the background is done, up to its taking over.
    CheckpointPrepared { node: NodeId, life: u64, group: GroupId },
    /// A plugin is compiled.
    Compiled { node: NodeId, life: u64, plugin: CodeId },
    /// The bytes of a plugin come, if one of these nodes has them.
    Fetched { node: NodeId, life: u64, plugin: PluginDigest, from: Vec<NodeId> },
    /// A replica breaks while the members of its group change.
    HurtAmidChange { group: GroupId },
    /// A node's state database is damaged.
    DamageStates { node: NodeId },
    /// The node looks at the catalog.
    Look { node: NodeId, life: u64 },
    /// Apply hears that an observer has failed.
    ObserverFailed { node: NodeId, life: u64, group: GroupId },
    /// A replica is made on disk, or one that is there is started.
    Host { node: NodeId, life: u64, group: Box<Group>, replica: ReplicaId, work: HostWork },
    /// Somebody restarts a node on which a replica has stopped, also when faults are over.
    Restart { node: NodeId, life: u64 },
    /// A node goes down.
    Crash { node: NodeId, life: u64 },
    /// A node that is down comes back.
    Start { node: NodeId, life: u64 },
    /// A machine that was suspended since then goes on.
    Resume { node: NodeId, life: u64, since: Duration },
    /// A node has room for instances again.
    RoomAgain { node: NodeId, life: u64 },
    /// What a replica has noted of its state arrives at its leader.
    Attested { from: NodeId, to: NodeId, attestation: Attestation },
    /// An applier is woken, unless it has asked for another time since.
    Woken { node: NodeId, life: u64, group: GroupId, wake: Wake, number: u64 },
    /// A controller hears what came of what it asked for.
    Answer { node: NodeId, request: RequestId },
    /// A client that reads has waited as long as it should before something is done about that.
    ReadDue { node: NodeId, read: RequestId, turn: u32 },
    /// An operator looks at a group that has lost a majority of its voters.
    Operate,
    /// Every backup and restore client takes a step.
    BackupRound,
    /// A timer, a survey or a result of the placement driver.
    Driver { node: NodeId, event: Box<DriverEvent> },
    /// The next action of the placement scenario.
    OperatePlacement,
    /// A timer or a message of the ranges scenario.
    Ranges(Box<RangeEvent>),
    /// Somebody asks for something.
    Act,
    /// Something goes wrong.
    Upset,
}

impl Event {
    /// The node whose machine must run for this to happen.
    pub(crate) fn needs(&self) -> Option<NodeId> {
        match self {
            Self::Tick { node, .. }
            | Self::Wake { node, .. }
            | Self::Tell { node, .. }
            | Self::LogWritten { node, .. }
            | Self::Fetch { node, .. }
            | Self::Apply { node, .. }
            | Self::Observe { node, .. }
            | Self::ObserverFailed { node, .. }
            | Self::SnapshotWritten { node, .. }
            | Self::StateSynced { node, .. }
            | Self::StateMeasured { node, .. }
            | Self::CheckpointPrepared { node, .. }
            | Self::Compiled { node, .. }
            | Self::Fetched { node, .. }
            | Self::Answer { node, .. }
            | Self::ReadDue { node, .. }
            | Self::Look { node, .. }
            | Self::Host { node, .. }
            | Self::Woken { node, .. }
            | Self::Driver { node, .. }
            | Self::Attested { to: node, .. } => Some(*node),
            Self::Deliver { message, .. } | Self::SnapshotArrives { message, .. } => {
                Some(NodeId(message.to_node))
            }
            Self::HurtAmidChange { .. }
            | Self::DamageStates { .. }
            | Self::MoveLeader { .. }
            | Self::Restart { .. }
            | Self::RoomAgain { .. }
            | Self::Crash { .. }
            | Self::Start { .. }
            | Self::Resume { .. }
            | Self::Operate
            | Self::BackupRound
            | Self::OperatePlacement
            | Self::Ranges(_)
            | Self::Act
            | Self::Upset => None,
        }
    }
}

/// All that is yet to happen.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    events: BTreeMap<(Duration, u64), Event>,
    sequence: u64,
}

impl Queue {
    pub(crate) fn push(&mut self, at: Duration, event: Event) {
        self.sequence += 1;
        self.events.insert((at, self.sequence), event);
    }

    pub(crate) fn pop(&mut self) -> Option<(Duration, Event)> {
        self.events.pop_first().map(|((at, _), event)| (at, event))
    }
}
