//! Maintains the set of known peers, and queues Raft messages on the lanes (connections) to them.

use super::{
    addresses::PeerAddresses,
    losses::LossReporter,
    peer::Peer,
    queue::{LanePhase, LaneQueue, PushResult},
    status::PeerStatus,
};
use crate::{
    AddressError, CallError, Lane, PeerIdentity, PeerInbound, PeersConfig,
    background::Background,
    connection::{Client, Target, check_address},
    snapshot::{ConcurrencyLimit, Throttle},
};
use quorate_proto::peer::v1::RaftMessage;
use quorate_types::{GroupId, NodeId};
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, PoisonError, RwLock},
};
use tokio::runtime::Handle;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// Starts the client side of the transport.
#[derive(Debug)]
pub struct Peers;

impl Peers {
    /// Starts the lanes to the given peers on the current tokio runtime. An entry for this node is ignored.
    ///
    /// # Errors
    /// If an address is invalid.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start(
        identity: PeerIdentity,
        config: PeersConfig,
        addresses: impl IntoIterator<Item = (NodeId, String)>,
        inbound: Arc<dyn PeerInbound>,
    ) -> Result<PeersHandle, AddressError> {
        let inner = Arc::new(PeersInner {
            identity,
            snapshot_sends: ConcurrencyLimit::new(config.snapshot_sends_max),
            snapshot_peer_throttle: Throttle::new(config.snapshot_bytes_per_second_max),
            snapshot_throttle: Throttle::new(config.snapshot_total_bytes_per_second_max),
            config: Arc::new(config),
            runtime: Handle::current(),
            background: Background::default(),
            peers: RwLock::default(),
            losses: Arc::default(),
            inbound: inbound.clone(),
            shutdown: CancellationToken::new(),
            tasks: TaskTracker::new(),
            quota_client: Mutex::default(),
        });
        let (losses, shutdown) = (inner.losses.clone(), inner.shutdown.clone());
        inner.tasks.spawn_on(async move { losses.run(inbound.as_ref(), &shutdown).await }, &inner.runtime);
        let handle = PeersHandle { inner };
        for (node, address) in addresses {
            handle.add_address(node, &address)?;
        }
        Ok(handle)
    }
}

/// Sends messages and makes calls to peers. Clones share their state.
#[derive(Clone)]
pub struct PeersHandle {
    pub(crate) inner: Arc<PeersInner>,
}

pub(crate) struct PeersInner {
    pub(crate) identity: PeerIdentity,
    pub(crate) config: Arc<PeersConfig>,
    pub(crate) runtime: Handle,
    /// The runtime that sends snapshots.
    pub(crate) background: Background,
    peers: RwLock<BTreeMap<NodeId, Arc<Peer>>>,
    pub(crate) losses: Arc<LossReporter>,
    pub(crate) inbound: Arc<dyn PeerInbound>,
    pub(crate) snapshot_sends: ConcurrencyLimit,
    /// The template for the per-peer snapshot rate limiters. Each has its own budget, but uses the rate that
    /// is set here.
    pub(crate) snapshot_peer_throttle: Throttle,
    pub(crate) snapshot_throttle: Throttle,
    pub(crate) shutdown: CancellationToken,
    pub(crate) tasks: TaskTracker,
    /// The cached connection for reporting tenant usage to the catalog leader, which happens every second
    /// while any tenant is active.
    pub(crate) quota_client: Mutex<Option<(Target, Client)>>,
}

impl PeersHandle {
    /// Queues a message for `node`. Drops it if the node's address is unknown, the lane is broken or full, or
    /// the message is too large, and reports the loss through [`PeerInbound::unreachable`]. Never blocks, and
    /// may be called from any thread.
    pub fn send(&self, node: NodeId, lane: Lane, message: RaftMessage) {
        self.send_all([(node, lane, message)]);
    }

    /// Like [`send`](Self::send), for several messages. Messages for the same lane are batched, and wake its
    /// connection once.
    pub fn send_all(&self, messages: impl IntoIterator<Item = (NodeId, Lane, RaftMessage)>) {
        let mut queues_to_wake = Vec::<Arc<LaneQueue>>::new();
        let peers = self.inner.peers.read().unwrap_or_else(PoisonError::into_inner);
        for (node, lane, message) in messages {
            let queue = peers.get(&node).map(|peer| peer.lane(lane, GroupId(message.group)));
            match queue.map_or(PushResult::Lost, |queue| queue.push(message)) {
                PushResult::Queued => {
                    queues_to_wake.extend(
                        queue
                            .filter(|queue| !queues_to_wake.iter().any(|known| Arc::ptr_eq(known, queue)))
                            .cloned(),
                    );
                }
                PushResult::Lost => self.inner.losses.add(node),
                PushResult::LostAgain => {}
            }
        }
        drop(peers);
        queues_to_wake.iter().for_each(|queue| queue.wake());
    }

