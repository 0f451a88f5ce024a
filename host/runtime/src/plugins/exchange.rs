//! Stores plugin bytes on this node's disk, and transfers them between nodes.

use super::StoredPlugins;
use crate::{Deadline, RequestError, blocking::run_blocking, cluster::Cluster, health::StorageFailure};
use bytes::Bytes;
use quorate_transport::PluginSendError;
use quorate_types::{NodeId, PluginDigest};
use std::{sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// The delay before a failed push to a peer is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Stores plugin bytes, and exchanges them with other nodes.
pub(crate) struct PluginExchange {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) stored: Arc<StoredPlugins>,
    pub(crate) stopping: CancellationToken,
}

impl PluginExchange {
    /// Stores a plugin's bytes on this node's disk.
    pub(crate) async fn put(&self, digest: PluginDigest, bytes: Bytes) -> Result<(), RequestError> {
        let (stored, node) = (self.stored.clone(), self.cluster.node());
        let put = crate::spawn_blocking(move || stored.put(digest, &bytes)).await;
        match put {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(StorageFailure::from(&error).into_error(node)),
            Err(error) => Err(RequestError::Internal { detail: error.to_string() }),
        }
    }

    /// Returns the bytes of a plugin, if they are on this node's disk.
    pub(crate) async fn get(&self, digest: PluginDigest) -> Result<Option<Bytes>, String> {
        let stored = self.stored.clone();
        run_blocking(move || stored.get(digest)).await
    }

    /// Fetches a plugin from the first node in `from` that has it. Returns whether the plugin is now stored
    /// locally.
    pub(crate) async fn fetch(&self, digest: PluginDigest, from: &[NodeId]) -> bool {
        for node in from {
            match self.cluster.peers.fetch_plugin(*node, digest).await {
                Ok(bytes) => match self.put(digest, bytes).await {
                    Ok(()) => {
                        tracing::info!(%digest, %node, "plugin fetched");
                        return true;
                    }
                    Err(error) => {
                        tracing::warn!(%digest, %error, "failed to store a fetched plugin");
                        return false;
                    }
                },
                Err(PluginSendError::NotFound { .. }) => {}
                Err(error) => tracing::info!(%digest, %node, %error, "failed to fetch plugin"),
            }
        }
        false
    }

    /// Pushes a plugin to `node`, retrying until it is stored there. Returns `node`, or `None` on timeout or
    /// shutdown.
    pub(super) async fn push_with_retries(
        &self,
        node: NodeId,
        digest: PluginDigest,
        reference: &str,
        bytes: Bytes,
        deadline: Deadline,
    ) -> Option<NodeId> {
        loop {
            let push = self.cluster.peers.push_plugin(node, digest, reference, bytes.clone());
            match tokio::time::timeout(deadline.remaining(), push).await.ok()? {
                Ok(()) => return Some(node),
                Err(error) => tracing::debug!(%node, %digest, %error, "failed to send plugin to peer"),
            }
            if deadline.remaining() <= RETRY_DELAY {
                return None;
            }
            tokio::select! {
                () = self.stopping.cancelled() => return None,
                () = tokio::time::sleep(RETRY_DELAY) => {}
            }
        }
    }
}
