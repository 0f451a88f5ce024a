//! Some nodes that know each other.

use crate::{
    ClusterError, Node,
    certificates::Certificates,
    ports::Ports,
    wait::{self, PATIENCE},
};
use quorate_client::{Client, ClientConfig, ClientError};
use std::{
    fmt::Write,
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};
use tempfile::TempDir;

/// How long a question to one node may take before it is asked again.
const QUESTION_DEADLINE: Duration = Duration::from_secs(2);
/// The longest wait before a node that did not answer is asked again.
const QUESTION_WAIT_MAX: Duration = Duration::from_millis(100);

/// How a cluster differs from the default.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How many nodes, at most nine.
    pub nodes: u64,
    /// How many of them found the cluster; the others are not started with it, and join. Without it, all do.
    pub founders: Option<u64>,
    /// What is added to every node's configuration, such as `[snapshots]`.
    pub configuration: String,
    /// Whether nodes speak TLS alone.
    pub encrypted: bool,
    /// Whether the placement driver acts, as it does in production. By default it only advises, so that no leader or
    /// replica moves unexpectedly during a slow run.
    pub placement_acts: bool,
    /// The values of the `zone` label, assigned to the nodes in rotation. If empty, nodes have no labels.
    pub zones: Vec<&'static str>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            nodes: 3,
            founders: None,
            configuration: String::new(),
            encrypted: false,
            placement_acts: false,
            zones: Vec::new(),
        }
    }
}

/// Some nodes, numbered from 1, under one temporary folder that goes with them.
#[derive(Debug)]
pub struct Cluster {
    // Dropped in this order: the processes end before others may have their ports, or their folder goes.
    nodes: Vec<Node>,
    ports: Ports,
    folder: TempDir,
    founders: u64,
    /// What they show, if they speak TLS.
    certificates: Option<Certificates>,
}

impl Cluster {
    /// The folders and configurations of a cluster of this name, whose nodes will run this `quorate` and are
    /// not started yet.
    ///
    /// # Errors
    /// When there is no room for them, or no port is free.
    pub fn prepare(name: &str, binary: &Path, settings: &Settings) -> Result<Self, ClusterError> {
        let folder = TempDir::with_prefix(format!("quorate-{name}-")).map_err(ClusterError::Folder)?;
        let ports = Ports::claim().map_err(ClusterError::Ports)?;
        let founders = settings.founders.unwrap_or(settings.nodes);
        let mut founding = String::new();
        for id in 1..=founders {
            let address = ports.address(id);
            write!(founding, "\n[[nodes]]\nid = {id}\naddress = \"{address}\"\n")
                .expect("a string takes all");
        }
        let made = settings.encrypted.then(|| Certificates::make(folder.path(), name, settings.nodes));
        let certificates = made.transpose()?;
        let prepare = |id| {
            let tls = certificates.as_ref().map_or_else(String::new, |made| made.section(id));
            let address = ports.address(id);
            let advertised =
                if id > founders { format!("advertise = \"{address}\"\n") } else { String::new() };
            let configuration = format!(
                "cluster = \"{name}\"\nnode = {id}\n{advertised}folder = {:?}\n{founding}\n{}\n{tls}",
                folder.path().join(format!("node-{id}/data")),
                settings.configuration
            );
            Node::prepare(id, address, binary, folder.path(), &configuration)
        };
        let mut nodes: Vec<_> = (1..=settings.nodes).map(prepare).collect::<Result<_, _>>()?;
        if !settings.placement_acts && has_placement_driver(binary) {
            for node in &mut nodes {
                node.set_variable_for_binary("QUORATE_CONFIG_PLACEMENT__INITIAL_MODE", "advise");
            }
        }
        for (node, zone) in nodes.iter_mut().zip(settings.zones.iter().cycle()) {
            node.set_variable_for_binary("QUORATE_CONFIG_PLACEMENT__LABELS", &format!("zone={zone}"));
        }
        Ok(Self { nodes, ports, folder, founders, certificates })
    }

    /// Starts the nodes that found the cluster; does not wait for anything.
    ///
    /// # Errors
    /// When one cannot be started.
    pub fn start_founders(&mut self) -> Result<(), ClusterError> {
        let founders = self.founders;
        self.nodes.iter_mut().filter(|node| node.id() <= founders).try_for_each(Node::try_start)
    }