    /// Adds a candidate address for `node`. Opens lanes if the node is new, and otherwise keeps the address
    /// as a fallback.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn add_address(&self, node: NodeId, address: &str) -> Result<(), AddressError> {
        self.inner.add_or_update_peer(node, address, |addresses| addresses.add(address))
    }

    /// Records the address that `node` itself advertises. Opens lanes if the node is new, and otherwise
    /// switches its lanes to the address immediately.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn set_advertised_address(&self, node: NodeId, address: &str) -> Result<(), AddressError> {
        self.inner.add_or_update_peer(node, address, |addresses| addresses.advertise(address))
    }

    /// Changes the limit on concurrent outgoing snapshots, and their rate limits per peer and in total. A
    /// rate of 0 means unlimited. Transfers in progress continue at the new rates.
    pub fn set_snapshot_limits(
        &self,
        sends_max: usize,
        bytes_per_second_max: u64,
        total_bytes_per_second_max: u64,
    ) {
        self.inner.snapshot_sends.set_max(sends_max);
        self.inner.snapshot_peer_throttle.set_rate(bytes_per_second_max);
        self.inner.snapshot_throttle.set_rate(total_bytes_per_second_max);
    }

    /// Removes a node that has left the cluster, and closes its lanes.
    pub fn remove(&self, node: NodeId) {
        self.inner.peers.write().unwrap_or_else(PoisonError::into_inner).remove(&node);
    }

    /// Returns the preferred address of `node`, or `None` if the node is unknown.
    #[must_use]
    pub fn address(&self, node: NodeId) -> Option<String> {
        self.inner.peer(node).map(|peer| peer.address())
    }

    /// Waits until every lane to `node` has connected. Returns `false` if the node is unknown, or is removed
    /// in the meantime.
    pub async fn wait_connected(&self, node: NodeId) -> bool {
        // Hold only the receivers and not the peer, so that they close when the peer is removed.
        let phases: Vec<_> = match self.inner.peer(node) {
            Some(peer) => peer.queues().map(LaneQueue::phase_watch).collect(),
            None => return false,
        };
        for mut phase in phases {
            if phase.wait_for(|phase| *phase == LanePhase::Connected).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Returns the connection status of all peers, sorted by node ID.
    #[must_use]
    pub fn status(&self) -> Vec<PeerStatus> {
        let peers = self.inner.peers.read().unwrap_or_else(PoisonError::into_inner);
        peers.values().map(|peer| peer.status()).collect()
    }

    /// Closes all lanes, cancels all transfers, and waits for the lane tasks to finish. Queued messages are
    /// dropped.
    pub async fn shutdown(&self) {
        self.inner.shutdown.cancel();
        self.inner.peers.write().unwrap_or_else(PoisonError::into_inner).clear();
        self.inner.tasks.close();
        self.inner.tasks.wait().await;
    }
}

impl PeersInner {
    pub(crate) fn peer(&self, node: NodeId) -> Option<Arc<Peer>> {
        self.peers.read().unwrap_or_else(PoisonError::into_inner).get(&node).cloned()
    }

    fn add_or_update_peer(
        self: &Arc<Self>,
        node: NodeId,
        address: &str,
        update: impl FnOnce(&mut PeerAddresses) -> bool,
    ) -> Result<(), AddressError> {
        check_address(address)?;
        if node == self.identity.node {
            return Ok(());
        }
        if let Some(peer) = self.peer(node) {
            peer.update_addresses(update);
            return Ok(());
        }
        let mut peers = self.peers.write().unwrap_or_else(PoisonError::into_inner);
        if !self.shutdown.is_cancelled() {
            peers.entry(node).or_insert_with(|| Arc::new(Peer::start(self, node, address.to_owned())));
        }
        Ok(())
    }

    /// Records a successful connection to `target`. `preferred` is the address that was preferred when the
    /// attempt began.
    pub(crate) fn confirm_address(&self, target: &Target, preferred: &str) {
        if let Some(peer) = self.peer(target.node) {
            peer.update_addresses(|addresses| addresses.confirm(&target.address, preferred));
        }
    }

    /// Records an address for `node` that came from a third party. Ignores unknown nodes and invalid
    /// addresses.
    pub(crate) fn add_address_hint(&self, node: NodeId, address: &str) {
        if let (Some(peer), Ok(())) = (self.peer(node), check_address(address)) {
            peer.update_addresses(|addresses| addresses.add(address));
        }
    }

    pub(crate) fn target(&self, node: NodeId) -> Result<Target, CallError> {
        if self.shutdown.is_cancelled() {
            return Err(CallError::Closed);
        }
        let peer = self.peer(node).ok_or(CallError::UnknownNode { node })?;
        Ok(Target { node, address: peer.address() })
    }
}

impl Drop for PeersInner {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

impl fmt::Debug for PeersHandle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PeersHandle").field("identity", &self.inner.identity).finish_non_exhaustive()
    }
}
