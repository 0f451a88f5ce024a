use quorate_types::{Member, ReplicaId};

/// Why a request will not be answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Nothing was appended: ask the leader.
    #[error("this replica is not the group's leader")]
    NotLeader {
        /// The replica that does, if it is known.
        leader: Option<Member>,
    },
    /// Nothing was appended: more waits already than the group may hold.
    #[error(
        "the group's command queue is full: {waiting_bytes} bytes are pending, and the limit is \
        {waiting_bytes_max}"
    )]
    Overloaded { waiting_bytes: usize, waiting_bytes_max: usize },
    /// Nothing was appended: as many reads as may wait do.
    #[error("the group's read queue is full: {waiting_reads_max} reads are pending")]
    TooManyReads { waiting_reads_max: usize },
    /// Nothing was appended: the command will never fit.
    #[error("the command is {bytes} bytes, which exceeds the log's limit of {bytes_max}")]
    TooLarge {
        bytes: usize,
        /// What an entry has room for.
        bytes_max: usize,
    },
    /// Nothing was appended, for a passing cause: try again.
    #[error("the group is temporarily unavailable: {cause}")]
    Unavailable { cause: &'static str },
    /// Nothing was appended: the members asked for are none that a group can have.
    #[error("invalid membership change: {cause}")]
    Configuration { cause: String },
    /// Nothing was appended, or only that newcomers are learners: a replica that is to vote lacks too much of
    /// the log.
    #[error(
        "replica {replica} cannot become a voter because it has not caught up: {} (the allowed lag is \
        {lag_entries_max} entries)",
        lacks(*lag_entries)
    )]
    NotCaughtUp {
        replica: ReplicaId,
        /// How many entries it lacks; none when it has not answered yet, needs a snapshot, or is still applying.
        lag_entries: Option<u64>,
        lag_entries_max: u64,
    },
    /// The group was not recovered, and is as it was.
    #[error("cannot recover the group: {cause}")]
    NotRecovered { cause: String },
    /// The leadership was not handed over as asked.
    #[error("leadership transfer failed: {cause}")]
    NotTransferred { cause: &'static str },
    /// The entry was appended, and then the leadership was lost: it may or may not be applied.
    #[error("leadership was lost before the entry was committed: the outcome is unknown")]
    Lost,
    /// The replica was closed, or has failed. What was appended may or may not be applied.
    #[error("the replica was closed")]
    Closed {
        /// Whether it was appended before.
        appended: bool,
    },
    /// No replica of this group is open here.
    #[error("no replica of this group is open on this node")]
    NotHere,
    /// Nothing was appended: this replica holds no state that could be read.
    #[error("this replica is a witness, which holds no state")]
    Witness,
}

fn lacks(lag_entries: Option<u64>) -> String {
    match lag_entries {
        Some(lag_entries) => format!("it is {lag_entries} entries behind"),
        None => "it is not responding, or is still receiving or applying entries".to_owned(),
    }
}
