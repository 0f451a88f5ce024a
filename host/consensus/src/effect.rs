//! Defines the effects that a Raft worker asks its host to execute.

use crate::{
    ClockReport, CommittedEntry, Configuration, HardState, LogEntry, LogPoint, RaftMessage, Refusal,
    RequestId, Role,
};
use quorate_types::{GroupId, Member, NodeId, ReplicaId};
use std::time::Duration;

/// The new start of a log that a received snapshot replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredLog {
    /// The position after which the log now begins. All previous entries are discarded.
    pub truncated: LogPoint,
    pub configuration: Configuration,
}

/// An atomic write to a group's log. The host acknowledges it with
/// [`GroupInput::Persisted`](crate::GroupInput::Persisted) once it is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Persist {
    pub group: GroupId,
    /// The sequence number of the write. It increases, possibly with gaps, while the replica is open.
    pub sequence: u64,
    /// If set, the existing log is replaced first.
    pub restored: Option<RestoredLog>,
    /// The entries to append next. They overwrite the log from the first entry's index on.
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

/// An action for the host to execute.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Writes to the group's log on disk.
    Persist(Persist),
    /// Sends a message to its destination node, on the stream that [`lane`](crate::lane) selects. The message
    /// may be lost.
    Send(RaftMessage),
    /// Transfers the snapshot that the message refers to, and delivers the message once the receiver has
    /// stored the snapshot.
    ///
    /// If the host no longer has that snapshot, it reports
    /// [`GroupInput::SnapshotSent`](crate::GroupInput::SnapshotSent) as not delivered, and the next attempt
    /// uses the newest snapshot. Alternatively, it may send a later snapshot and update the message with
    /// [`with_snapshot_point`](crate::with_snapshot_point).
    SendSnapshot {
        id: SnapshotTransferId,
        node: NodeId,
        /// The message to deliver on the receiving node as [`Input::Message`](crate::Input::Message).
        message: RaftMessage,
    },
    /// Aborts the transfer if it is still in flight. Its outcome is ignored.
    CancelSnapshot(SnapshotTransferId),
    /// Applies committed entries in order. Each entry of a group is delivered once, without gaps.
    Apply {
        group: GroupId,
        /// The entries, each with the local requests that it answers: one per command, or one for a control
        /// entry or configuration. The list is empty for an entry that another replica proposed.
        entries: Vec<(CommittedEntry, Vec<RequestId>)>,
    },
    /// Replaces the state machine's state with a received snapshot. No entries are applied until
    /// [`GroupInput::Restored`](crate::GroupInput::Restored).
    Restore { group: GroupId, point: LogPoint, configuration: Configuration },
    /// A received snapshot is not needed, because the log already covers it or its sender is no longer the
    /// leader. Emitted once for each message that delivers such a snapshot. Another message may have
    /// delivered the same snapshot again in the meantime.
    SnapshotUnused { group: GroupId, point: LogPoint },
    /// Compacts the log up to and including `truncated`, which a snapshot covers.
    CompactLog {
        group: GroupId,
        /// The last entry to drop. The log then begins after it.
        truncated: LogPoint,
        configuration: Configuration,
    },
    /// Reads the entries `first..=last` from disk: as many as fit into `bytes_max`, but at least one.
    Fetch {
        group: GroupId,
        first: u64,
        last: u64,
        /// The limit on the total size of the entries' data. The first entry may exceed it.
        bytes_max: usize,
    },
    /// Fails a request.
    Refused { group: GroupId, request: RequestId, reason: Refusal },
    /// The read may be served from the state machine once `index` is applied.
    ReadReady { group: GroupId, request: RequestId, index: u64 },
    /// A [`Request::TransferLeader`](crate::Request::TransferLeader) has succeeded.
    LeaderTransferred {
        group: GroupId,
        request: RequestId,
        /// The new leader.
        leader: Member,
    },
    /// The replica's role, term or known leader has changed.
    RoleChanged {
        group: GroupId,
        /// The new role.
        role: Role,
        term: u64,
        /// The leader, if known.
        leader: Option<Member>,
    },
    /// Sets the log time (the clock that timestamps entries) of a group that this replica leads, which
    /// determines when its timers fire. Emitted before [`LeaderEstablished`](Self::LeaderEstablished) and
    /// after every correction. In between, the host extrapolates it with its monotonic clock.
    SetLogTime {
        group: GroupId,
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
        /// The [`Now::monotonic`](crate::Now::monotonic) instant to which `time_ms` refers.
        at: Duration,
    },
    /// This replica is the leader, and the log up to the first entry of its term is committed and dispatched
    /// to apply.
    LeaderEstablished { group: GroupId, term: u64 },
    /// This leader has been idle for half of the hibernation delay. The host should now do any work that
    /// would otherwise soon wake the group again.
    HibernationImminent { group: GroupId },
    /// The group is hibernating. Its state machine receives no work until it wakes.
    Hibernated { group: GroupId },
    /// Replication to this replica has stalled for [`STALL_ELECTION_TIMEOUTS`](crate::STALL_ELECTION_TIMEOUTS), or has
    /// resumed. The rest of the group may be committing entries meanwhile.
    ReplicationStalled { group: GroupId, is_stalled: bool },
    /// A follower needs a snapshot, and no existing snapshot is recent enough.
    SnapshotWanted {
        group: GroupId,
        /// The lowest acceptable snapshot index.
        index_min: u64,
    },
    /// The report on the cluster's wall clock skew has changed. A replica on a node with a wrong clock leads
    /// only if no other replica can.
    ClockReportChanged(ClockReport),
    /// The log's disk has stalled (`true`) or resumed (`false`). It is stalled if it has completed no write
    /// for [`disk_stall_timeout`](crate::RaftWorkerConfig::disk_stall_timeout). Local replicas then lead only
    /// if no other replica can.
    DiskStalled(bool),
    /// The replica has stopped because an invariant was violated. All its pending requests have been refused.
    /// Other replicas are unaffected.
    ReplicaFailed { group: GroupId, cause: String },
}
