//! Handles an operator's request to recover a group that has permanently lost a majority of its voters.

use super::Members;
use crate::{Deadline, RequestError, view::RecoveryResult};
use quorate_catalog::CatalogState;
use quorate_consensus::{Configuration, Refusal, Request};
use quorate_node::{applying::Answer, requests::Unanswered};
use quorate_types::{GroupId, GroupName, NodeId, ReplicaId};
use std::time::Duration;
use tokio::time::timeout;

/// How long a recovery waits for the catalog, both before the recovery starts and after it has ended.
const CATALOG_TIMEOUT: Duration = Duration::from_secs(5);

impl Members {
    /// Forces a group that has lost its quorum to continue with `survivors`. Entries that only the lost
    /// replicas had are discarded. Must be called on the survivor with the most up-to-date log.
    ///
    /// # Errors
    /// If the group still has a quorum, or not all survivors vote for this replica.
    pub async fn recover(
        &self,
        name: &GroupName,
        survivors: &[NodeId],
        deadline: Deadline,
    ) -> Result<RecoveryResult, RequestError> {
        let group = self.catalog.find_group_id(name, deadline).await?;
        let refused = |detail: String| Err(RequestError::RecoveryRefused { name: name.clone(), detail });
        if !survivors.contains(&self.cluster.node()) {
            return refused(format!(
                "node {} received the request but is not among the survivors",
                self.cluster.node()
            ));
        }
        if self.registry.witness(group).is_some() {
            return refused(format!(
                "node {} received the request but holds a witness, which has no state to recover from",
                self.cluster.node()
            ));
        }
        // Fail unless the local replica is running, because its Raft status is needed below.
        self.router.replica(group)?;
        let statuses = self.requests.statuses_of([group]).await?;
        let Some(status) = statuses.get(&group) else { return refused("the replica was closed".to_owned()) };
        let mut replicas = Vec::with_capacity(survivors.len());
        for node in survivors {
            match replica_on(&status.configuration, *node) {
                Some(replica) => replicas.push(replica),
                None => {
                    let detail = "holds no replica";
                    return Err(RequestError::MemberNotFound { name: name.clone(), node: *node, detail });
                }
            }
        }
        tracing::warn!(group = %name, ?survivors, "group recovery requested by an operator");
        let request =
            Request::Recover { survivors: replicas, is_range: self.is_range(group, deadline).await };
        let configuration = match self.requests.send_raft_request(group, request, deadline).await {
            Ok(Answer::MembersChanged(configuration)) => configuration,
            Ok(other) => return refused(format!("unexpected response: {other:?}")),
            Err(Unanswered::Refused(Refusal::NotRecovered { cause })) => return refused(cause),
            Err(unanswered) => return Err(self.router.unanswered_error(group, 0, unanswered)),
        };
        tracing::warn!(group = %name, epoch = configuration.epoch, "group recovered with its surviving replicas");
        self.wait_until_recorded(group, configuration.epoch, deadline).await;
        Ok(RecoveryResult { epoch: configuration.epoch, members: configuration.members })
    }

    /// Whether the group is a range (one shard of a sharded group). A surviving replica that missed the
    /// sharding of its group may be on a node whose copy of the catalog is outdated too, so that copy is
    /// refreshed if the catalog has a quorum.
    async fn is_range(&self, group: GroupId, deadline: Deadline) -> bool {
        let range = |state: &CatalogState| state.group(group)?.range.as_ref().map(drop);
        let deadline = deadline.at_most(CATALOG_TIMEOUT.min(deadline.remaining() / 4));
        !group.is_catalog() && matches!(self.catalog.find(deadline, range).await, Ok(Some(())))
    }

    /// Waits until the group's leader has recorded the recovery in the catalog. After a timeout, the catalog
    /// is still updated later.
    async fn wait_until_recorded(&self, group: GroupId, epoch: u64, deadline: Deadline) {
        let Some(catalog) = self.registry.get(GroupId::CATALOG) else { return };
        let mut applied = catalog.shared.applied.subscribe();
        drop(catalog);
        self.control.leader_advanced(group);
        let known = async {
            while self.cluster.catalog_state().epoch_of(group).is_some_and(|known| known < epoch) {
                if applied.changed().await.is_err() {
                    return;
                }
            }
        };
        if timeout(deadline.at_most(CATALOG_TIMEOUT).remaining(), known).await.is_err() {
            tracing::info!(%group, "recovery not yet recorded in the catalog");
        }
    }
}

fn replica_on(configuration: &Configuration, node: NodeId) -> Option<ReplicaId> {
    let mut all = configuration.members.iter().chain(&configuration.outgoing);
    all.find(|member| member.node == node).map(|member| member.replica)
}
