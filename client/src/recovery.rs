//! The client call that recovers a group after quorum loss.

use crate::{
    Client, ClientError, RecoverGroupResponse, attempt::Attempt, connections::normalize_address,
    retry::RetryPolicy,
};
use quorate_proto::v1::RecoverGroupRequest;

impl Client {
    /// Forces a group that has permanently lost its quorum to continue with only the replicas on `survivor_nodes`.
    ///
    /// **Data that only the lost replicas held is lost.** The node at `address` must be the survivor with the most
    /// complete log.
    ///
    /// # Errors
    /// Fails if the group still has a quorum, another survivor has a more complete log, or a survivor does not respond.
    /// If the response is lost, the call returns `OUTCOME_UNKNOWN` and is not retried.
    pub async fn recover_group_at(
        &self,
        address: &str,
        name: &str,
        survivor_nodes: &[u64],
    ) -> Result<RecoverGroupResponse, ClientError> {
        let request = RecoverGroupRequest {
            name: name.to_owned(),
            survivor_nodes: survivor_nodes.to_vec(),
            accept_loss: true,
        };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.groups().recover(request).await }
        };
        let node_client = self.pinned_to(&normalize_address(address)?);
        Ok(node_client.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner())
    }
}
