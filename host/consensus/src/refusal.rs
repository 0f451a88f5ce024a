//! Defines the reasons for which a Raft worker refuses a request.

use quorate_types::{Member, ReplicaId};

/// The reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The request must be sent to the leader. Nothing was appended.
    #[error("this replica is not the group's leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<Member>,
    },
    /// The group's command queue is full. Nothing was appended.
    #[error(
        "the group's command queue is full: {waiting_bytes} bytes are pending, and the limit is \
        {waiting_bytes_max}"
    )]
    Overloaded { waiting_bytes: usize, waiting_bytes_max: usize },
    /// The group's read queue is full.
    #[error("the group's read queue is full: {waiting_reads_max} reads are pending")]
    TooManyReads { waiting_reads_max: usize },
    /// The command exceeds the size limit, so a retry cannot succeed. Nothing was appended.
    #[error("the command is {bytes} bytes, which exceeds the log's limit of {bytes_max}")]
    TooLarge {
        bytes: usize,
        /// The maximum size of a command.
        bytes_max: usize,
    },
    /// The group is temporarily unavailable, and the request may be retried. Nothing was appended.
    #[error("the group is temporarily unavailable: {cause}")]
    Unavailable { cause: &'static str },
    /// The requested members or priorities are invalid. Nothing was appended.
    #[error("invalid membership change: {cause}")]
    Configuration { cause: String },
    /// A prospective voter lags too far behind. Nothing was appended, except that new replicas may have been
    /// added as learners.
    #[error(
        "replica {replica} cannot become a voter because it has not caught up: {} (the allowed lag is \
        {lag_entries_max} entries)",
        describe_lag(*lag_entries)
    )]
    NotCaughtUp {
        replica: ReplicaId,
        /// The replica's lag in entries. `None` if it has not responded yet, needs a snapshot, or is still
        /// applying.
        lag_entries: Option<u64>,
        lag_entries_max: u64,
    },
    /// The recovery failed, and the group is unchanged.
    #[error("cannot recover the group: {cause}")]
    NotRecovered { cause: String },
    /// The leadership transfer failed.
    #[error("leadership transfer failed: {cause}")]
    NotTransferred { cause: &'static str },
    /// Leadership was lost after the entry was appended. The entry may or may not be applied.
    #[error("leadership was lost before the entry was committed: the outcome is unknown")]
    LeadershipLost,
    /// The replica was closed or has failed. An entry that was already appended may or may not be applied.
    #[error("the replica was closed")]
    Closed {
        /// Whether the request's entry had been appended.
        appended: bool,
    },
    /// No replica of the group is open on this node.
    #[error("no replica of this group is open on this node")]
    NoLocalReplica,
    /// The replica is a witness, which has no state to read.
    #[error("this replica is a witness, which holds no state")]
    Witness,
}

fn describe_lag(lag_entries: Option<u64>) -> String {
    match lag_entries {
        Some(lag_entries) => format!("it is {lag_entries} entries behind"),
        None => "it is not responding, or is still receiving or applying entries".to_owned(),
    }
}
