//! The gRPC transport between nodes, built on tonic.
//!
//! [`Peers`] is the client side, and [`PeerServer`] the server side. Traffic is one-way: a node sends only on
//! streams that it opened itself, so neither side waits for the other.
//!
//! A node has one control lane (votes, heartbeats, reads) and a few append lanes to each peer. Groups are
//! hashed to append lanes. Each lane has its own connection and bounded queue, so a heartbeat never queues
//! behind an append. Sending never blocks: a full or broken lane drops messages and reports the loss
//! ([`PeerInbound::unreachable`]), and Raft retransmits them.
//!
//! Snapshots and plugins use separate connections. A snapshot transfer is chunked, resumable and throttled.
//!
//! This crate does not interpret messages, and does not depend on storage or the catalog.

mod attest;
mod background;
mod catalog;
mod config;
mod connection;
mod discovery;
mod error;
mod events;
mod forwarding;
mod handshake;
mod inbound;
mod inline;
mod lane;
mod outbound;
mod plugin;
mod problems;
mod quotas;
mod ranges;
mod refusal_log;
mod report;
mod server;
mod snapshot;

pub use background::{Background, spawn_blocking_on};
pub use config::{PROTOCOL_VERSION, PeerIdentity, PeersConfig};
pub use connection::check_address;
pub use error::{AddressError, CallError, PluginSendError};
pub use events::{EventsReplies, EventsRequests};
pub use handshake::HandshakeRefusal;
pub use inbound::{CatalogResponse, PeerInbound, PluginUpload, UploadRefusal};
pub(crate) use inline::{INLINE_BYTES_MAX, InlineTask, run_woken};
pub use lane::Lane;
pub use outbound::{LaneStatus, PeerStatus, Peers, PeersHandle};
pub use problems::{NodeFailure, NodeProblems, SnapshotFailure};
pub use server::PeerServer;
pub use snapshot::{
    RESUME_AT_END, SnapshotOffer, SnapshotReceiver, SnapshotRefusal, SnapshotSendError, SnapshotSource,
    SnapshotTransfer, Throttle,
};

#[cfg(test)]
mod tests;
