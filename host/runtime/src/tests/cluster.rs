//! Provides an in-process test cluster, in which each node has its own directory and its own loopback port.

use crate::{
    AppliedCommand, Consistency, CreateGroup, Deadline, GroupView, NodeConfig, NodeHandle, ReplicaState,
    ReplicaView, RequestError, RunningNode, peers::PeerReceiver, replicas::Registry,
};
use bytes::Bytes;
use quorate_catalog::{Action, Allowed, AuthContext, Caller, CatalogState, Principal};
use quorate_consensus::{Command, Ticket};
use quorate_machine::Engine;
use quorate_node::applying::ApplyInput;
use quorate_replica::{
    ports::{GroupLimits, Outcome},
    tables::{OpenedSession, SessionAnswer},
};
use quorate_types::{
    CheckpointMode, GroupId, GroupName, GroupPlacement, NodeId, PlacementMode, PluginReference,
};
use std::{future::Future, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};
use tempfile::TempDir;
use tokio::{
    net::{TcpListener, TcpSocket},
    task::JoinHandle,
};
use tokio_stream::wrappers::TcpListenerStream;
use tokio_util::sync::CancellationToken;

/// A timeout that is long enough for the slowest machine. Passing tests never wait for it to expire.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The idle timeout of the tests' sessions.
const SESSION_TIMEOUT_MS: u64 = 60_000;

pub(super) fn test_deadline() -> Deadline {
    Deadline::after(TEST_TIMEOUT)
}

pub(super) fn name(text: &str) -> GroupName {
    text.parse().expect("a name")
}

/// Returns a group name that has passed authorization, as in a cluster that requires no tokens.
pub(super) fn allowed(text: &str) -> Allowed<GroupName> {
    let anonymous = Caller { principal: Principal::Anonymous, address: None };
    let allowed =
        CatalogState::default().allow(&anonymous, Action::Submit, name(text), &AuthContext::default());
    allowed.expect("no token is required")
}

pub(super) fn reference(text: &str) -> PluginReference {
    text.parse().expect("a reference")
}

