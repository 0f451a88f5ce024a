//! Bootstraps or joins a cluster: queries the other initial nodes, and opens the local catalog replica once
//! this node is a member.

use crate::{
    applying::{OpenError, ReplicaOpener},
    blocking::run_blocking,
    cluster::{Cluster, JoinState},
    health::{StorageFailure, StorageHealth},
    peers::PeerReceiver,
};
use futures::future::join_all;
use quorate_node::{Bootstrap, BootstrapStep, BootstrapWait, ProbeError, ProbeResponses};
use quorate_types::{Admission, Backoff, ClusterId, ClusterIdentity, DiscoveryReply, GroupId, NodeId};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The timeout for asking a peer which cluster it belongs to.
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The bounds of the backoff between rounds of peer queries.
const BACKOFF_MIN: Duration = Duration::from_millis(25);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
/// The interval at which peers are polled for the ID of a cluster that had none when this node joined.
const CLUSTER_ID_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many distinct wait reasons are remembered, so that each is logged only once.
const LOGGED_REASONS_MAX: usize = 16;

/// Makes this node a member of a cluster, by bootstrapping or joining it.
pub(crate) struct ClusterJoiner {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) opener: Arc<ReplicaOpener>,
    pub(crate) receiver: Arc<PeerReceiver>,
    pub(crate) health: Arc<StorageHealth>,
    /// Canceled once a new node ID has been written to the data directory.
    pub(crate) renumbered: CancellationToken,
    pub(crate) stopping: CancellationToken,
}

impl ClusterJoiner {
    /// Makes this node an active cluster member if that requires contacting no peer: the node has joined
    /// before, or is the only initial node. Blocks the calling thread.
    pub(crate) fn enter_without_peers(&self) -> Result<(), OpenError> {
        let cluster = self.opener.directory.cluster();
        if cluster.is_some() || self.opener.directory.raft().replica(GroupId::CATALOG)?.is_some() {
            return self.enter(cluster.as_ref());
        }
        if self.cluster.config.initial_nodes.iter().any(|initial_node| initial_node.0 != self.cluster.node())
        {
            return Ok(());
        }
        let initial_nodes = [(self.cluster.node(), self.cluster.directory)].into();
        let id = ClusterId::derive(&self.cluster.config.cluster, &initial_nodes);
        self.enter(Some(&ClusterIdentity { id, initial_nodes }))
    }

    /// Makes this node a member of `cluster`, and opens its catalog replica. `None` stands for a cluster that
    /// has no ID yet. Blocks the calling thread.
    fn enter(&self, cluster: Option<&ClusterIdentity>) -> Result<(), OpenError> {
        // Make this node's membership visible to peers before acting as a member, so that no peer bootstraps
        // a second cluster with this node. Set the cluster ID first, so that any reader that sees the
        // membership also sees the ID.
        if let Some(cluster) = cluster {
            let _ = self.cluster.identity.set(cluster.clone());
        }
        self.cluster.join_state.send_replace(JoinState::OpeningCatalog);
        if let Some(cluster) = cluster {
            self.opener.directory.join(cluster)?;
        }
        self.opener.open_catalog(self.cluster.catalog.clone(), cluster)?;
        for (node, address) in &self.cluster.config.initial_nodes {
            // The addresses were validated at startup.
            let _ = self.cluster.peers.add_address(*node, address);
        }
        self.cluster.join_state.send_replace(JoinState::Joined);
        Ok(())
    }

    /// Queries the other initial nodes until this node has entered a cluster or is permanently refused.
    pub(crate) async fn run(self: Arc<Self>) {
        let (name, node) = (self.cluster.config.cluster.clone(), self.cluster.node());
        let mut bootstrap =
            Bootstrap::new(name, node, self.cluster.directory, self.cluster.configured_nodes());
        let (mut backoff, mut logged) = (Backoff::new(BACKOFF_MIN, BACKOFF_MAX), Vec::new());
        let cluster = loop {
            let Some(answers) = self.stopping.run_until_cancelled(self.query_peers()).await else { return };
            match bootstrap.on_responses(&answers) {
                BootstrapStep::ProbeAgain => {}
                BootstrapStep::Wait(wait) => {
                    self.record_wait_reason(wait, &mut logged);
                    if self.stopping.run_until_cancelled(sleep(backoff.next_delay())).await.is_none() {
                        return;
                    }
                }
                BootstrapStep::Join(cluster) => break cluster,
                BootstrapStep::DirectoryLost { reporter } => {
                    return self.handle_refusal(reporter, Admission::OtherDirectory).await;
                }
                BootstrapStep::Removed { reporter } => {
                    return self.handle_refusal(reporter, Admission::Removed).await;
                }
            }
        };
        let id = cluster.as_ref().map(|cluster| cluster.id);
        let joiner = self.clone();
        // Preserve the error's type, because a node restarts after a full disk once there is free space.
        let entered = run_blocking(move || Ok::<_, OpenError>(joiner.enter(cluster.as_ref()))).await;
        let entered = entered.map_err(StorageFailure::Failed);
        match entered.and_then(|entered| entered.map_err(StorageFailure::from)) {
            Ok(()) => match id {
                Some(id) => tracing::info!(%id, "node is a cluster member"),
                None => {
                    tracing::info!("joining a cluster that has no ID yet");
                    self.stopping.run_until_cancelled(self.learn_cluster_id()).await;
                }
            },
            Err(failure) => {
                self.health.fail(failure);
            }
        }
    }

