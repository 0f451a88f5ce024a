//! Runs a cluster of the binary under test.

use crate::{Output, binary, quorate, sessions::IdleSessions, wait};
use quorate_cluster::Settings;
use quorate_proto::v1::{NodeStatusRequest, NodeStatusResponse, nodes_client::NodesClient};
use std::{
    env,
    ops::{Deref, DerefMut},
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
};
use tonic::transport::Channel;

/// An environment variable that gives a node a disk of 2 GiB, so that placement does not depend on how full
/// this machine's disk is.
pub const DISK_CAPACITY: (&str, &str) = ("QUORATE_CONFIG_PLACEMENT__DISK_CAPACITY_BYTES", "2147483648");

static USES_DEFAULT_THREADS: AtomicBool = AtomicBool::new(false);

/// The nodes of a test. Wraps [`quorate_cluster::Cluster`], which starts and stops the processes, and adds
/// test helpers.
#[derive(Debug)]
pub struct Cluster {
    processes: quorate_cluster::Cluster,
    pub(crate) idle_sessions: IdleSessions,
}

impl Deref for Cluster {
    type Target = quorate_cluster::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.processes
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.processes
    }
}

impl Cluster {
    /// Gives all later clusters of this process the default number of consensus threads and the default disk
    /// capacity, as benchmarks need. Otherwise nodes have four threads and [`DISK_CAPACITY`] on any machine.
    /// `QUORATE_DEFAULT_THREADS=1` has the same effect, for testing an earlier release.
    pub fn use_default_threads() {
        USES_DEFAULT_THREADS.store(true, Ordering::Relaxed);
    }

    /// Starts three nodes, and waits until they all know each other.
    pub async fn start() -> Self {
        Self::start_with(Settings::default()).await
    }

    /// Starts a cluster with the given settings, and waits until it is ready.
    pub async fn start_with(settings: Settings) -> Self {
        Self::start_binary(&binary(), settings).await
    }

    /// Like [`Cluster::start_with`], but the nodes run `binary`.
    ///
    /// # Panics
    /// If the cluster does not become ready.
    pub async fn start_binary(binary: &Path, settings: Settings) -> Self {
        let mut cluster = Self::prepare(&settings);
        (1..=settings.nodes).for_each(|id| cluster.node_mut(id).set_binary(binary));
        cluster.start_initial_nodes().unwrap_or_else(|error| panic!("{error}"));
        cluster.ready().await;
        cluster
    }

    /// Creates the directories and configuration files of a cluster, without starting its nodes.
    ///
    /// # Panics
    /// If they cannot be written.
    #[must_use]
    pub fn prepare(settings: &Settings) -> Self {
        let cluster = quorate_cluster::Cluster::prepare("end-to-end", &binary(), settings);
        let mut processes = cluster.unwrap_or_else(|error| panic!("{error}"));
        if !USES_DEFAULT_THREADS.load(Ordering::Relaxed) && env::var_os("QUORATE_DEFAULT_THREADS").is_none() {
            for id in 1..=settings.nodes {
                let node = processes.node_mut(id);
                node.set_variable_for_binary("QUORATE_CONFIG_LIMITS__CONSENSUS_THREADS", "4");
                if !settings.configuration.contains("disk_capacity_bytes") {
                    node.set_variable_for_binary(DISK_CAPACITY.0, DISK_CAPACITY.1);
                }
            }
        }
        Self { processes, idle_sessions: IdleSessions::default() }
    }

    /// Waits until every running node is registered, is in contact with the other running nodes, and knows
    /// the catalog's leader.
    ///
    /// # Panics
    /// If a node exits, or the wait exceeds [`wait::WAIT_TIMEOUT`].
    pub async fn ready(&self) {
        self.processes.ready().await.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Returns the status that a node reports about itself.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn status(&self, id: u64) -> Result<NodeStatusResponse, String> {
        let mut client = NodesClient::new(channel(self.node(id).address()).await?);
        Ok(client
            .status(NodeStatusRequest::default())
            .await
            .map_err(|status| status.to_string())?
            .into_inner())
    }

    /// Waits until a node has logged `text` since its last start. The wait is needed because a separate
    /// thread writes the log.
    ///
    /// # Panics
    /// If the text never appears.
    pub async fn wait_for_log(&self, node: u64, text: &str) {
        wait::until(&format!("node {node} has logged {text:?}"), async || {
            let log = self.node(node).log();
            if log.contains(text) { Ok(()) } else { Err(log) }
        })
        .await;
    }

    /// Opens a gRPC channel to one node.
    ///
    /// # Panics
    /// If the node cannot be reached.
    pub async fn channel(&self, id: u64) -> Channel {
        wait::until(&format!("node {id} can be reached"), || channel(self.node(id).address())).await
    }

    /// Runs `quorate` against all nodes.
    #[must_use]
    pub fn quorate(&self, arguments: &[&str]) -> Output {
        self.quorate_with_input(arguments, "")
    }

    /// Runs `quorate` against all nodes, with `input` on standard input.
    #[must_use]
    pub fn quorate_with_input(&self, arguments: &[&str], input: &str) -> Output {
        quorate(&self.addresses().join(","), arguments, input)
    }
}

async fn channel(address: &str) -> Result<Channel, String> {
    let endpoint = Channel::from_shared(format!("http://{address}")).map_err(|error| error.to_string())?;
    endpoint.connect().await.map_err(|error| format!("{address}: {error}"))
}
