//! Reports lost Raft messages to the local node.

use crate::PeerInbound;
use quorate_types::NodeId;
use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// Collects the peers to which messages were lost. A separate task reports them, so that the loss callback
/// never runs on the Raft thread that is sending, and repeated losses to one peer are coalesced.
#[derive(Debug, Default)]
pub(crate) struct LossReporter {
    nodes: Mutex<BTreeSet<NodeId>>,
    added: Notify,
}

impl LossReporter {
    pub(crate) fn add(&self, node: NodeId) {
        if self.nodes.lock().unwrap_or_else(PoisonError::into_inner).insert(node) {
            self.added.notify_one();
        }
    }

    /// Reports losses to `inbound` until shutdown.
    pub(crate) async fn run(&self, inbound: &dyn PeerInbound, shutdown: &CancellationToken) {
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = self.added.notified() => {}
            }
            let nodes = std::mem::take(&mut *self.nodes.lock().unwrap_or_else(PoisonError::into_inner));
            for node in nodes {
                inbound.unreachable(node);
            }
        }
    }
}
