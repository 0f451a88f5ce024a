//! Entries of a group's raft log as plain Rust values, and the bytes they are kept and sent as
//! (`quorate.log.v1`).

mod callers;
mod command;
mod configuration;
mod encoding;
mod order;
mod range_order;
mod range_state;
mod retention;
mod routes;
#[cfg(test)]
mod tests;

use bytes::Bytes;
pub use command::{Command, Ticket};
pub use configuration::Configuration;
pub use encoding::ENTRY_FORMAT;
pub use order::{Activation, Order};
pub use range_order::{RangeOrder, Release, SLICE_PART_BYTES_MAX, SetBounds, SlicePart};
pub use retention::{ConsumerChange, ConsumerCommand, KeyedCommand};
pub use routes::Routing;

/// The size of a state's digest.
const DIGEST_BYTES: usize = 32;

/// Why bytes are not an entry that this build can apply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// An entry that another build has written.
    #[error(
        "the log entry has format {format}, this build reads format {ENTRY_FORMAT}: run the version of \
         Quorate that wrote it, or a newer one"
    )]
    Format {
        /// The format the entry says it has.
        format: u8,
    },
    /// A kind this build does not know.
    #[error("the log entry has unknown kind {kind}: run a newer version of Quorate")]
    Kind {
        /// The kind the entry says it is.
        kind: u8,
    },
    /// Bytes that do not read as what they say they are.
    #[error("the log entry is damaged: {cause}")]
    Damaged {
        /// What is wrong with them.
        cause: String,
    },
}

/// A place in a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPoint {
    /// The index of the entry.
    pub index: u64,
    /// The term of the entry.
    pub term: u64,
}

/// An entry as it is stored and sent: its place, and its body as bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEntry {
    /// The index of the entry.
    pub index: u64,
    /// The term of the leader that made it.
    pub term: u64,
    /// An encoded [`EntryBody`].
    pub data: Bytes,
}

impl LogEntry {
    /// The place of the entry.
    #[must_use]
    pub fn point(&self) -> LogPoint {
        LogPoint { index: self.index, term: self.term }
    }

    /// CRC-32C over index, term and data, kept beside the entry on disk and on the wire.
    #[must_use]
    pub fn checksum(&self) -> u32 {
        let place =
            crc32c::crc32c_append(crc32c::crc32c(&self.index.to_le_bytes()), &self.term.to_le_bytes());
        crc32c::crc32c_append(place, &self.data)
    }
}

/// An entry that is committed, as it is handed to apply: without gaps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedEntry {
    /// The index of the entry.
    pub index: u64,
    /// The term of the leader that made it.
    pub term: u64,
    /// The meaning of the entry.
    pub body: EntryBody,
}

impl TryFrom<&LogEntry> for CommittedEntry {
    type Error = EntryError;

    fn try_from(LogEntry { index, term, data }: &LogEntry) -> Result<Self, EntryError> {
        Ok(Self { index: *index, term: *term, body: EntryBody::decode(data)? })
    }
}

/// The meaning of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EntryBody {
    /// Nothing: the first entry of a leader's term.
    #[default]
    Empty,
    /// Commands of clients.
    Commands {
        /// The leader's stamp, in milliseconds since the Unix epoch; never less than in an earlier entry.
        time_ms: u64,
        /// The commands, in order.
        commands: Vec<Command>,
    },
    /// Every replica saves its state here and starts again from what it saved.
    Checkpoint {
        /// The leader's stamp.
        time_ms: u64,
    },
    /// Every replica begins to save its state as of here, on another instance, while commands go on.
    BackgroundCheckpoint {
        /// The leader's stamp.
        time_ms: u64,
    },
    /// Every replica goes on from what it saved as of a checkpoint, with the entries since applied to it
    /// again. Does nothing when that checkpoint is not under way any more.
    TakeOver {
        /// The leader's stamp.
        time_ms: u64,
        /// The index of the checkpoint.
        checkpoint: u64,
    },
    /// Every replica notes the digest of all it has applied, and tells its leader: the first half of a
    /// consistency check.
    ComputeDigest {
        /// The leader's stamp.
        time_ms: u64,
    },
    /// The digest that most replicas have noted. One that has noted something else stops.
    VerifyDigest {
        /// The leader's stamp.
        time_ms: u64,
        /// The index at which the digest was noted.
        index: u64,
        /// The digest.
        digest: [u8; DIGEST_BYTES],
        /// The last index before that at which all replicas had noted the same; 0: not known.
        agreed: u64,
    },
    /// The members from here on.
    Configuration(Configuration),
    /// The timers of the group that are due fire.
    Timers {
        /// The leader's stamp.
        time_ms: u64,
    },
    /// The group does what an operator has ordered.
    Order {
        /// The leader's stamp.
        time_ms: u64,
        /// The order.
        order: Order,
    },
    /// An entry whose content is not here: the log is that of a witness.
    Withheld {
        /// The kind of that entry, as its header says.
        kind: u8,
    },
}

impl EntryBody {
    /// An entry of these commands, with this stamp in milliseconds since the Unix epoch.
    #[must_use]
    pub fn commands(time_ms: u64, commands: impl IntoIterator<Item = impl Into<Command>>) -> Self {
        Self::Commands { time_ms, commands: commands.into_iter().map(Into::into).collect() }
    }

    /// The stamp of an entry that has one.
    #[must_use]
    pub fn time_ms(&self) -> Option<u64> {
        match self {
            Self::Commands { time_ms, .. }
            | Self::Checkpoint { time_ms }
            | Self::BackgroundCheckpoint { time_ms }
            | Self::TakeOver { time_ms, .. }
            | Self::ComputeDigest { time_ms }
            | Self::VerifyDigest { time_ms, .. }
            | Self::Timers { time_ms }
            | Self::Order { time_ms, .. } => Some(*time_ms),
            Self::Empty | Self::Configuration(_) | Self::Withheld { .. } => None,
        }
    }

    /// Whether the entry is the host's own affair, which nobody waits for and which a leader proposes again
    /// if it is lost.
    #[must_use]
    pub fn is_own(&self) -> bool {
        matches!(
            self,
            Self::BackgroundCheckpoint { .. }
                | Self::TakeOver { .. }
                | Self::ComputeDigest { .. }
                | Self::VerifyDigest { .. }
                | Self::Order { order: Order::Full { .. } | Order::Room, .. }
        )
    }

    /// The same entry with this stamp, if it is one that has a stamp.
    #[must_use]
    pub fn stamped(mut self, stamp_ms: u64) -> Self {
        match &mut self {
            Self::Commands { time_ms, .. }
            | Self::Checkpoint { time_ms }
            | Self::BackgroundCheckpoint { time_ms }
            | Self::TakeOver { time_ms, .. }
            | Self::ComputeDigest { time_ms }
            | Self::VerifyDigest { time_ms, .. }
            | Self::Order { time_ms, .. }
            | Self::Timers { time_ms } => *time_ms = stamp_ms,
            Self::Empty | Self::Configuration(_) | Self::Withheld { .. } => {}
        }
        self
    }
}
