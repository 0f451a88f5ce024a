//! Defines the inputs that a host passes to a Raft worker.

use crate::{
    Command, EntryBody, LogEntry, LogPoint, Order, RaftMessage, RaftState, SnapshotTransferId,
    ThrottledGroups,
};
use quorate_types::{GroupId, Member, NodeId, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

/// The clock readings that the host takes before a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// The time since an arbitrary fixed instant. It never decreases, and keeps advancing while the machine
    /// is suspended.
    pub monotonic: Duration,
    /// Milliseconds since the Unix epoch; may jump. It sets a group's log time (the clock that timestamps
    /// entries) only if no voter knows the current log time.
    pub wall_ms: u64,
}

/// An event for a Raft worker to process.
#[allow(clippy::large_enum_variant)] // Most inputs are messages, so boxing them would only add an allocation.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// A no-op for a step without other inputs. Every step advances the timers to its `now`.
    Tick,
    /// Starts running a replica. If the group is already open, it is closed first.
    Open(Box<RaftState>),
    /// Stops running the group's replica, and refuses its pending requests.
    Close { group: GroupId },
    /// A message from a peer for the replica that it names. A snapshot message may be delivered only once the
    /// snapshot is on disk.
    Message(RaftMessage),
    /// The node is unreachable, or a message to it was lost.
    Unreachable { node: NodeId },
    /// Replaces the set of throttled groups. The groups of one tenant append commands and timers round-robin,
    /// with only as many entries in flight as commit [without queuing
    /// delay](crate::RaftWorkerConfig::neighbor_delay_max).
    Throttle(ThrottledGroups),
    /// An event for the group's replica. If the replica is no longer open, requests are refused and other
    /// events are ignored.
    Group { group: GroupId, event: GroupInput },
}

impl Input {
    #[must_use]
    pub fn group(group: GroupId, event: GroupInput) -> Self {
        Self::Group { group, event }
    }

    #[must_use]
    pub fn request(group: GroupId, id: RequestId, request: Request) -> Self {
        Self::group(group, GroupInput::Request { id, request })
    }

    /// Creates a batch with a single command.
    #[must_use]
    pub fn command(group: GroupId, id: RequestId, command: Command) -> Self {
        Self::group(group, GroupInput::Commands { first: id, commands: vec![command] })
    }
}

/// An event for one group's replica.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupInput {
    /// A request from a caller. Every request is answered, if only with
    /// [`Effect::Refused`](crate::Effect::Refused).
    Request {
        /// Identifies the request in its response.
        id: RequestId,
        request: Request,
    },
    /// Commands to replicate, in order. Each one is answered separately: by [`Effect::Apply`](crate::Effect::Apply)
    /// with its request ID, or by [`Effect::Refused`](crate::Effect::Refused).
    Commands {
        /// The request ID of the first command. The other commands have consecutive IDs.
        first: RequestId,
        commands: Vec<Command>,
    },
    /// Asks the leader to append a checkpoint entry. Ignored by other replicas, and while a checkpoint is
    /// pending.
    ProposeCheckpoint,
    /// Asks the leader to append an entry that fires the due timers. Ignored by other replicas, and while
    /// such an entry is pending.
    ProposeTimers,
    /// Asks the leader to timestamp and append a host-generated entry. Ignored by other replicas, while an
    /// equal entry is queued or in flight, and while the queue is full.
    ProposeEntry(EntryBody),
    /// All of the group's [`Persist`](crate::Persist) writes up to `sequence` are durable.
    Persisted {
        /// The sequence number of the last durable write.
        sequence: u64,
    },
    /// The state machine has applied the log up to `index`.
    Applied { index: u64 },
    /// The state machine has loaded the snapshot of an [`Effect::Restore`](crate::Effect::Restore).
    Restored {
        index: u64,
        /// The latest log time in the snapshot's state.
        time_ms: u64,
    },
    /// The result of an [`Effect::Fetch`](crate::Effect::Fetch): consecutive entries from `first` on,
    /// possibly fewer than requested. The list is empty if the entries were compacted or cannot be read.
    Fetched {
        /// The first requested index.
        first: u64,
        entries: Vec<LogEntry>,
    },
    /// The outcome of an [`Effect::SendSnapshot`](crate::Effect::SendSnapshot). The host must report every
    /// transfer.
    SnapshotSent {
        id: SnapshotTransferId,
        /// Whether the receiving node has stored the snapshot and received the message.
        delivered: bool,
    },
    /// A snapshot at this position is on disk. It may be sent, and the log may be compacted up to it, except
    /// for a margin of entries kept for slow followers. After [`Open`](Input::Open), the host also reports
    /// the newest snapshot that it finds on disk.
    SnapshotTaken(LogPoint),
    /// The host can stream a snapshot at this or a later applied position without writing it to disk first.
    /// This answers [`Effect::SnapshotWanted`](crate::Effect::SnapshotWanted), but does not allow compaction.
    /// The snapshot that is sent may be newer than the one that Raft requested.
    SnapshotStreamable(LogPoint),
    /// Places a hold on the log, which delays compaction so that a backup can still read the entries. It
    /// replaces the group's previous hold, and survives closing the replica. It does not wake the group, and
    /// does not prevent a snapshot from the leader from replacing the log.
    HoldLog {
        /// The entries after this index are protected from compaction. `None` ends the protection.
        after: Option<u64>,
    },
}

