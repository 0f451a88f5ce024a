//! Defines the entries of a group's Raft log as plain Rust values, and their encoding for storage and
//! replication (`quorate.log.v1`).

mod callers;
mod command;
mod configuration;
mod encoding;
mod messages;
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
pub use messages::{
    Cause, Delivery, Floor, MessageAction, MessageAnswer, MessageCommand, MessageOutcome, Obstacle,
    OutcomeKind, Receipt,
};
pub use order::{Activation, Order};
pub use range_order::{RangeOrder, Release, SLICE_PART_BYTES_MAX, SetBounds, SlicePart};
pub use retention::{ConsumerChange, ConsumerCommand, KeyedCommand};
pub use routes::Routing;

/// The size of a replica's digest, in bytes.
const DIGEST_BYTES: usize = 32;

/// An error from decoding a log entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// The entry was written in a format that this build does not support.
    #[error(
        "the log entry has format {format}, this build reads format {ENTRY_FORMAT}: run the version of \
         Quorate that wrote it, or a newer one"
    )]
    Format {
        /// The format version in the entry's header.
        format: u8,
    },
    /// The entry's kind is unknown to this build.
    #[error("the log entry has unknown kind {kind}: run a newer version of Quorate")]
    Kind {
        /// The kind in the entry's header.
        kind: u8,
    },
    /// The entry is truncated, or its content is invalid for its kind.
    #[error("the log entry is damaged: {cause}")]
    Damaged {
        /// A description of the corruption.
        cause: String,
    },
}

/// The index and term that identify a log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPoint {
    /// The index of the entry.
    pub index: u64,
    /// The term of the entry.
    pub term: u64,
}

/// A log entry as it is stored and replicated: its index, term and encoded body.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEntry {
    /// The index of the entry.
    pub index: u64,
    /// The term of the leader that created the entry.
    pub term: u64,
    /// The entry's content: an encoded [`EntryBody`].
    pub data: Bytes,
}

impl LogEntry {
    /// Returns the entry's index and term.
    #[must_use]
    pub fn point(&self) -> LogPoint {
        LogPoint { index: self.index, term: self.term }
    }

    /// Returns the CRC-32C of the index, term and data, which accompanies the entry on disk and on the wire.
    #[must_use]
    pub fn checksum(&self) -> u32 {
        let position_crc =
            crc32c::crc32c_append(crc32c::crc32c(&self.index.to_le_bytes()), &self.term.to_le_bytes());
        crc32c::crc32c_append(position_crc, &self.data)
    }
}

/// A committed entry, decoded for apply. Entries are delivered in log order, without gaps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedEntry {
    /// The index of the entry.
    pub index: u64,
    /// The term of the leader that created the entry.
    pub term: u64,
    /// The decoded content of the entry.
    pub body: EntryBody,
}

impl TryFrom<&LogEntry> for CommittedEntry {
    type Error = EntryError;

    fn try_from(LogEntry { index, term, data }: &LogEntry) -> Result<Self, EntryError> {
        Ok(Self { index: *index, term: *term, body: EntryBody::decode(data)? })
    }
}

/// The decoded content of a log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EntryBody {
    /// A no-op: the first entry of a leader's term.
    #[default]
    Empty,
    /// A batch of client commands.
    Commands {
        /// The log time assigned by the leader, in milliseconds since the Unix epoch. It never decreases
        /// along the log.
        time_ms: u64,
        /// The commands, in order.
        commands: Vec<Command>,
    },
    /// An inline checkpoint: every replica saves its state at this entry, and loads it into a fresh instance.
    Checkpoint {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
    },
    /// Starts a background checkpoint: every replica saves its state as of this entry on a second instance,
    /// while commands continue to be applied.
    BackgroundCheckpoint {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
    },
    /// Completes a background checkpoint: every replica switches to the saved state, with the later entries
    /// replayed on it. Has no effect if that checkpoint is no longer in progress.
    TakeOver {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
        /// The index of the `BackgroundCheckpoint` entry.
        checkpoint: u64,
    },
    /// The first phase of a consistency check: every replica records its digest at this entry, and reports it
    /// to the leader.
    ComputeDigest {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
    },
    /// The second phase of a consistency check: announces the majority's digest. A replica that recorded a
    /// different digest stops.
    VerifyDigest {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
        /// The index at which the replicas recorded their digests.
        index: u64,
        /// The digest that the majority reported.
        digest: [u8; DIGEST_BYTES],
        /// The last earlier index at which all replicas reported the same digest; 0 if unknown.
        agreed: u64,
    },
    /// The group's membership from this entry on.
    Configuration(Configuration),
    /// Fires the group's timers that are due.
    Timers {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
    },
    /// A control entry, such as a plugin upgrade or a change of the group's limits.
    Order {
        /// The log time, in milliseconds since the Unix epoch.
        time_ms: u64,
        /// The instruction to the host. Unlike a command, it is not passed to the plugin as input.
        order: Order,
    },
    /// The placeholder that a witness stores instead of an entry's content.
    Withheld {
        /// The kind in the original entry's header.
        kind: u8,
    },
}

impl EntryBody {
    /// Creates a batch of commands with the log time `time_ms`, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn commands(time_ms: u64, commands: impl IntoIterator<Item = impl Into<Command>>) -> Self {
        Self::Commands { time_ms, commands: commands.into_iter().map(Into::into).collect() }
    }

    /// Returns the entry's log time, or `None` if entries of this kind have no timestamp.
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

    /// Returns whether the leader generates this kind of entry itself: no client waits for it, and the leader
    /// proposes it again if it is lost.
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

    /// Returns the entry with its log time set to `stamp_ms`. An entry without a timestamp is returned
    /// unchanged.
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
