//! Sans-IO multi-group Raft: inputs in, effects out.
//!
//! A [`Shard`] drives the replicas of many groups on one thread. It reads no clock, does no IO and draws no
//! randomness: the host calls [`Shard::step`] with the time and with what happened, and carries out the
//! effects. A node may run [several shards](Shard::for_node), and then routes inputs by a [`Partition`].
//!
//! ```text
//!  Open, Message, Request ────────►┌───────┐──► Persist ──► disk ──► Persisted ─┐
//!  Persisted, Applied, Fetched ───►│ Shard │──► Send, SendSnapshot ──► peers    │
//!            ▲                     │       │──► Apply, Restore ──► machine ──► Applied, Restored
//!            │                     └───────┘──► Fetch ──► disk ──► Fetched      │
//!            └──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! What the host must guarantee:
//! - effects of one group are carried out in the order they are given, and `Persist`s of one group reach the
//!   disk in that order; `Send` may overtake `Persist` (whatever must wait for the disk is held back until
//!   `Persisted`);
//! - [`GroupInput::Persisted`] means that it survives a power failure;
//! - a message of type snapshot is handed in only when that snapshot is on disk;
//! - every snapshot that was asked for by [`Effect::SendSnapshot`] is answered by
//!   [`GroupInput::SnapshotSent`];
//! - a node whose disk was lost comes back under new replica ids;
//! - [`Now::monotonic`] runs at the same speed on all nodes, but for
//!   [`lease_margin`](ShardConfig::lease_margin) an election timeout;
//! - a message of type `Beat`, which is of no group, is handed in like any other.
//!
//! A shard coalesces the heartbeats of its groups into one message per peer and tick, and many groups [take
//! turns](ShardConfig::replicas_per_tick) with them. A group in which nothing happens
//! [hibernates](ShardConfig::hibernate_after) and costs nothing, on any node, until something comes
//! for it; meanwhile coalesced heartbeats show that its nodes live, and a node that falls silent wakes only
//! the groups that it led.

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
mod random;
mod refusal;
mod replica;
mod round_trips;
mod shard;
mod slot;
mod status;

pub use admission::GivingWay;
pub use clock_reading::ClockReading;
pub use clocks::{CLOCKS_APART_MAX, ClockReport};
pub use config::{ConfigError, ShardConfig};
pub use effect::{Effect, Persist, RestoredLog, SnapshotTransferId};
pub use input::{GroupInput, Input, Now, ReadMode, Request, RequestId};
pub use log_index::LogIndex;
pub use message::{Lane, lane, standing_at};
pub use partition::Partition;
pub use quorate_proto::entry::{
    Activation, Command, CommittedEntry, Configuration, EntryBody, EntryError, LogEntry, LogPoint, Order,
    Ticket,
};
pub use quorate_proto::peer::v1::{RaftMessage, RaftMessageType};
pub use raft_state::{HardState, RaftState};
pub use refusal::Refusal;
pub use replica::{STALL_ELECTION_TIMEOUTS, answer_for_stopped};
pub use shard::{Shard, ShardWork};
pub use status::{MemberProgress, ReplicaLag, ReplicaStatus, Role};

#[cfg(test)]
mod tests;
