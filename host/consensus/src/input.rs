use crate::{
    Command, EntryBody, GivingWay, LogEntry, LogPoint, Order, RaftMessage, RaftState, SnapshotTransferId,
};
use quorate_types::{GroupId, Member, NodeId, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

/// The time, as the host reads it before a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Time since any fixed moment; never goes back, and goes on while the machine is suspended.
    pub monotonic: Duration,
    /// Milliseconds since the Unix epoch; may jump. Used only where no voter of a group knows its time.
    pub wall_ms: u64,
}

/// What happened.
#[allow(clippy::large_enum_variant)] // Most inputs are messages, which would only be boxed to be unboxed.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Nothing but time passes. Every step advances the timers by its `now`; this is for an otherwise empty
    /// one.
    Tick,
    /// Drive this replica from now on. A group that is open is opened anew, as if it had been closed before.
    Open(Box<RaftState>),
    /// Drive the replica of this group no longer, and refuse what waits.
    Close { group: GroupId },
    /// A message from a peer, for the replica named in it. Of type snapshot only when that snapshot is on
    /// disk.
    Message(RaftMessage),
    /// A message to this node was lost, or the node cannot be reached.
    Unreachable { node: NodeId },
    /// These groups give way from now on, and no others: those of one tenant append commands and timers in turns, and
    /// only as many at a time as are committed [without delay](crate::ShardConfig::neighbour_delay_max).
    GiveWay(GivingWay),
    /// Something for the replica of this group; late news of one that is gone means nothing.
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

    /// A batch of one command.
    #[must_use]
    pub fn command(group: GroupId, id: RequestId, command: Command) -> Self {
        Self::group(group, GroupInput::Commands { first: id, commands: vec![command] })
    }
}

/// What happened in one group.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupInput {
    /// Somebody waits for an answer. Every request gets one, and be it
    /// [`Effect::Refused`](crate::Effect::Refused).
    Request {
        /// Names the answer.
        id: RequestId,
        request: Request,
    },
    /// Commands to replicate, in order. Each one is answered separately: by [`Effect::Apply`](crate::Effect::Apply)
    /// with its request ID, or by [`Effect::Refused`](crate::Effect::Refused).
    Commands {
        /// Names the answer to the first. The numbers of the others follow on it.
        first: RequestId,
        commands: Vec<Command>,
    },
    /// The leader is to put a checkpoint into the log. Nothing happens on others, or while one waits already.
    ProposeCheckpoint,
    /// The leader is to put an entry into the log at which the timers that are due fire. Nothing happens on
    /// others, or while one waits already.
    ProposeTimers,
    /// The leader is to put an entry of the host's own into the log; its stamp is set then. Nothing happens
    /// on others, while the same one waits or is on its way, or while too many wait.
    ProposeEntry(EntryBody),
    /// All [`Persist`](crate::Persist)s of this group up to this number are on disk.
    Persisted {
        /// The number of the last one.
        number: u64,
    },
    /// The machine has applied the log up to here.
    Applied { index: u64 },
    /// The snapshot that [`Effect::Restore`](crate::Effect::Restore) named is the machine's state now.
    Restored {
        index: u64,
        /// The latest stamp that the snapshot's state has seen.
        time_ms: u64,
    },
    /// What [`Effect::Fetch`](crate::Effect::Fetch) asked for: from the first on without gaps, perhaps fewer.
    /// None means that the log no longer has them or cannot be read.
    Fetched {
        /// The first index that was asked for.
        first: u64,
        entries: Vec<LogEntry>,
    },
    /// What became of an [`Effect::SendSnapshot`](crate::Effect::SendSnapshot). Every one must be answered.
    SnapshotSent {
        id: SnapshotTransferId,
        /// Whether that replica's node has stored the snapshot and been given the message.
        delivered: bool,
    },
    /// A snapshot of this place is on disk and may be sent. The log may be cut behind it, with a margin. Also
    /// told for the newest one found on disk, after [`Open`](Input::Open).
    SnapshotTaken(LogPoint),
    /// A snapshot of this place, or of a later one that is applied, can be made while it is sent: what
    /// [`Effect::SnapshotWanted`](crate::Effect::SnapshotWanted) asks for where nothing has to be written
    /// first. The log is not cut behind it. What is sent may stand at a later place than raft has asked for.
    SnapshotSendable(LogPoint),
    /// Delays log compaction, for a backup. The hold replaces the previous one, and survives closing the replica. It
    /// does not wake the group, and does not prevent a snapshot from the leader from replacing the log.
    HoldLog {
        /// The entries after this index are kept. `None` ends the hold.
        after: Option<u64>,
    },
}

