//! What the parts of a node share.

use super::{StartError, disk::take_stock};
use crate::{
    LiveConfig, NodeConfig,
    applying::Workers,
    control::Control,
    metrics::Metrics,
    nodes::{ClientAddresses, Cluster, HeardTroubles, Standing},
    peers::Attesting,
    quotas::Meters,
    replicas::Registry,
    services::Services,
    shard::ShardInbox,
    traces::Traces,
};
use quorate_catalog::CatalogHandle;
use quorate_machine::Engine;
use quorate_node::control::{ControlPolicy, Controller, NodeIdentity};
use quorate_storage::{DataFolder, StorageError};
use quorate_tls::Certificates;
use quorate_transport::{PeerIdentity, PeerServer, PeersHandle};
use quorate_types::Security;
use std::sync::Arc;
use tokio::{runtime::Handle, sync::watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// What the parts are made of.
pub(super) struct Shared {
    pub(super) config: Arc<NodeConfig>,
    pub(super) folder: Arc<DataFolder>,
    pub(super) engine: Engine,
    pub(super) cluster: Arc<Cluster>,
    pub(super) peer_server: PeerServer,
    pub(super) services: Services,
    pub(super) registry: Arc<Registry>,
    /// Connections that there may be of clients and other nodes.
    pub(super) connections_max: usize,
    /// What the node has on its disk of the cluster's security.
    pub(super) security: Option<Security>,
    pub(super) certificates: Option<Arc<Certificates>>,
    /// Ends the node's tasks.
    pub(super) stopping: CancellationToken,
    pub(super) tasks: TaskTracker,
}

/// Starts the threads of the workers, and makes what these share.
pub(super) fn services(
    config: &Arc<NodeConfig>,
    folder: &DataFolder,
    engine: &Engine,
    traces: Traces,
    attesting: Attesting,
) -> Result<Services, StartError> {
    Ok(Services {
        node: config.node,
        config: LiveConfig::new(config.clone()),
        inbox: Arc::new(ShardInbox::new(config.shard_inbox_max).measuring(config.metrics_of_requests)),
        waiters: Arc::default(),
        attesting,
        leading: Arc::default(),
        clocks: Arc::default(),
        control: Arc::new(Control::new(controller(config, folder, engine)?)),
        runtime: Handle::current(),
        background: Arc::default(),
        health: Arc::default(),
        metrics: Arc::new(Metrics::new(config.metrics_of_requests)),
        traces: Arc::new(traces),
        meters: Arc::new(Meters::new(engine.memory_by_tenant().clone())),
        workers: Arc::new(Workers::start(config).map_err(StartError::Thread)?),
    })
}

/// The node's controller, with what it finds on the disk.
fn controller(config: &NodeConfig, folder: &DataFolder, engine: &Engine) -> Result<Controller, StorageError> {
    let identity = NodeIdentity {
        node: config.node,
        address: config.address.clone(),
        engine_fingerprint: engine.fingerprint().as_str().to_owned(),
        folder: folder.id(),
        cluster: config.cluster.clone(),
        listed: config.founders.iter().map(|founder| founder.0).collect(),
    };
    let policy =
        ControlPolicy { group_memory_bytes_max: engine.group_memory_bytes_max(), ..config.control() };
    Ok(Controller::new(identity, policy, take_stock(folder)?))
}

/// The cluster as a node knows it that has just started, and says so of itself.
pub(super) fn cluster(
    config: Arc<NodeConfig>,
    services: &Services,
    peers: PeersHandle,
    identity: &PeerIdentity,
) -> Cluster {
    Cluster {
        config,
        catalog: CatalogHandle::default(),
        peers,
        clocks: services.clocks.clone(),
        heard: HeardTroubles::default(),
        client_addresses: ClientAddresses::default(),
        runs: Default::default(),
        folder: identity.folder,
        member_of: identity.member_of.clone(),
        standing: watch::Sender::new(Standing::Outside("the node has just started".to_owned())),
    }
}
