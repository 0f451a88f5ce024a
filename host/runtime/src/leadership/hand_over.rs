//! Transfers a node's leaderships before it shuts down, so that no group has to wait for an election timeout.

use super::Leadership;
use crate::replicas::LocalReplica;
use quorate_consensus::{Input, Request};
use quorate_node::successor_on_shutdown;
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// The interval at which the node checks whether it still leads any group.
const HAND_OVER_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Leadership {
    /// Lets the placement driver transfer group leaderships to this node again after a
    /// [`hand_over`](Self::hand_over).
    pub fn resume(&self) {
        self.is_yielding.store(false, Ordering::Relaxed);
    }

    /// Transfers the leadership of all groups that this node leads to other nodes. Waits up to two election
    /// timeouts for the transfers to finish.
    pub async fn hand_over(&self) {
        self.is_yielding.store(true, Ordering::Relaxed);
        let leading_replicas = || {
            let replicas = self.registry.all().into_iter();
            replicas.filter(|replica| replica.shared.is_leader()).collect::<Vec<_>>()
        };
        let clocks = self.cluster.clocks.borrow().clone();
        let statuses = self.requests.statuses().await.unwrap_or_default();
        for replica in leading_replicas() {
            let shared = &replica.shared;
            let applied = shared.progress().applied.clone();
            let is_reachable = |node| self.cluster.is_reachable(node);
            let progress = statuses.get(&shared.group).map_or(&[][..], |status| &status.progress);
            let is_lagging = |node| {
                progress.iter().any(|follower| follower.member.node == node && follower.is_apply_lagging)
            };
            let is_ready = |node| is_reachable(node) && !is_lagging(node);
            let (configuration, this_node) = (&applied.configuration, self.cluster.node());
            // A lagging successor is still better than an election.
            let successor = successor_on_shutdown(configuration, this_node, &clocks, is_ready)
                .or_else(|| successor_on_shutdown(configuration, this_node, &clocks, is_reachable));
            if let Some(to) = successor {
                let transfer = Input::request(
                    shared.group,
                    self.waiters.next_request_id(),
                    Request::TransferLeader { to: Some(to.replica) },
                );
                self.inbox.push_feedback([transfer]);
            }
        }
        let transferred = async {
            let is_only_member = |replica: &Arc<LocalReplica>| {
                replica.shared.progress().applied.configuration.members.len() <= 1
            };
            while !leading_replicas().iter().all(is_only_member) {
                tokio::time::sleep(HAND_OVER_POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(self.config.election_timeout * 2, transferred).await.is_err() {
            tracing::info!("leadership transfer incomplete; the remaining groups will elect new leaders");
        }
    }
}
