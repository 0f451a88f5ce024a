//! Logs a warning when this node refuses a peer, once per peer and reason.

use quorate_types::{Admission, ClusterId, Greeting, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

/// The maximum number of refused peers to remember. Further ones are not logged.
const STRANGERS_MAX: usize = 1_000;

/// Remembers why each peer was last refused, to avoid repeating the warning.
#[derive(Debug, Default)]
pub(crate) struct Strangers {
    told: Mutex<BTreeMap<NodeId, Admission>>,
}

impl Strangers {
    /// Records the admission decision for a caller that advertises `address`, and logs a new refusal.
    /// `own_id` is the ID of this node's cluster.
    pub(crate) fn note(
        &self,
        own: Option<ClusterId>,
        greeting: &Greeting,
        address: &str,
        admission: Admission,
    ) {
        if self.is_news(greeting.node, admission)
            && let Some(why) = why(admission)
        {
            let id = |cluster: Option<ClusterId>| cluster.map_or("none".to_owned(), |id| id.to_string());
            let Greeting { node, cluster, .. } = *greeting;
            let (cluster, own_cluster) = (id(cluster), id(own));
            tracing::warn!(%node, address, cluster, own_cluster, "rejected a peer: {why}");
        }
    }

    fn is_news(&self, node: NodeId, admission: Admission) -> bool {
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        if admission == Admission::Welcome {
            return told.remove(&node).is_some();
        }
        let has_room = told.len() < STRANGERS_MAX || told.contains_key(&node);
        has_room && told.insert(node, admission) != Some(admission)
    }
}

/// Returns the cause of a refusal and its remedy, or `None` if no warning is needed.
fn why(admission: Admission) -> Option<&'static str> {
    Some(match admission {
        // Another incarnation usually means that the peer has just restarted.
        Admission::Welcome | Admission::OtherRun => return None,
        Admission::Unknown => {
            "its node ID is unknown, and it does not claim to belong to this cluster; a new node must join with \
            an empty data directory"
        }
        Admission::OtherFolder => {
            "it is registered with a different data directory; start it with its original directory, or with an \
            empty one and a new node ID"
        }
        Admission::OtherCluster => {
            "it belongs to another cluster of the same name; correct the addresses in its [[nodes]]"
        }
        Admission::Removed => {
            "it was removed from the cluster; stop it, or give it an empty data directory and a new node ID"
        }
        Admission::RunsTwice => {
            "it is using a copy of a running node's data directory; stop it, and never start it again"
        }
        Admission::Behind { .. } => "it runs a version that cannot read this cluster's formats; upgrade it",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_caller_is_told_of_once_until_it_is_heard_or_refused_for_another_reason() {
        let strangers = Strangers::default();
        let is_news = |node, admission| strangers.is_news(NodeId(node), admission);
        assert!(!is_news(1, Admission::Welcome));
        assert!(is_news(1, Admission::Unknown) && !is_news(1, Admission::Unknown));
        assert!(is_news(2, Admission::Unknown) && is_news(1, Admission::OtherCluster));
        assert!(is_news(1, Admission::Welcome) && is_news(1, Admission::OtherCluster));
        for node in 10..=20 + u64::try_from(STRANGERS_MAX).expect("fits in u64") {
            is_news(node, Admission::Unknown);
        }
        assert_eq!(strangers.told.lock().expect("not poisoned").len(), STRANGERS_MAX);
        assert!(!is_news(5, Admission::Unknown), "the table is full");
    }
}
