//! Holds the client-side state of one peer.

use super::{
    addresses::PeerAddresses,
    lane_task::LaneTask,
    peers::PeersInner,
    queue::LaneQueue,
    status::{LaneStatus, PeerStatus},
};
use crate::{
    Lane,
    connection::{Client, Target},
    events::EventsConnection,
    lane::append_lane,
    snapshot::Throttle,
};
use quorate_types::{GroupId, NodeId};
use std::sync::{Arc, Mutex};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

/// A peer's addresses, lanes (connections for Raft messages) and cached connections for other calls. Dropping
/// it closes the lanes.
#[derive(Debug)]
pub(crate) struct Peer {
    _cancel_on_drop: DropGuard,
    node: NodeId,
    addresses: watch::Sender<PeerAddresses>,
    control_lane: Arc<LaneQueue>,
    append_lanes: Vec<Arc<LaneQueue>>,
    /// Limits the number of concurrent snapshot transfers to this peer.
    pub(crate) snapshot_sends: Arc<Semaphore>,
    pub(crate) snapshot_throttle: Throttle,
    pub(crate) events_connection: EventsConnection,
    /// The cached connection for requests to the leaders of ranges (the shards of a sharded group) on this
    /// peer.
    pub(crate) range_client: Mutex<Option<(Target, Client)>>,
    /// The cached connection for the placement driver's requests for this peer's node report. It is taken out
    /// while a request uses it.
    pub(crate) survey_client: Mutex<Option<(Target, Client)>>,
}

impl Peer {
    pub(crate) fn start(inner: &Arc<PeersInner>, node: NodeId, address: String) -> Self {
        let cancel = inner.shutdown.child_token();
        let addresses = watch::Sender::new(PeerAddresses::new(address));
        let lane = |lane: Lane, number: usize, cancel: &CancellationToken| {
            let queue = Arc::new(LaneQueue::new(&inner.config));
            let task = LaneTask::new(inner, node, lane, number, queue.clone(), addresses.subscribe());
            inner.tasks.spawn_on(task.run(cancel.clone()), &inner.runtime);
            queue
        };
        Self {
            node,
            control_lane: lane(Lane::Control, 0, &cancel),
            append_lanes: (0..inner.config.append_lanes.max(1))
                .map(|number| lane(Lane::Append, number, &cancel))
                .collect(),
            addresses,
            snapshot_sends: Arc::new(Semaphore::new(inner.config.snapshot_sends_per_node_max.max(1))),
            snapshot_throttle: inner.snapshot_peer_throttle.with_same_rate(),
            range_client: Mutex::default(),
            survey_client: Mutex::default(),
            events_connection: Mutex::default(),
            _cancel_on_drop: cancel.drop_guard(),
        }
    }

    /// Returns the queue for a message of `group` on the given kind of lane.
    pub(crate) fn lane(&self, lane: Lane, group: GroupId) -> &Arc<LaneQueue> {
        match lane {
            Lane::Control => &self.control_lane,
            Lane::Append => &self.append_lanes[append_lane(group, self.append_lanes.len())],
        }
    }

    pub(crate) fn address(&self) -> String {
        self.addresses.borrow().preferred().to_owned()
    }

    /// Applies `update` to the peer's addresses, and notifies the lanes if it returns `true`.
    pub(crate) fn update_addresses(&self, update: impl FnOnce(&mut PeerAddresses) -> bool) {
        self.addresses.send_if_modified(update);
    }

    pub(crate) fn queues(&self) -> impl Iterator<Item = &LaneQueue> {
        std::iter::once(&self.control_lane).chain(&self.append_lanes).map(AsRef::as_ref)
    }

    pub(crate) fn status(&self) -> PeerStatus {
        let max_level = self.control_lane.status().max_level;
        let control = LaneStatus::new(Lane::Control, 0, self.control_lane.status());
        let appends = self.append_lanes.iter().enumerate();
        let appends = appends.map(|(number, queue)| LaneStatus::new(Lane::Append, number, queue.status()));
        PeerStatus {
            node: self.node,
            address: self.address(),
            lanes: std::iter::once(control).chain(appends).collect(),
            refusal: self.queues().find_map(|queue| queue.status().refusal),
            max_level,
            disconnected_at: self.queues().filter_map(|queue| queue.status().disconnected_at).max(),
        }
    }
}
