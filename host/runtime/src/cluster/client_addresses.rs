//! Tracks the client addresses of nodes that use different addresses for clients and for peers.

use quorate_types::NodeId;
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The client addresses that other nodes have advertised.
#[derive(Debug, Default)]
pub(crate) struct ClientAddresses(Mutex<BTreeMap<NodeId, String>>);

impl ClientAddresses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the client address of a node, if it differs from its peer address.
    pub(crate) fn get(&self, node: NodeId) -> Option<String> {
        self.lock().get(&node).cloned()
    }

    /// Records the client address that a node advertises with each call. An empty address means that clients
    /// use its peer address.
    pub(crate) fn record(&self, node: NodeId, address: &str) {
        let mut known = self.lock();
        if known.get(&node).map_or("", String::as_str) == address {
            return;
        }
        if address.is_empty() {
            known.remove(&node);
        } else {
            known.insert(node, address.to_owned());
        }
    }
}
