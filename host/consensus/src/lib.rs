//! Sans-IO multi-group Raft: inputs in, effects out.
//!
//! A [`RaftWorker`] runs the replicas of many groups on one thread. It reads no clock, does no IO and draws
//! no randomness: the host calls [`RaftWorker::step`] with the current time and the new inputs, and executes
//! the effects. A node may run [several workers](RaftWorker::for_node), and then routes inputs by a
//! [`Partition`].
//!
//! ```text
//!  Open, Message, Request ────────►┌────────────┐──► Persist ──► disk ──► Persisted ─┐
//!  Persisted, Applied, Fetched ───►│ RaftWorker │──► Send, SendSnapshot ──► peers    │
//!            ▲                     │            │──► Apply, Restore ──► machine ──► Applied, Restored
//!            │                     └────────────┘──► Fetch ──► disk ──► Fetched      │
//!            └───────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The host must guarantee that:
//! - a group's effects are executed in order, and its `Persist`s reach the disk in that order. A `Send` may
//!   overtake a `Persist`, because the worker holds back messages that depend on a write until `Persisted`;
//! - [`GroupInput::Persisted`] is reported only for writes that survive a power failure;
//! - a snapshot message is delivered only once the snapshot is on disk;
//! - every [`Effect::SendSnapshot`] is answered by [`GroupInput::SnapshotSent`];
//! - a node that has lost its disk rejoins with new replica IDs;
//! - [`Now::monotonic`] drifts between nodes by less than [`lease_margin`](RaftWorkerConfig::lease_margin)
//!   per election timeout;
//! - `Beat` messages, which belong to no group, are delivered like any other message.
//!
//! A worker coalesces the heartbeats of its groups into one `Beat` per peer and tick, and
//! [staggers](RaftWorkerConfig::replicas_per_tick) them if many groups are awake. An idle group
//! [hibernates](RaftWorkerConfig::hibernate_after), and costs nothing on any node until a request or message
//! wakes it. Meanwhile, beats show that its nodes are alive, and a node that falls silent wakes only the
//! groups that it led.

mod admission;
mod awake;
mod clock_reading;
mod clocks;
mod coalesced_heartbeats;
mod config;
mod configuration;
mod early_messages;
mod effect;
mod input;
mod log_index;
mod log_window;
mod logger;
mod message;
mod node_state;
mod partition;
mod peers;
mod raft_state;
mod raft_worker;
mod random;
mod refusal;
mod replica;
mod round_trips;
mod slot;
mod status;

pub use admission::ThrottledGroups;
pub use clock_reading::ClockReading;
pub use clocks::{CLOCK_SKEW_MAX, ClockReport};
pub use config::{ConfigError, RaftWorkerConfig};
pub use effect::{Effect, Persist, RestoredLog, SnapshotTransferId};
pub use input::{GroupInput, Input, Now, ReadMode, Request, RequestId};
pub use log_index::LogIndex;
pub use message::{Lane, lane, with_snapshot_point};
pub use partition::Partition;
pub use quorate_proto::entry::{
    Activation, Command, CommittedEntry, Configuration, EntryBody, EntryError, LogEntry, LogPoint, Order,
    Ticket,
};
pub use quorate_proto::peer::v1::{RaftMessage, RaftMessageType};
pub use raft_state::{HardState, RaftState};
pub use raft_worker::{RaftWorker, RaftWorkerStats};
pub use refusal::Refusal;
pub use replica::{STALL_ELECTION_TIMEOUTS, stopped_response};
pub use status::{MemberProgress, ReplicaLag, ReplicaStatus, Role};

#[cfg(test)]
mod tests;
