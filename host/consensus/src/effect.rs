use crate::{
    ClockReport, CommittedEntry, Configuration, HardState, LogEntry, LogPoint, RaftMessage, Refusal,
    RequestId, Role,
};
use quorate_types::{GroupId, Member, NodeId, ReplicaId};
use std::time::Duration;

/// A log that a received snapshot replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredLog {
    /// The place behind which the log begins now; every entry it had is gone.
    pub truncated: LogPoint,
    pub configuration: Configuration,
}

/// What must be on disk, all of it or nothing, before [`GroupInput::Persisted`](crate::GroupInput::Persisted)
/// says so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Persist {
    pub group: GroupId,
    /// A number that rises within a group since it was opened, with gaps.
    pub number: u64,
    /// The log to begin first of all, in place of the one that there is.
    pub restored: Option<RestoredLog>,
    /// Entries to append then; whatever the log has from the first of them on is replaced.
    pub entries: Vec<LogEntry>,
    pub hard_state: Option<HardState>,
}

/// Identifies a snapshot transfer among those whose outcome has not been reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotTransferId {
    pub group: GroupId,
    /// The receiving replica.
    pub to: ReplicaId,
    /// The term of the leader that sends it.
    pub term: u64,
}

/// What the host is to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Write to the log's disk.
    Persist(Persist),
    /// Send to the node named in the message; see [`lane`](crate::lane). May be lost.
    Send(RaftMessage),
    /// Send the snapshot that the message names, and when the other node has it on disk, the message. A
    /// snapshot that the host no longer has is answered by
    /// [`GroupInput::SnapshotSent`](crate::GroupInput::SnapshotSent) as not delivered; the next try will name
    /// the newest one. Or a later one, with the message changed by [`standing_at`](crate::standing_at).
    SendSnapshot {
        id: SnapshotTransferId,
        node: NodeId,
        /// A message to be handed in there as [`Input::Message`](crate::Input::Message).
        message: RaftMessage,
    },
    /// Abort this transfer if it is still in flight. Its report is ignored.
    CancelSnapshot(SnapshotTransferId),
    /// Apply these in order. Entries of a group come without gaps and once.
    Apply {
        group: GroupId,
        /// The entries, each with the requests that this replica's host waits for: one a command, or one for
        /// an order or a configuration; none when they came from elsewhere.
        entries: Vec<(CommittedEntry, Vec<RequestId>)>,
    },
    /// Load this snapshot, which has been received, in place of the machine's state. Nothing is applied until
    /// [`GroupInput::Restored`](crate::GroupInput::Restored).
    Restore { group: GroupId, point: LogPoint, configuration: Configuration },
    /// The snapshot that a message brought is of no use: the log has it already, or its sender leads no more.
    /// Told once for every such message; another one may have brought the same snapshot again meanwhile.
    SnapshotUnused { group: GroupId, point: LogPoint },
    /// Drop the log up to and including this place: a snapshot covers it.
    CutLog {
        group: GroupId,
        /// The last entry to drop; where the log begins from then on.
        truncated: LogPoint,
        configuration: Configuration,
    },
    /// Read these entries from disk: as many as `bytes_max` allows, but at least one.
    Fetch {
        group: GroupId,
        first: u64,
        last: u64,
        /// At most so many bytes of data, but for a first entry that is larger.
        bytes_max: usize,
    },
    /// A request that will not be answered.
    Refused { group: GroupId, request: RequestId, reason: Refusal },
    /// This read may be answered from the machine's state once `index` is applied.
    ReadReady { group: GroupId, request: RequestId, index: u64 },
    /// What [`Request::TransferLeader`](crate::Request::TransferLeader) asked for has come about.
    LeaderTransferred {
        group: GroupId,
        request: RequestId,
        /// The successor.
        leader: Member,
    },
    /// The replica's role, its term or the leader it follows is another.
    RoleChanged {
        group: GroupId,
        /// What the replica is now.
        role: Role,
        term: u64,
        /// The leader, if the replica knows one.
        leader: Option<Member>,
    },
    /// The time of a group that this replica leads, by which its timers fire: told before
    /// [`LeaderEstablished`](Self::LeaderEstablished), and whenever it is corrected. It advances by what
    /// elapses.
    TimeSet {
        group: GroupId,
        /// The time, in milliseconds since the Unix epoch.
        time_ms: u64,
        /// The moment at which it was that, by [`Now::monotonic`](crate::Now::monotonic).
        at: Duration,
    },
    /// This replica leads, its first entry of the term is committed, and all before it has been handed to
    /// apply.
    LeaderEstablished { group: GroupId, term: u64 },
    /// This leader has been idle for half the time after which its group hibernates. What would wake the
    /// group again before long is better done now.
    HibernatesSoon { group: GroupId },
    /// The group hibernates: nothing is asked of its machine until it wakes.
    Hibernated { group: GroupId },
    /// Replication to this replica has stalled for [`STALL_ELECTION_TIMEOUTS`](crate::STALL_ELECTION_TIMEOUTS), or has
    /// resumed. The rest of the group may be committing entries meanwhile.
    ReplicationStalled { group: GroupId, is_stalled: bool },
    /// A follower needs a snapshot and there is none that is new enough.
    SnapshotWanted {
        group: GroupId,
        /// The least index of use.
        index_min: u64,
    },
    /// The wall clocks of the cluster agree otherwise than was last told. Nobody leads on a node whose clock
    /// is wrong, unless nobody else can.
    ClocksJudged(ClockReport),
    /// Whether the log's disk has stalled: it has finished nothing for
    /// [`disk_patience`](crate::ShardConfig::disk_patience). Nobody leads here then, where others can.
    DiskStalled(bool),
    /// Raft found something that cannot be, and this replica is driven no longer. Others go on. Everything
    /// that waited has been refused.
    ReplicaFailed { group: GroupId, cause: String },
}
