//! Defines the persistent Raft state from which a replica is opened.

use crate::{Configuration, LogEntry, LogIndex, LogPoint};
use quorate_types::{GroupId, Member, ReplicaId};

/// The state that Raft persists in addition to the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: u64,
    /// The replica that received this replica's vote in `term`.
    pub vote: Option<ReplicaId>,
    /// The last index known to be committed. It may lag behind the actual commit index.
    pub commit: u64,
}

/// The Raft state of a replica, as the host loads it from disk.
///
/// A new group starts with `truncated` at index 1, term 1, and with its initial members. All its replicas
/// thus share a configuration without needing an entry for it: see [`RaftState::bootstrap`]. A replica that
/// joins an existing group starts with an empty log and configuration: see [`RaftState::joining`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftState {
    pub group: GroupId,
    /// The ID of the local replica.
    pub replica: ReplicaId,
    /// Whether the replica is a witness, which applies no entries, loads no snapshots, and compacts its log
    /// by itself.
    pub is_witness: bool,
    /// The hard state as last persisted.
    pub hard_state: HardState,
    /// The last compacted entry.
    pub truncated: LogPoint,
    /// The configuration as of the last compacted entry (`truncated`).
    pub configuration: Configuration,
    /// The metadata of all persisted entries after `truncated`. It may be left empty if `entries` contains
    /// all of them.
    pub log: LogIndex,
    /// A suffix of the persisted entries. Earlier entries are fetched on demand.
    pub entries: Vec<LogEntry>,
    /// The applied index of the host's durable state. If it is below `truncated`, such as after a crash while
    /// loading a received snapshot, the host is asked to load that snapshot again.
    pub applied: u64,
    /// The latest timestamp in the applied state. As leader, the replica never assigns an earlier timestamp.
    pub applied_time_ms: u64,
}

impl RaftState {
    /// The position after which the log of every new group begins.
    pub const BOOTSTRAP: LogPoint = LogPoint { index: 1, term: 1 };

    /// Returns the initial state of a replica of a new group with these members.
    #[must_use]
    pub fn bootstrap(group: GroupId, replica: ReplicaId, members: Vec<Member>) -> Self {
        let LogPoint { index, term } = Self::BOOTSTRAP;
        let is_witness = members.iter().any(|member| member.replica == replica && member.role.is_witness());
        Self {
            group,
            replica,
            is_witness,
            hard_state: HardState { term, vote: None, commit: index },
            truncated: Self::BOOTSTRAP,
            configuration: Configuration::new(members),
            log: LogIndex::default(),
            entries: Vec::new(),
            applied: index,
            applied_time_ms: 0,
        }
    }

    /// Returns the initial state of a replica that joins an existing group. It knows no members, and does not
    /// campaign until a leader has brought it up to date.
    #[must_use]
    pub fn joining(group: GroupId, replica: ReplicaId) -> Self {
        Self {
            group,
            replica,
            is_witness: false,
            hard_state: HardState::default(),
            truncated: LogPoint::default(),
            configuration: Configuration::default(),
            log: LogIndex::default(),
            entries: Vec::new(),
            applied: 0,
            applied_time_ms: 0,
        }
    }
}