    /// Records why the node is still outside the cluster. Each distinct reason is logged once.
    fn record_wait_reason(&self, wait: BootstrapWait, logged: &mut Vec<BootstrapWait>) {
        let reason = wait.to_string();
        if !logged.contains(&wait) {
            // These are normal while the nodes start one after another.
            if matches!(wait, BootstrapWait::Unreachable(_) | BootstrapWait::NotBootstrapped(_)) {
                tracing::info!("waiting to bootstrap or join a cluster: {reason}");
            } else {
                tracing::warn!("waiting to bootstrap or join a cluster: {reason}");
            }
            logged.truncate(LOGGED_REASONS_MAX - 1);
            logged.insert(0, wait);
        }
        self.cluster.join_state.send_if_modified(|join_state| {
            let not_joined = JoinState::NotJoined(reason);
            let has_changed = *join_state != not_joined;
            *join_state = not_joined;
            has_changed
        });
    }

    /// Asks all other initial nodes which cluster they belong to.
    async fn query_peers(&self) -> ProbeResponses {
        let others = self
            .cluster
            .config
            .initial_nodes
            .iter()
            .filter(|initial_node| initial_node.0 != self.cluster.node());
        let queries = others.map(|(node, address)| self.query_peer(*node, address));
        join_all(queries).await.into_iter().flatten().collect()
    }

    /// Asks one initial node which cluster it belongs to. If another node has replaced it at its address,
    /// returns both a failure for the initial node and the replacement's response, so that the replacement
    /// never counts as that initial node for bootstrapping.
    async fn query_peer(
        &self,
        node: NodeId,
        address: &str,
    ) -> Vec<(NodeId, Result<DiscoveryReply, ProbeError>)> {
        match self.cluster.peers.discover_cluster(node, address, QUERY_TIMEOUT).await {
            Ok(reply) => vec![(node, reply.ok_or(ProbeError::Outdated))],
            Err(error) => {
                let mut answers = vec![(node, Err(ProbeError::Unreachable(error.to_string())))];
                answers.extend(self.query_replacement(node, address, &error).await);
                answers
            }
        }
    }

    /// Polls the peers for the ID of a cluster that had none when this node joined. The cluster may get its
    /// ID before it has registered this node, and then treats this node as an unknown peer until this node
    /// presents the cluster ID in its handshake.
    pub(crate) async fn learn_cluster_id(&self) {
        // A node that has received the catalog learns the ID from there.
        let needs_cluster_id =
            || self.cluster.identity.get().is_none() && self.cluster.catalog_state().nodes().next().is_none();
        while needs_cluster_id() {
            sleep(CLUSTER_ID_POLL_INTERVAL).await;
            if !needs_cluster_id() {
                return;
            }
            let answers = self.query_peers().await;
            let cluster = answers.into_values().find_map(|answer| answer.ok()?.cluster);
            if let Some(cluster) = cluster
                && let Err(error) = self.persist_cluster_identity(cluster).await
            {
                tracing::warn!(why = error, "failed to store the cluster ID");
            }
        }
    }

    /// Persists the identity of this node's cluster, and presents it to peers from then on.
    pub(crate) async fn persist_cluster_identity(&self, cluster: ClusterIdentity) -> Result<(), String> {
        let (directory, identity) = (self.opener.directory.clone(), cluster.clone());
        run_blocking(move || directory.join(&identity)).await?;
        let _ = self.cluster.identity.set(cluster);
        Ok(())
    }
}
