//! Calls for upgrading Quorate itself. Nodes older than release 0.3.0 do not have them.

use crate::{
    CatchUpResponse, Client, ClientError, ClusterVersionResponse, FinalizeClusterResponse, attempt::Attempt,
    connections::normal, retry::Repeat,
};
use quorate_proto::v1::{CatchUpRequest, ClusterVersionRequest, FinalizeClusterRequest};

impl Client {
    /// The upgrade state of the cluster, as the node at this address knows it.
    ///
    /// # Errors
    /// When that node does not answer in time.
    pub async fn cluster_version_at(&self, address: &str) -> Result<ClusterVersionResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(ClusterVersionRequest {});
            async move { attempt.nodes().cluster_version(request).await }
        };
        Ok(self.call_at(address, run).await?.into_inner())
    }

    /// Finalizes the upgrade to the release of the node at this address. Afterwards no node can go back to an earlier
    /// release. Repeating the call is safe.
    ///
    /// # Errors
    /// `FINALIZATION_BLOCKED` while a node is unreachable or runs an older release.
    pub async fn finalize_cluster_at(&self, address: &str) -> Result<FinalizeClusterResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(FinalizeClusterRequest {});
            async move { attempt.nodes().finalize(request).await }
        };
        Ok(self.only(&normal(address)?).call(self.anywhere(Repeat::Harmless), run).await?.into_inner())
    }

    /// Whether the replicas of the node at this address have caught up since it started. The first call starts the
    /// check, so poll until they have.
    ///
    /// # Errors
    /// When that node does not answer in time.
    pub async fn catch_up_at(&self, address: &str) -> Result<CatchUpResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(CatchUpRequest {});
            async move { attempt.nodes().catch_up(request).await }
        };
        Ok(self.call_at(address, run).await?.into_inner())
    }
}