impl GroupInput {
    /// Returns the IDs of the requests in this input, each of which needs a response.
    pub(crate) fn request_ids(&self) -> impl Iterator<Item = RequestId> + use<> {
        let (first, count) = match self {
            Self::Request { id, .. } => (id.0, 1),
            Self::Commands { first, commands } => (first.0, commands.len()),
            _ => (0, 0),
        };
        (first..).map(RequestId).take(count)
    }
}

/// The host's identifier for a request, which correlates it with its response. Unique among a Raft worker's
/// pending requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// A request to a group, which is either answered or [refused](crate::Refusal).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Appends an operator's control entry. Answered like a command.
    ProposeOrder(Order),
    /// Changes any number of members atomically. Answered like a command, once the group has left the old
    /// configuration. The change is refused if a learner to be promoted lags by more than the
    /// [limit](crate::RaftWorkerConfig::promotion_lag_entries_max).
    ChangeMembers {
        /// The new members.
        members: Vec<Member>,
        /// Whether to defer the change until all new voters have caught up, instead of refusing it.
        /// Non-members first join as learners. The change is abandoned if they make no progress for thirty
        /// election timeouts or leadership is lost, and they then remain learners.
        promote_when_caught_up: bool,
        /// The node whose replica is removed now and replaced by a later change. The replica's leader
        /// priority is reserved for the replacement. Earlier releases drop the reservation, so this requires
        /// protocol level `Level::SAFEGUARDS`.
        replacing: Option<NodeId>,
    },
    /// Changes the leader [priorities](crate::Configuration::priorities) of the listed members, and leaves
    /// the others unchanged. Answered like a command.
    ChangePriorities(BTreeMap<ReplicaId, u32>),
    /// Transfers leadership away from this replica (Raft thesis, section 3.10). Within one election timeout,
    /// the request is answered by [`Effect::LeaderTransferred`](crate::Effect::LeaderTransferred) or refused.
    /// Commands are queued meanwhile. They proceed if the transfer fails, and are refused with a hint to the
    /// new leader if it succeeds.
    TransferLeader {
        /// The target voter, or `None` for the most up-to-date voter.
        to: Option<ReplicaId>,
    },
    /// Forces the group to continue with the surviving members after the permanent loss of a majority.
    /// Entries that only the lost members had are lost.
    ///
    /// The request must go to the survivor with the most up-to-date log. It is refused if this node believes
    /// that a majority is alive, or if not all survivors elect this replica within six election timeouts. It
    /// is answered like a command, by the entry with the survivors' configuration. That configuration has the
    /// next [epoch](crate::Configuration::epoch), which fences former members that return.
    Recover {
        /// The surviving members, including this replica. All of them become voters.
        survivors: Vec<ReplicaId>,
        /// Whether the catalog lists the group as a range of a sharded group. The survivors may have lost the
        /// entry that made it a range, so that entry is appended again before the configuration with the new
        /// epoch. That configuration then fences the range, so that it serves no keys that may have moved to
        /// another range.
        is_range: bool,
    },
    /// Requests a read index: an index at which the state machine reflects every command that any replica
    /// acknowledged before this read. Answered by [`Effect::ReadReady`](crate::Effect::ReadReady).
    Read(ReadMode),
}

/// How a replica ensures that a read sees every previously acknowledged command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ReadMode {
    /// Confirms leadership with one round of messages for all pending reads (ReadIndex; Raft thesis, section
    /// 6.4).
    #[default]
    Linearizable,
    /// Answers in the same step under the leader lease, assuming that clock drift stays within
    /// [`lease_margin`](crate::RaftWorkerConfig::lease_margin) (section 6.4.1). Without a lease, such as on a
    /// follower, it falls back to [`Linearizable`](Self::Linearizable).
    Lease,
}