pub(super) fn command(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

struct RunningServer {
    node: RunningNode,
    stop_server: CancellationToken,
    server: JoinHandle<()>,
}

struct NodeSlot {
    directory: TempDir,
    address: SocketAddr,
    /// Reserves the node's port while the node is stopped.
    port: Option<TcpSocket>,
    running: Option<RunningServer>,
}

/// A test cluster of the nodes 1 to n.
pub(super) struct Cluster {
    slots: Vec<NodeSlot>,
    configure: fn(&mut NodeConfig),
}

impl Cluster {
    /// Creates a cluster whose nodes are not started yet.
    pub(super) async fn stopped(nodes: usize, configure: fn(&mut NodeConfig)) -> Self {
        let mut slots = Vec::new();
        for _ in 0..nodes {
            let port = TcpSocket::new_v4().expect("a socket");
            port.set_reuseaddr(true).expect("the socket is unbound");
            port.bind(([127, 0, 0, 1], 0).into()).expect("a port");
            let address = port.local_addr().expect("an address");
            let directory = TempDir::new().expect("a temporary directory");
            slots.push(NodeSlot { directory, address, port: Some(port), running: None });
        }
        if !cfg!(target_os = "linux") {
            // On other platforms, a node could not listen on a port that this socket has bound.
            slots.iter_mut().for_each(|slot| drop(slot.port.take()));
        }
        Self { slots, configure }
    }

    /// Creates a cluster, and starts all its nodes.
    pub(super) async fn start(nodes: usize) -> Self {
        Self::start_with(nodes, |_| {}).await
    }

    pub(super) async fn start_with(nodes: usize, configure: fn(&mut NodeConfig)) -> Self {
        let mut cluster = Self::stopped(nodes, configure).await;
        for node_number in 1..=nodes {
            cluster.start_node(node_number).await;
        }
        cluster
    }

    fn config(&self, node_number: usize) -> NodeConfig {
        let initial_nodes =
            self.slots.iter().zip(1..).map(|(slot, node)| (NodeId(node), slot.address.to_string())).collect();
        let node = node_id(node_number);
        let mut config = NodeConfig::new(
            "test",
            node,
            self.slots[node_number - 1].directory.path().join("data"),
            initial_nodes,
        );
        config.consensus_threads = 4;
        config.initial_placement_mode = PlacementMode::Advise;
        config.election_timeout = Duration::from_millis(400);
        config.heartbeat_interval = Duration::from_millis(50);
        // All nodes of all tests share the address space of one process.
        config.plugin_instances_max = 256;
        (self.configure)(&mut config);
        config
    }

    /// Returns the number of live plugin instances on a node.
    pub(super) fn instances(&self, node_number: usize) -> u32 {
        self.engine(node_number).instances()
    }

    pub(super) fn engine(&self, node_number: usize) -> Engine {
        self.running_node(node_number).engine().clone()
    }

    pub(super) fn registry(&self, node_number: usize) -> &Registry {
        self.running_node(node_number).registry()
    }

    /// Returns a node's handler of inbound peer traffic.
    pub(super) fn receiver(&self, node_number: usize) -> &Arc<PeerReceiver> {
        self.running_node(node_number).receiver()
    }

    fn running_node(&self, node_number: usize) -> &RunningNode {
        &self.slots[node_number - 1].running.as_ref().expect("the node is running").node
    }

    /// Makes a group release all its instances on a node, as if it had hibernated.
    pub(super) fn release_instances(&self, node_number: usize, group: GroupId) {
        let registry = self.registry(node_number);
        registry.get(group).expect("the replica exists").apply(ApplyInput::Hibernated);
    }

    /// Stops a node's replica, as a node-side failure such as a disk error would.
    pub(super) fn stop_replica(&self, node_number: usize, group: GroupId) {
        let registry = self.registry(node_number);
        let stop = ApplyInput::Failed("stopped by the test".to_owned());
        registry.get(group).expect("the replica exists").apply(stop);
    }

    /// Whether a memory machine's latest snapshot on a node was saved in the background. Such a snapshot is
    /// recognized by the log entries that it includes after the saved state.
    pub(super) fn was_saved_in_background(&self, node_number: usize, group: GroupId) -> bool {
        let registry = self.registry(node_number);
        let snapshots = registry.get(group).expect("the replica exists").shared.snapshots.clone();
        snapshots.latest().expect("a snapshot").header.tail.is_some()
    }

    /// Returns the checkpoint mode of a node's replica.
    pub(super) fn checkpoint_mode(&self, node_number: usize, group: GroupId) -> CheckpointMode {
        let registry = self.registry(node_number);
        registry.get(group).expect("the replica exists").shared.checkpoint_mode()
    }

    pub(super) fn data_directory(&self, node_number: usize) -> PathBuf {
        self.config(node_number).data_directory
    }

    /// Starts or restarts a node.
    pub(super) async fn start_node(&mut self, node_number: usize) {
        let config = self.config(node_number);
        let slot = &mut self.slots[node_number - 1];
        let listener = TcpListener::bind(slot.address).await.expect("the node's port is free");
        let node = RunningNode::start(config).await.expect("the node starts");
        let stop_server = CancellationToken::new();
        let serving = tonic::transport::Server::builder()
            .add_service(node.peer_service())
            .serve_with_incoming_shutdown(
                TcpListenerStream::new(listener),
                stop_server.clone().cancelled_owned(),
            );
        let server = tokio::spawn(async move { serving.await.expect("the server works") });
        slot.running = Some(RunningServer { node, stop_server, server });
    }

    /// Shuts a node down gracefully.
    pub(super) async fn stop(&mut self, node_number: usize) {
        let RunningServer { node, stop_server, server } =
            self.slots[node_number - 1].running.take().expect("the node is running");
        node.shut_down().await;
        stop_server.cancel();
        server.await.expect("the server ends");
    }

    /// Stops a node abruptly, which is as close to a crash as one process can get.
    pub(super) async fn halt(&mut self, node_number: usize) {
        let RunningServer { node, stop_server, server } =
            self.slots[node_number - 1].running.take().expect("the node is running");
        node.halt().await;
        stop_server.cancel();
        server.await.expect("the server ends");
    }

    /// Deletes the data directory of a stopped node.
    pub(super) fn wipe(&self, node_number: usize) {
        let data = self.slots[node_number - 1].directory.path().join("data");
        std::fs::remove_dir_all(data).expect("the data directory is removed");
    }

    pub(super) async fn stop_all(&mut self) {
        for node_number in 1..=self.slots.len() {
            if self.slots[node_number - 1].running.is_some() {
                self.stop(node_number).await;
            }
        }
    }

    pub(super) fn node(&self, node_number: usize) -> NodeHandle {
        self.slots[node_number - 1].running.as_ref().expect("the node is running").node.handle()
    }

    pub(super) fn running_nodes(&self) -> Vec<usize> {
        (1..=self.slots.len()).filter(|node_number| self.slots[node_number - 1].running.is_some()).collect()
    }

    /// Uploads a plugin, and creates a group that runs it.
    pub(super) async fn create_group(&self, group: &str, plugin: Bytes) -> GroupView {
        let (node, reference) = (self.node(self.running_nodes()[0]), reference(&format!("{group}@1")));
        let published = (reference.clone(), plugin);
        // Both calls are safe to retry if the catalog's leader loses its leadership before it responds.
        wait_until("the plugin is published", || async {
            let (reference, plugin) = published.clone();
            unless_outcome_unknown(node.plugins.upload(reference, plugin, test_deadline()).await)
        })
        .await;
        wait_until("the group is created", || async {
            unless_outcome_unknown(
                node.groups.create(create_request(group, &reference), test_deadline()).await,
            )
        })
        .await
    }

    /// Submits a command to the group's leader, and retries until it is answered. A session ensures that it
    /// is applied exactly once, even across a leader change.
    pub(super) async fn submit(&self, group: GroupId, text: &'static str) -> AppliedCommand {
        if self.slots.len() == 1 {
            // A single node cannot lose its leadership, so no session is needed.
            return self.submit_to_leader(group, &Command::new(command(text))).await;
        }
        let opened = self
            .submit_to_leader(group, &Command::OpenSession { timeout_ms: SESSION_TIMEOUT_MS, scope: 0 })
            .await
            .outcome;
        let Outcome::Session(SessionAnswer::Opened(OpenedSession { session, .. })) = opened else {
            panic!("expected a session, got {opened:?}")
        };
        let ticket = Some(Ticket { session, sequence: 1, answered_below: 1 });
        let submitted = self.submit_to_leader(group, &Command::ticketed(command(text), ticket)).await;
        self.submit_to_leader(group, &Command::CloseSession { session }).await;
        submitted
    }

    /// Submits a command to each running node in turn, until the leader answers. The command may be applied
    /// more than once.
    async fn submit_to_leader(&self, group: GroupId, command: &Command) -> AppliedCommand {
        wait_until("the group answers", || async {
            for node_number in self.running_nodes() {
                match self.node(node_number).requests.submit(group, command.clone(), test_deadline()).await {
                    Ok(submitted) => return Some(submitted),
                    Err(
                        RequestError::NotLeader { .. }
                        | RequestError::OutcomeUnknown { .. }
                        | RequestError::GroupNotReady { .. }
                        | RequestError::GroupNotFound { .. }
                        | RequestError::ReplicaFailed { .. },
                    ) => {}
                    Err(error) => panic!("{error}"),
                }
            }
            None
        })
        .await
    }

    /// Waits for a node to report itself as the group's leader, and returns that node.
    pub(super) async fn leader(&self, group: GroupId) -> usize {
        wait_until("the group has a leader", || async {
            for node_number in self.running_nodes() {
                let status = self.node(node_number).nodes.status().await.expect("a status");
                let is_leader = |replica: &&ReplicaView| {
                    replica.group == group && replica.role == crate::ReplicaRole::Leader
                };
                if status.replicas.iter().any(|replica| is_leader(&replica)) {
                    return Some(node_number);
                }
            }
            None
        })
        .await
    }

    /// Returns the view of a node's replica of a group.
    pub(super) async fn replica(&self, node_number: usize, group: GroupId) -> Option<ReplicaView> {
        let status = self.node(node_number).nodes.status().await.expect("a status");
        status.replicas.into_iter().find(|replica| replica.group == group)
    }

    /// Waits until node 1 is registered and its node list contains all running nodes.
    pub(super) async fn wait_until_registered(&self) {
        wait_until("all nodes are registered", || async {
            let nodes = &self.node(1).nodes;
            let is_registered = nodes.status().await.ok()?.registered;
            (is_registered && nodes.list().len() == self.running_nodes().len()).then_some(())
        })
        .await;
    }

    /// Waits until all running nodes have applied the group's whole log, and asserts that their digests
    /// match.
    pub(super) async fn converge(&self, group: GroupId) -> Vec<ReplicaView> {
        let replicas = wait_until("all replicas are at the same index", || async {
            let mut replicas = Vec::new();
            for node_number in self.running_nodes() {
                replicas.push(self.replica(node_number, group).await?);
            }
            let running = |replica: &ReplicaView| replica.state == ReplicaState::Running;
            let same = replicas.iter().all(|replica| {
                running(replica)
                    && replica.applied == replicas[0].applied
                    && replica.applied == replica.log_last
            });
            same.then_some(replicas)
        })
        .await;
        for replica in &replicas {
            assert_eq!(replica.digest, replicas[0].digest, "replicas differ: {replicas:#?}");
        }
        replicas
    }
}

fn node_id(node_number: usize) -> NodeId {
    NodeId(u64::try_from(node_number).expect("a small number"))
}

pub(super) fn create_request(group: &str, plugin: &PluginReference) -> CreateGroup {
    CreateGroup {
        sharding: None,
        name: name(group),
        plugin: plugin.clone(),
        replicas: None,
        nodes: Vec::new(),
        witnesses: 0,
        witness_nodes: Vec::new(),
        placement: GroupPlacement::default(),
        limits: GroupLimits::default(),
        omitted_limits: GroupLimits::BOUNDS.iter().map(|(name, _)| *name).collect(),
        freeze_after_traps: 0,
        checkpoints: CheckpointMode::Inline,
    }
}

/// Polls until `poll` returns a value. Panics with `condition` on timeout.
pub(super) async fn wait_until<T, F: Future<Output = Option<T>>>(
    condition: &str,
    mut poll: impl FnMut() -> F,
) -> T {
    let deadline = test_deadline();
    loop {
        if let Some(answer) = poll().await {
            return answer;
        }
        assert!(!deadline.remaining().is_zero(), "timed out waiting until {condition}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Unwraps a result, or returns `None` if its outcome is unknown.
fn unless_outcome_unknown<T>(answer: Result<T, RequestError>) -> Option<T> {
    match answer {
        Err(RequestError::OutcomeUnknown { .. }) => None,
        answer => Some(answer.expect("an answer")),
    }
}

/// Returns the bytes of a reply. Panics on any other outcome.
pub(super) fn reply(outcome: Outcome) -> Bytes {
    match outcome {
        Outcome::Reply(bytes) => bytes,
        other => panic!("expected a reply, got {other:?}"),
    }
}

/// Decodes the count from a reply of the counter plugin.
pub(super) fn count(outcome: Outcome) -> u64 {
    u64::from_le_bytes(reply(outcome)[..8].try_into().expect("8 bytes"))
}

/// Queries the counter plugin for its count and its number of `leader-start` callbacks. Retries while the
/// replica is still loading its plugin.
pub(super) async fn query_counter(node: &NodeHandle, group: GroupId, consistency: Consistency) -> (u64, u64) {
    let queried = wait_until("the replica is ready", || async {
        match node.requests.query(group, Bytes::new(), None, consistency, test_deadline()).await {
            Err(RequestError::GroupNotReady { .. }) => None,
            answered => Some(answered.expect("an answer")),
        }
    })
    .await;
    let answer = reply(queried.outcome);
    let read_u64 =
        |range: std::ops::Range<usize>| u64::from_le_bytes(answer[range].try_into().expect("8 bytes"));
    (read_u64(0..8), read_u64(8..16))
}
