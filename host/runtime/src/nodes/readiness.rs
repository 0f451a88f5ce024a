//! Decides whether load balancers should send requests to this node.

use super::Nodes;
use crate::{LiveConfig, clock};
use futures::{Stream, stream};
use quorate_node::Isolation;
use quorate_types::has_lost_quorum;
use std::time::Duration;
use tokio::time::timeout;

/// How often the connection to the catalog leader is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Nodes {
    /// Yields the current readiness immediately, and then every change. Never ends.
    ///
    /// A node is ready if it [is participating](Self::is_participating), unless it has had no catalog leader
    /// for `ready_without_leader_ms`.
    pub fn readiness<'a>(&'a self, config: &'a LiveConfig) -> impl Stream<Item = bool> + Send + 'a {
        stream::unfold((Isolation::default(), None), move |(mut isolation, reported)| async move {
            loop {
                let is_participating = self.is_participating(None).await;
                let (now, grace) = (clock::monotonic(), config.current().ready_without_leader);
                isolation.observe(now, self.reaches_catalog_leader());
                let is_isolated =
                    grace.is_some_and(|grace| isolation.exceeds(now, grace, self.config.election_timeout));
                let is_ready = is_participating && !is_isolated;
                if reported != Some(is_ready) {
                    if is_isolated {
                        tracing::warn!("the node is not ready: it cannot reach a catalog leader");
                    }
                    return Some((is_ready, (isolation, Some(is_ready))));
                }
                let _ = timeout(POLL_INTERVAL, self.is_participating(Some(is_participating))).await;
            }
        })
    }

    /// Whether this node is in contact with a leader and a quorum of the catalog.
    ///
    /// A hibernating catalog keeps its last leader during a partition, so the connections are checked too.
    #[must_use]
    pub fn reaches_catalog_leader(&self) -> bool {
        let reachable = self.cluster.reachable();
        self.catalog.leader().is_some_and(|leader| reachable.contains(&leader))
            && !has_lost_quorum(&self.catalog.raft_configuration().members, &reachable)
    }
}
