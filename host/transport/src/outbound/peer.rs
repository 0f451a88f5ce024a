//! Holds the client-side state of one peer.

use super::{
    lane_task::LaneTask,
    peers::Inner,
    places::Places,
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

/// A peer's addresses, lanes and cached connections. Dropping it closes the lanes.
#[derive(Debug)]
pub(crate) struct Peer {
    _end: DropGuard,
    node: NodeId,
    places: watch::Sender<Places>,
    control: Arc<LaneQueue>,
    appends: Vec<Arc<LaneQueue>>,
    /// Limits the number of concurrent snapshot transfers to this peer.
    pub(crate) snapshot_sends: Arc<Semaphore>,
    pub(crate) snapshot_throttle: Throttle,
    pub(crate) events_connection: EventsConnection,
    /// The connection for calls to ranges.
    pub(crate) range_client: Mutex<Option<(Target, Client)>>,
    /// The idle connection for placement surveys.
    pub(crate) survey_client: Mutex<Option<(Target, Client)>>,
}

impl Peer {
    pub(crate) fn start(inner: &Arc<Inner>, node: NodeId, address: String) -> Self {
        let end = inner.shutdown.child_token();
        let places = watch::Sender::new(Places::new(address));
        let lane = |lane: Lane, number: usize, end: &CancellationToken| {
            let queue = Arc::new(LaneQueue::new(&inner.config));
            let task = LaneTask::new(inner, node, lane, number, queue.clone(), places.subscribe());
            inner.tasks.spawn_on(task.run(end.clone()), &inner.runtime);
            queue
        };
        Self {
            node,
            control: lane(Lane::Control, 0, &end),
            appends: (0..inner.config.append_lanes.max(1))
                .map(|number| lane(Lane::Append, number, &end))
                .collect(),
            places,
            snapshot_sends: Arc::new(Semaphore::new(inner.config.snapshot_sends_per_node_max.max(1))),
            snapshot_throttle: inner.snapshot_peer_throttle.with_same_rate(),
            range_client: Mutex::default(),
            survey_client: Mutex::default(),
            events_connection: Mutex::default(),
            _end: end.drop_guard(),
        }
    }

    /// Returns the queue for a message of `group` on the given kind of lane.
    pub(crate) fn lane(&self, lane: Lane, group: GroupId) -> &Arc<LaneQueue> {
        match lane {
            Lane::Control => &self.control,
            Lane::Append => &self.appends[append_lane(group, self.appends.len())],
        }
    }

    pub(crate) fn address(&self) -> String {
        self.places.borrow().first().to_owned()
    }

    /// Applies `update` to the peer's addresses, and notifies the lanes if it returns `true`.
    pub(crate) fn note(&self, note: impl FnOnce(&mut Places) -> bool) {
        self.places.send_if_modified(note);
    }

    pub(crate) fn queues(&self) -> impl Iterator<Item = &LaneQueue> {
        std::iter::once(&self.control).chain(&self.appends).map(AsRef::as_ref)
    }

    pub(crate) fn status(&self) -> PeerStatus {
        let reads = self.control.status().reads;
        let control = LaneStatus::new(Lane::Control, 0, self.control.status());
        let appends = self.appends.iter().enumerate();
        let appends = appends.map(|(number, queue)| LaneStatus::new(Lane::Append, number, queue.status()));
        PeerStatus {
            node: self.node,
            address: self.address(),
            lanes: std::iter::once(control).chain(appends).collect(),
            kept_apart: self.queues().find_map(|queue| queue.status().kept_apart),
            reads,
            disconnected_at: self.queues().filter_map(|queue| queue.status().disconnected_at).max(),
        }
    }
}
