//! Describes the state of the connections to a peer, for monitoring.

use super::queue::{LanePhase, QueueStatus};
use crate::Lane;
use quorate_types::{Admission, Level, NodeId};
use std::time::SystemTime;

/// The state of one lane (a connection for Raft messages) to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneStatus {
    pub lane: Lane,
    /// The lane's index among the lanes of its kind.
    pub number: usize,
    /// Whether the lane has completed its handshake and is still connected.
    pub connected: bool,
    pub queued_messages: usize,
    pub queued_bytes: usize,
    /// The total number of messages that were passed to a connection.
    pub sent_messages: u64,
    /// The total number of messages that were dropped.
    pub dropped_messages: u64,
}

impl LaneStatus {
    pub(crate) fn new(lane: Lane, number: usize, queue: QueueStatus) -> Self {
        Self {
            lane,
            number,
            connected: queue.phase == LanePhase::Connected,
            queued_messages: queue.messages,
            queued_bytes: queue.bytes,
            sent_messages: queue.sent,
            dropped_messages: queue.dropped,
        }
    }
}

/// The state of the connections to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub node: NodeId,
    pub address: String,
    /// The Raft connections: first the control lane (votes and heartbeats), then the append lanes (log
    /// entries).
    pub lanes: Vec<LaneStatus>,
    /// Why the peer was refused at the last handshake, if its identity or version prevents communication.
    pub refusal: Option<Admission>,
    /// The highest cluster protocol version that the peer supports, according to its last handshake.
    pub max_level: Level,
    /// When an established connection of any lane last ended. Failed attempts to reconnect do not count.
    pub disconnected_at: Option<SystemTime>,
}

impl PeerStatus {
    /// Returns whether every lane is connected.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        self.lanes.iter().all(|lane| lane.connected)
    }
}
