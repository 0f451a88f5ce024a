//! Calls for upgrading Quorate itself. Nodes older than release 0.3.0 do not have them.

use crate::{
    CatchUpResponse, Client, ClientError, ClusterVersionResponse, FinalizeClusterResponse, attempt::Attempt,
    connections::normalize_address, retry::RetryPolicy,
};
use quorate_proto::v1::{CatchUpRequest, ClusterVersionRequest, FinalizeClusterRequest};

impl Client {
    /// Returns the cluster's upgrade state, as seen by the node at `address`.
    ///
    /// The node must run release 0.3.0 or later.
    ///
    /// # Errors
    /// Fails if the node does not respond before the deadline.
    pub async fn cluster_version_at(&self, address: &str) -> Result<ClusterVersionResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(ClusterVersionRequest {});
            async move { attempt.nodes().cluster_version(request).await }
        };
        Ok(self.call_at(address, run).await?.into_inner())
    }

    /// Finalizes the cluster's upgrade to the release that the node at `address` runs.
    ///
    /// After finalization, no node can be rolled back to an earlier release. The call is idempotent. The node must run
    /// release 0.3.0 or later.
    ///
    /// # Errors
    /// Returns `FINALIZATION_BLOCKED` while a node is unreachable or runs an older release.
    pub async fn finalize_cluster_at(&self, address: &str) -> Result<FinalizeClusterResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(FinalizeClusterRequest {});
            async move { attempt.nodes().finalize(request).await }
        };
        Ok(self
            .pinned_to(&normalize_address(address)?)
            .call(self.any_node_call(RetryPolicy::Idempotent), run)
            .await?
            .into_inner())
    }

    /// Reports whether the replicas on the node at `address` have caught up with their leaders since the node started.
    ///
    /// The first call starts the check, so poll until `caught_up` is `true`. The node must run release 0.3.0 or later.
    ///
    /// # Errors
    /// Fails if the node does not respond before the deadline.
    pub async fn catch_up_at(&self, address: &str) -> Result<CatchUpResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(CatchUpRequest {});
            async move { attempt.nodes().catch_up(request).await }
        };
        Ok(self.call_at(address, run).await?.into_inner())
    }
}
