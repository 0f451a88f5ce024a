//! Logs a warning when this node refuses a peer, once per peer and reason.

use quorate_types::{Admission, ClusterId, Handshake, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

/// The maximum number of refused peers to remember. Further ones are not logged.
const REFUSED_PEERS_MAX: usize = 1_000;

/// Remembers why each peer was last refused, to avoid repeating the warning.
#[derive(Debug, Default)]
pub(crate) struct RefusalLog {
    logged: Mutex<BTreeMap<NodeId, Admission>>,
}

impl RefusalLog {
    /// Records the admission decision for a caller that advertises `address`, and logs a new refusal.
    /// `own_id` is the ID of this node's cluster.
    pub(crate) fn record(
        &self,
        own_id: Option<ClusterId>,
        handshake: &Handshake,
        address: &str,
        admission: Admission,
    ) {
        if self.update(handshake.node, admission)
            && let Some(explanation) = explain_refusal(admission)
        {
            let id = |cluster: Option<ClusterId>| cluster.map_or("none".to_owned(), |id| id.to_string());
            let Handshake { node, cluster, .. } = *handshake;
            let (cluster, own_cluster) = (id(cluster), id(own_id));
            tracing::warn!(%node, address, cluster, own_cluster, "rejected a peer: {explanation}");
        }
    }

    fn update(&self, node: NodeId, admission: Admission) -> bool {
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if admission == Admission::Accepted {
            return logged.remove(&node).is_some();
        }
        let has_capacity = logged.len() < REFUSED_PEERS_MAX || logged.contains_key(&node);
        has_capacity && logged.insert(node, admission) != Some(admission)
    }
}

/// Returns the cause of a refusal and its remedy, or `None` if no warning is needed.
fn explain_refusal(admission: Admission) -> Option<&'static str> {
    Some(match admission {
        // `OtherIncarnation` (a new process with a known node ID) usually means that the peer has just
        // restarted.
        Admission::Accepted | Admission::OtherIncarnation => return None,
        Admission::Unknown => {
            "its node ID is unknown, and it does not claim to belong to this cluster; a new node must join with \
            an empty data directory"
        }
        Admission::OtherDirectory => {
            "it is registered with a different data directory; start it with its original directory, or with an \
            empty one and a new node ID"
        }
        Admission::OtherCluster => {
            "it belongs to another cluster of the same name; correct the addresses in its [[nodes]]"
        }
        Admission::Removed => {
            "it was removed from the cluster; stop it, or give it an empty data directory and a new node ID"
        }
        Admission::DuplicateProcess => {
            "it is using a copy of a running node's data directory; stop it, and never start it again"
        }
        Admission::Outdated { .. } => "it runs a version that cannot read this cluster's formats; upgrade it",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_is_logged_once_per_peer_and_reason() {
        let log = RefusalLog::default();
        let update = |node, admission| log.update(NodeId(node), admission);
        assert!(!update(1, Admission::Accepted));
        assert!(update(1, Admission::Unknown) && !update(1, Admission::Unknown));
        assert!(update(2, Admission::Unknown) && update(1, Admission::OtherCluster));
        assert!(update(1, Admission::Accepted) && update(1, Admission::OtherCluster));
        for node in 10..=20 + u64::try_from(REFUSED_PEERS_MAX).expect("fits in u64") {
            update(node, Admission::Unknown);
        }
        assert_eq!(log.logged.lock().expect("not poisoned").len(), REFUSED_PEERS_MAX);
        assert!(!update(5, Admission::Unknown), "the table is full");
    }
}
