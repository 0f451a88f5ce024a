//! Where clients reach the other nodes, of those that nodes reach elsewhere.

use quorate_types::NodeId;
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// What the other nodes have said.
#[derive(Debug, Default)]
pub(crate) struct ClientAddresses(Mutex<BTreeMap<NodeId, String>>);

impl ClientAddresses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The client address of a node, if it differs from its peer address.
    pub(crate) fn get(&self, node: NodeId) -> Option<String> {
        self.lock().get(&node).cloned()
    }

    /// A node says where clients reach it; empty: where nodes do. It does with each call.
    pub(crate) fn note(&self, node: NodeId, address: &str) {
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
