//! The client call that recovers a group after quorum loss.

use crate::{
    Client, ClientError, RecoverGroupResponse, attempt::Attempt, connections::normal, retry::Repeat,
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
        let only = self.only(&normal(address)?);
        Ok(only.call(self.anywhere(Repeat::Once), run).await?.into_inner())
    }
}
