//! Gathers the facts for a check for problems. It calls no other node, and wakes no group.

use super::History;
use quorate_catalog::CatalogState;
use quorate_node::{
    history::{Contacts, ProblemTracker},
    monitoring::{ClusterFacts, Observations},
};
use quorate_proto::v1::TimelineEvent;

impl History {
    pub(super) fn check_problems(
        &self,
        tracker: &mut ProblemTracker,
        state: &CatalogState,
        contacts: &Contacts,
        now_ms: u64,
    ) -> Vec<TimelineEvent> {
        let (node, monitor) = (self.cluster.node(), &self.monitor);
        let facts = ClusterFacts {
            state,
            // Only the catalog's leader knows the usage.
            usage: &self.quotas.shares_for_node(node, None).unwrap_or_default(),
            observations: &Observations {
                reports: [(node, monitor.replicas(state, None).into_iter().collect())].into(),
                down: state
                    .nodes()
                    .map(|node| node.id)
                    .filter(|id| !contacts.reachable.contains(id) || state.is_excluded(*id))
                    .collect(),
            },
            applied_time_ms: &|host, group| if host == node { monitor.applied_time_ms(group) } else { 0 },
            now_ms,
        };
        tracker.check(node, &facts, contacts.has_quorum)
    }
}
