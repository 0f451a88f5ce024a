use crate::{Configuration, LogPoint};
use quorate_types::{GroupId, Member, ReplicaId};

/// The role of a replica in its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Role {
    /// The replica follows a leader, or waits for one.
    #[default]
    Follower,
    /// The replica asks whether it would be elected (pre-vote).
    PreCandidate,
    Candidate,
    Leader,
}

/// The progress of a member, as its leader knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    pub member: Member,
    /// The last entry up to which its log agrees with the leader's.
    pub matched: u64,
    /// The last entry that it knows to be committed, also after a crash where members have changed. A replica
    /// that a change has removed may be destroyed once most of the voters that remain know of that change:
    /// until then they may need its vote.
    pub committed: u64,
    /// Whether it was heard of within the last election timeout, or before the group hibernated.
    pub recently_active: bool,
    /// Whether it waits for a snapshot.
    pub awaits_snapshot: bool,
    /// Whether it is restoring a snapshot, or its state machine is more than an election timeout behind the leader's.
    /// Always false for witnesses and for members that run an earlier release.
    pub is_apply_lagging: bool,
}

/// What a replica that is awake waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLag {
    pub group: GroupId,
    /// Whether it leads or knows who does.
    pub has_leader: bool,
    /// Entries that are committed, as far as it knows, and that its machine has not applied.
    pub unapplied: u64,
    /// Entries of its log that the member lacks which is furthest behind; 0 unless it leads.
    pub follower_max: u64,
}

/// A replica, seen from its shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub is_witness: bool,
    pub role: Role,
    pub term: u64,
    /// The leader that it follows, or itself.
    pub leader: Option<Member>,
    /// The members as far as it has handed entries to apply.
    pub configuration: Configuration,
    /// The last entry that it knows to be committed.
    pub commit: u64,
    /// The last entry that its machine has applied.
    pub applied: u64,
    pub last: LogPoint,
    /// The place behind which its log begins.
    pub truncated: LogPoint,
    /// Its newest snapshot that may be sent.
    pub snapshot: Option<LogPoint>,
    /// Bytes of commands that wait or are not yet committed.
    pub waiting_bytes: usize,
    /// The progress of each member; only a leader knows.
    pub progress: Vec<MemberProgress>,
    /// Whether it hibernates, because nothing happens in the group.
    pub is_hibernating: bool,
    /// The cause for which it is driven no longer.
    pub failure: Option<String>,
}