impl GroupInput {
    /// The requests that are in it, each of which is answered.
    pub(crate) fn requests(&self) -> impl Iterator<Item = RequestId> + use<> {
        let (first, count) = match self {
            Self::Request { id, .. } => (id.0, 1),
            Self::Commands { first, commands } => (first.0, commands.len()),
            _ => (0, 0),
        };
        (first..).map(RequestId).take(count)
    }
}

/// What a host calls a request, so that it knows the answer. Unique among a shard's unanswered requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// What can be asked of a group, and is answered or [refused](crate::Refusal).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Have the group do what an operator orders. Answered like a command.
    ProposeOrder(Order),
    /// Change the members, any number of them at once. Answered like a command, once the group has left the
    /// old configuration for good. A learner that is to vote must have caught up within a
    /// [margin](crate::ShardConfig::promotion_lag_entries_max), or the change is refused.
    ChangeMembers {
        /// The members from then on.
        members: Vec<Member>,
        /// Rather than to refuse it, make the change once all that are to vote have caught up. Those that are
        /// no members yet are learners until then. Given up when they come no further for thirty election
        /// timeouts, and when the leadership is lost; they stay learners then.
        promote_when_caught_up: bool,
        /// The node whose replica is removed now and replaced by a later change. Its priority is reserved for the
        /// replacement. Earlier releases drop the reservation, so this requires `Level::SAFEGUARDS`.
        replacing: Option<NodeId>,
    },
    /// Change how much the group prefers these members as its leader: see
    /// [`Configuration::priorities`](crate::Configuration::priorities). Of members that are not named it
    /// stays as it is. Answered like a command.
    ChangePriorities(BTreeMap<ReplicaId, u32>),
    /// Hand the leadership over, if this replica has it (Raft thesis, section 3.10). Answered by
    /// [`Effect::LeaderTransferred`](crate::Effect::LeaderTransferred) when the other leads, or refused, at
    /// the latest after one election timeout. Until then commands wait; if it comes to nothing they go on
    /// here, and if it succeeds they are refused with the new leader's name.
    TransferLeader {
        /// The voter; none for the one that is most up to date.
        to: Option<ReplicaId>,
    },
    /// Go on with these members alone: the others, a majority of the voters, are lost for good, and with them
    /// whatever only they had. To be told to the survivor whose log is longest; if another has more, nothing
    /// comes of it. Refused while a majority is alive as far as this node knows, and if not all survivors
    /// elect this replica within six election timeouts. Answered like a command, with the configuration of
    /// the survivors; its [epoch](crate::Configuration::epoch) is the next, and members of an earlier one
    /// that come back are put aside.
    Recover {
        /// The members that are left, this replica among them. All of them vote from then on.
        survivors: Vec<ReplicaId>,
        /// Whether the catalog lists the group as a range. The survivors may have lost the entry that sharded it, so
        /// that entry is repeated before the new epoch, which then fences the range.
        is_range: bool,
    },
    /// Tell from where on the machine's state has everything that was answered before this read, from any
    /// replica. Answered by [`Effect::ReadReady`](crate::Effect::ReadReady).
    Read(ReadMode),
}

/// How a replica makes sure that a read sees everything that was answered before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ReadMode {
    /// By a round of messages, one for all reads that wait (ReadIndex; Raft thesis, section 6.4).
    #[default]
    Linearizable,
    /// By the leader's lease, in the same step, as long as clocks run alike within
    /// [`lease_margin`](crate::ShardConfig::lease_margin) (section 6.4.1). Where there is no lease, as on a
    /// follower, like [`Linearizable`](Self::Linearizable).
    Lease,
}
