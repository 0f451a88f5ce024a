//! Defines the replica status that a Raft worker reports to its host.

use crate::{Configuration, LogPoint};
use quorate_types::{GroupId, Member, ReplicaId};

/// The role of a replica in its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Role {
    /// The replica follows a leader, or is waiting for one.
    #[default]
    Follower,
    /// The replica is running a pre-vote.
    PreCandidate,
    Candidate,
    Leader,
}

/// A member's replication progress, as known to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    pub member: Member,
    /// The last index up to which the member's log matches the leader's.
    pub matched: u64,
    /// The member's commit index. It covers a membership change only once the member would still know of it
    /// after a crash. A removed replica may be destroyed once a majority of the remaining voters knows of its
    /// removal. Until then, they may need its vote.
    pub committed: u64,
    /// Whether the member responded within the last election timeout, or just before the group hibernated.
    pub recently_active: bool,
    /// Whether the member is waiting for a snapshot.
    pub awaits_snapshot: bool,
    /// Whether the member is restoring a snapshot, or its state machine is more than an election timeout
    /// behind the leader's. Always false for witnesses and for members that run an earlier release.
    pub is_apply_lagging: bool,
}

/// The apply and replication lag of an awake replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLag {
    pub group: GroupId,
    /// Whether the replica is the leader or knows the leader.
    pub has_leader: bool,
    /// The number of entries known to be committed that the state machine has not applied.
    pub unapplied: u64,
    /// The lag of the slowest member, in entries. Always 0 unless the replica is the leader.
    pub follower_lag_max: u64,
}

/// The status of a local replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub is_witness: bool,
    pub role: Role,
    pub term: u64,
    /// The current leader, if known. It may be this replica.
    pub leader: Option<Member>,
    /// The configuration as of the last entry dispatched to apply.
    pub configuration: Configuration,
    /// The last index known to be committed.
    pub commit: u64,
    /// The last index that the state machine has applied.
    pub applied: u64,
    pub last: LogPoint,
    /// The last compacted entry, after which the log begins.
    pub truncated: LogPoint,
    /// The newest snapshot on disk, which may be sent to followers.
    pub snapshot: Option<LogPoint>,
    /// The size in bytes of the queued and uncommitted commands.
    pub waiting_bytes: usize,
    /// The progress of each member. Empty unless the replica is the leader.
    pub progress: Vec<MemberProgress>,
    /// Whether the replica is hibernating because its group is idle.
    pub is_hibernating: bool,
    /// The reason why the replica has stopped, if it has failed.
    pub failure: Option<String>,
}
