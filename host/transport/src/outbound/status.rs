use super::queue::{Phase, QueueStatus};
use crate::Lane;
use quorate_types::{Admission, Level, NodeId};
use std::time::SystemTime;

/// The state of a lane to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneStatus {
    pub lane: Lane,
    /// The number among the lanes of this kind.
    pub number: usize,
    /// Whether the node listens.
    pub connected: bool,
    pub waiting_messages: usize,
    pub waiting_bytes: usize,
    /// Messages that were handed to a connection since the start.
    pub sent_messages: u64,
    /// Messages that were dropped since the start.
    pub dropped_messages: u64,
}

impl LaneStatus {
    pub(crate) fn new(lane: Lane, number: usize, queue: QueueStatus) -> Self {
        Self {
            lane,
            number,
            connected: queue.phase == Phase::Connected,
            waiting_messages: queue.messages,
            waiting_bytes: queue.bytes,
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
    /// The control lane first, then the append lanes.
    pub lanes: Vec<LaneStatus>,
    /// Why the two nodes did not speak to each other when it was last met.
    pub kept_apart: Option<Admission>,
    /// What it said last that it reads.
    pub reads: Level,
    /// When an established connection of any lane last ended. Failed attempts to reconnect do not count.
    pub disconnected_at: Option<SystemTime>,
}

impl PeerStatus {
    /// Whether every lane is connected.
    #[must_use]
    pub fn connected(&self) -> bool {
        self.lanes.iter().all(|lane| lane.connected)
    }
}