    /// Waits until every node that runs is registered, hears the others that run and knows the catalog's leader.
    ///
    /// # Errors
    /// When one ends by itself, or that takes longer than [`PATIENCE`].
    pub async fn ready(&self) -> Result<(), ClusterError> {
        let clients = self.client_each();
        let running: Vec<_> = self.nodes.iter().zip(&clients).filter(|(node, _)| node.is_running()).collect();
        wait::until("all nodes are connected", PATIENCE, async || {
            if let Err(ended) = running.iter().try_for_each(|(node, _)| node.check_alive()) {
                return Ok(Err(ended));
            }
            for (node, (_, client)) in &running {
                is_ready(client, running.len()).await.map_err(|why| format!("node {}: {why}", node.id()))?;
            }
            Ok(Ok(()))
        })
        .await?
    }

    /// A client of each node that asks that one only and does not wait long for it, by the node's number.
    #[must_use]
    pub fn client_each(&self) -> Vec<(u64, Client)> {
        let config = ClientConfig {
            deadline: QUESTION_DEADLINE,
            backoff_max: QUESTION_WAIT_MAX,
            ..ClientConfig::default()
        };
        let client = |node: &Node| self.client_of(&[node.address().to_owned()], config);
        let client = |node: &Node| (node.id(), client(node).expect("an address of ours"));
        self.nodes.iter().map(client).collect()
    }

    /// A client of all nodes, which connects when it is first used.
    ///
    /// # Errors
    /// When the configuration cannot be used.
    pub fn client(&self, config: ClientConfig) -> Result<Client, ClientError> {
        self.client_of(&self.addresses(), config)
    }

    fn client_of(&self, addresses: &[String], config: ClientConfig) -> Result<Client, ClientError> {
        let client = Client::lazy(addresses, config)?;
        if let Some(certificates) = &self.certificates {
            client.replace_authorities(certificates.authority.as_bytes())?;
        }
        Ok(client)
    }

    /// The file with the authority of the nodes, if they speak TLS.
    #[must_use]
    pub fn authorities(&self) -> Option<PathBuf> {
        self.certificates.as_ref().map(Certificates::authorities)
    }

    /// A node by its number.
    ///
    /// # Panics
    /// When there is none.
    #[must_use]
    pub fn node(&self, id: u64) -> &Node {
        self.nodes.iter().find(|node| node.id() == id).expect("a node of the cluster")
    }

    /// The same, to do something to it.
    ///
    /// # Panics
    /// When there is none.
    pub fn node_mut(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id() == id).expect("a node of the cluster")
    }

    /// Has a node listen elsewhere from its next start on: at the address that a node of this number would
    /// have. Only its own file says so.
    ///
    /// # Panics
    /// When its file cannot be written.
    pub fn move_node(&mut self, id: u64, place: u64) {
        let address = self.ports.address(place);
        self.node_mut(id).move_to(address);
    }

    /// A node that lives in a copy of the data folder of this one, as on another machine: at the address that a
    /// node of the number `place` would have. It is none of the cluster's nodes.
    ///
    /// # Panics
    /// When that node runs, or its folder cannot be copied.
    #[must_use]
    pub fn copy_node(&self, id: u64, place: u64) -> Node {
        let below = self.folder.path().join("copies");
        fs::create_dir_all(&below).expect("there is room for another folder");
        self.node(id).copy(&below, self.ports.address(place))
    }

    /// All nodes.
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The addresses of all nodes.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.address().to_owned()).collect()
    }

    /// The folder that goes with the cluster.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Has the folder stay when the cluster goes.
    pub fn keep_folder(&mut self) {
        self.folder.disable_cleanup(true);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if thread::panicking() {
            self.nodes.iter().for_each(Node::show_logs);
        }
    }
}

/// Benchmarks also run earlier builds, which reject unknown keys. A binary that cannot run fails when it is started.
fn has_placement_driver(binary: &Path) -> bool {
    let help = Command::new(binary).args(["serve", "--help"]).output();
    help.is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains("initial_mode"))
}

async fn is_ready(client: &Client, nodes: usize) -> Result<(), String> {
    let status = client.node_status().await.map_err(|error| error.message)?;
    if !status.registered {
        return Err("it is not registered".to_owned());
    }
    if status.catalog_leader_node == 0 {
        return Err("the catalog has no known leader".to_owned());
    }
    let known = client.list_nodes().await.map_err(|error| error.message)?.nodes;
    let heard = known.iter().filter(|node| node.reachable).count();
    if heard < nodes { Err(format!("it can reach {heard} of {nodes} nodes")) } else { Ok(()) }
}
