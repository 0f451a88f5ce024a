//! What a running node offers to whoever serves its API.

use crate::{
    LiveConfig, Reloader,
    backups::Backups,
    groups::Groups,
    imports::Imports,
    leadership::Leadership,
    members::Members,
    metrics::{Family, NodeMetrics},
    monitor::Monitor,
    nodes::Nodes,
    placement::Placement,
    plugins::PublishedPlugins,
    quotas::TenantQuotas,
    ranges::Ranges,
    requests::Requests,
    rights::{Rights, Tenants},
    routing::Routing,
    traces::Traces,
    versions::Versions,
    watches::Watches,
};
use quorate_tls::Certificates;
use std::sync::Arc;

/// A running node. Each part answers calls of one kind.
pub struct Node {
    /// The configuration in effect.
    pub config: LiveConfig,
    /// Applies a changed configuration.
    pub reloader: Reloader,
    /// Commands, queries, events and snapshots of groups.
    pub requests: Arc<Requests>,
    /// Resolves names and routing keys.
    pub routing: Routing,
    /// Watches of groups' events.
    pub watches: Watches,
    /// Groups: created, found, shown and deleted.
    pub groups: Arc<Groups>,
    /// The ranges of sharded groups.
    pub ranges: Ranges,
    /// Restores and forks.
    pub imports: Imports,
    /// Exports of groups, logs and plugins.
    pub backups: Backups,
    /// The members of groups.
    pub members: Members,
    /// The leaders of groups.
    pub leadership: Leadership,
    /// The placement driver.
    pub placement: Arc<Placement>,
    /// The versions that groups run.
    pub versions: Versions,
    /// Published plugins.
    pub plugins: PublishedPlugins,
    /// The nodes of the cluster.
    pub nodes: Nodes,
    /// What the node has counted and measured.
    pub metrics: Arc<NodeMetrics>,
    /// Summaries of the local replicas, for the cluster-wide views.
    pub monitor: Monitor,
    /// The traces that go over the node.
    pub traces: Arc<Traces>,
    /// Who may do what.
    pub rights: Arc<Rights>,
    /// Tenants and tokens.
    pub tenants: Tenants,
    /// What it shows over TLS, if it speaks that.
    pub certificates: Option<Arc<Certificates>>,
    /// What tenants use, and may.
    pub quotas: Arc<TenantQuotas>,
}

crate::thread_safety::threads_share!(Node {
    config,
    reloader,
    requests,
    routing,
    watches,
    groups,
    ranges,
    backups,
    imports,
    members,
    leadership,
    placement,
    versions,
    plugins,
    nodes,
    metrics,
    monitor,
    traces,
    rights,
    tenants,
    certificates,
    quotas
});

/// A running node, cheap to clone.
pub type NodeHandle = Arc<Node>;

impl Node {
    /// What `write` makes of all metrics of this node; none: it panicked. With many groups that takes a core for tens
    /// of milliseconds, so a thread does it that gives way to commands.
    pub async fn write_metrics<T: Send + 'static>(
        self: &Arc<Self>,
        write: impl FnOnce(Vec<Family>) -> T + Send + 'static,
    ) -> Option<T> {
        self.metrics.clone().write(write).await
    }
}
