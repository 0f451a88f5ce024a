//! Defines the handles that the components of a node share.

use super::disk::scan_replicas;
use crate::{
    LiveConfig, NodeConfig,
    attestations::AttestationSender,
    cluster::{ClientAddresses, Cluster, JoinState, PeerProblems},
    controller::ControllerHandle,
    counters::Metrics,
    health::StorageHealth,
    inbox::RaftInbox,
    meters::Meters,
    pool::Workers,
    replicas::{NewSenders, Registry},
    traces::Traces,
    waiters::Waiters,
};
use quorate_catalog::CatalogHandle;
use quorate_machine::Engine;
use quorate_node::control::{ControlPolicy, Controller, NodeIdentity};
use quorate_node::placement::Reporter;
use quorate_storage::{DataDirectory, StorageError};
use quorate_tls::Certificates;
use quorate_transport::{Background, PeerIdentity, PeerServer, PeersHandle};
use quorate_types::SecurityState;
use std::sync::Arc;
use tokio::{runtime::Handle, sync::watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The handles from which the node's components are built. Only the `start` module sees all of them: each
/// component gets those that it uses.
pub(super) struct SharedHandles {
    pub(super) config: Arc<NodeConfig>,
    pub(super) directory: Arc<DataDirectory>,
    pub(super) engine: Engine,
    pub(super) cluster: Arc<Cluster>,
    pub(super) peer_server: PeerServer,
    pub(super) live_config: LiveConfig,
    pub(super) inbox: Arc<RaftInbox>,
    pub(super) waiters: Arc<Waiters>,
    pub(super) attesting: AttestationSender,
    pub(super) elected: Arc<watch::Sender<()>>,
    pub(super) new_senders: Arc<NewSenders>,
    pub(super) control: Arc<ControllerHandle>,
    pub(super) health: Arc<StorageHealth>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) traces: Arc<Traces>,
    pub(super) meters: Arc<Meters>,
    pub(super) workers: Arc<Workers>,
    pub(super) runtime: Handle,
    pub(super) background: Arc<Background>,
    pub(super) registry: Arc<Registry>,
    /// The limit on client and peer connections combined.
    pub(super) connections_max: usize,
    /// The authentication mode that is stored in the data directory, if any.
    pub(super) security: Option<SecurityState>,
    pub(super) certificates: Option<Arc<Certificates>>,
    /// Cancelled to stop the node's tasks.
    pub(super) stopping: CancellationToken,
    pub(super) tasks: TaskTracker,
}

/// Creates the node's controller, with the replicas that are found on disk.
pub(super) fn new_controller(
    config: &NodeConfig,
    directory: &DataDirectory,
    engine: &Engine,
) -> Result<Controller, StorageError> {
    let identity = NodeIdentity {
        node: config.node,
        address: config.address.clone(),
        engine_fingerprint: engine.fingerprint().as_str().to_owned(),
        directory: directory.id(),
        cluster: config.cluster.clone(),
        labels: config.labels.clone(),
        configured_nodes: config.initial_nodes.iter().map(|initial_node| initial_node.0).collect(),
    };
    let policy =
        ControlPolicy { group_memory_bytes_max: engine.group_memory_bytes_max(), ..config.control_policy() };
    Ok(Controller::new(identity, policy, scan_replicas(directory)?))
}

/// Creates the initial cluster state of a node that has just started with `identity`.
pub(super) fn new_cluster(config: Arc<NodeConfig>, peers: PeersHandle, identity: &PeerIdentity) -> Cluster {
    Cluster {
        config,
        catalog: CatalogHandle::default(),
        peers,
        clocks: Arc::default(),
        peer_problems: PeerProblems::default(),
        client_addresses: ClientAddresses::default(),
        incarnations: Default::default(),
        reporter: Reporter::new(identity.incarnation).into(),
        directory: identity.directory,
        identity: identity.cluster_identity.clone(),
        join_state: watch::Sender::new(JoinState::NotJoined("the node has just started".to_owned())),
    }
}
