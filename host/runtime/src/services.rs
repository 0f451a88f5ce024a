//! What the workers of a node share.

use crate::{
    LiveConfig,
    applying::Workers,
    control::Control,
    metrics::Metrics,
    peers::Attesting,
    quotas::Meters,
    requests::Waiters,
    shard::{ShardInbox, StorageHealth},
    traces::Traces,
};
use quorate_consensus::ClockReport;
use quorate_transport::Background;
use quorate_types::NodeId;
use std::sync::Arc;
use tokio::sync::watch;

/// The ways from a worker back to the shard and to those who wait. Clones are the same.
#[derive(Clone)]
pub(crate) struct Services {
    /// This node.
    pub(crate) node: NodeId,
    /// The configuration in effect.
    pub(crate) config: LiveConfig,
    /// The shard's inbox.
    pub(crate) inbox: Arc<ShardInbox>,
    /// Who waits for what.
    pub(crate) waiters: Arc<Waiters>,
    /// Takes what replicas have noted, for their leaders on other nodes.
    pub(crate) attesting: Attesting,
    /// Says that a replica has come to lead its group.
    pub(crate) leading: Arc<watch::Sender<()>>,
    /// The wall clocks of the cluster.
    pub(crate) clocks: Arc<watch::Sender<ClockReport>>,
    /// What the node decides.
    pub(crate) control: Arc<Control>,
    /// Whether the node may promise anything.
    pub(crate) health: Arc<StorageHealth>,
    /// What is counted and measured.
    pub(crate) metrics: Arc<Metrics>,
    /// The traces that go over the node.
    pub(crate) traces: Arc<Traces>,
    /// What tenants use in a second.
    pub(crate) meters: Arc<Meters>,
    /// The threads that do the work of all replicas.
    pub(crate) workers: Arc<Workers>,
    /// Runs what may take long, such as reading the log back.
    pub(crate) runtime: tokio::runtime::Handle,
    /// Runs what keeps a core busy while no command waits for it.
    pub(crate) background: Arc<Background>,
}

crate::thread_safety::threads_share!(Services {
    node,
    config,
    inbox,
    waiters,
    attesting,
    leading,
    clocks,
    control,
    health,
    metrics,
    traces,
    meters,
    workers,
    runtime,
    background
});
