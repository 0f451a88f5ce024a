//! Decides whether a node with an empty data directory bootstraps a new cluster or joins an existing one.
//!
//! A bootstrap needs all nodes in the configuration, so that two partitions never create a cluster each.
//! Every node decides independently, and all reach the same result: after a node has learned the data
//! directory IDs of all others, it must confirm in a second round that none of them belongs to a cluster. A
//! node that had bootstrapped another cluster by then would report it. If any listed node belongs to a
//! cluster, this node joins that cluster.

use quorate_types::{ClusterId, ClusterIdentity, DirectoryId, DiscoveryReply, NodeId, RegistrationStatus};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The bootstrap state of a node that does not belong to a cluster yet.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    cluster: String,
    node: NodeId,
    directory: DirectoryId,
    /// The nodes in the configuration. A node that is only meant to join is not among them.
    listed: BTreeSet<NodeId>,
    /// The data directory IDs of all listed nodes, if none of them belonged to a cluster in the previous
    /// round.
    previous_directories: Option<BTreeMap<NodeId, DirectoryId>>,
}

/// The responses of the other listed nodes in one round.
pub type ProbeResponses = BTreeMap<NodeId, Result<DiscoveryReply, ProbeError>>;

/// The reason why a listed node has not responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeError {
    /// The node is unreachable, or refuses this node. The message names the node.
    Unreachable(String),
    /// The node runs an older version, which lacks the bootstrap protocol.
    Outdated,
}

/// The next action after a round of responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// Query the other nodes again immediately.
    ProbeAgain,
    /// Query the other nodes again after a delay.
    Wait(BootstrapWait),
    /// The node now belongs to this cluster, which it has bootstrapped if it is an initial node. `None` means
    /// that it joins a cluster that has no ID yet.
    Join(Option<ClusterIdentity>),
    /// The cluster knows this node with a different data directory.
    DirectoryLost {
        /// The peer that reported the different data directory.
        reporter: NodeId,
    },
    /// The node has been removed from the cluster.
    Removed {
        /// The peer that reported the removal.
        reporter: NodeId,
    },
}

/// The reason why a node can neither bootstrap nor join a cluster yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapWait {
    /// These nodes have not responded, each with the error.
    Unreachable(BTreeMap<NodeId, String>),
    /// These nodes must be upgraded first.
    Outdated(Vec<NodeId>),
    /// Another node's configuration lists different nodes.
    NodeListMismatch {
        node: NodeId,
        /// The nodes in that node's configuration.
        theirs: BTreeSet<NodeId>,
        /// The nodes in the local configuration.
        ours: BTreeSet<NodeId>,
    },
    /// These two listed nodes belong to different clusters.
    TwoClusters([(NodeId, ClusterId); 2]),
    /// These nodes have not yet bootstrapped the cluster that this node is to join.
    NotBootstrapped(Vec<NodeId>),
}

fn format_nodes<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}

impl fmt::Display for BootstrapWait {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(nodes) => {
                let reasons = nodes.values().map(String::as_str).collect::<Vec<_>>();
                write!(formatter, "not all nodes listed in [[nodes]] are reachable: {}", reasons.join("; "))
            }
            Self::Outdated(nodes) => {
                write!(formatter, "node {} runs an older version: upgrade it first", format_nodes(nodes))
            }
            Self::NodeListMismatch { node, theirs, ours } => write!(
                formatter,
                "[[nodes]] lists {} on node {node}, but {} on this node: use the same list on all nodes",
                format_nodes(theirs),
                format_nodes(ours)
            ),
            Self::TwoClusters([(one, first), (other, second)]) => write!(
                formatter,
                "node {one} belongs to cluster {first}, but node {other} belongs to cluster {second}: remove one \
                cluster's nodes from [[nodes]]"
            ),
            Self::NotBootstrapped(nodes) => {
                write!(
                    formatter,
                    "node {} does not yet belong to a cluster that this node could join",
                    format_nodes(nodes)
                )
            }
        }
    }
}

impl Bootstrap {
    /// Creates the state of a node that has just started. `cluster` is the cluster's name.
    #[must_use]
    pub fn new(cluster: String, node: NodeId, directory: DirectoryId, listed: BTreeSet<NodeId>) -> Self {
        Self { cluster, node, directory, listed, previous_directories: None }
    }

    /// Decides the next step from one round of responses. All other listed nodes must have been queried after
    /// the previous step.
    pub fn on_responses(&mut self, responses: &ProbeResponses) -> BootstrapStep {
        let previous = self.previous_directories.take();
        let probed =
            || responses.iter().filter_map(|(node, response)| Some((*node, response.as_ref().ok()?)));
        let mut members = probed().filter(|(_, probed)| probed.is_member).peekable();
        if members.peek().is_some() {
            return self.join(&members.collect::<Vec<_>>());
        }
        if let Some(wait) = self.wait_reason(responses) {
            return BootstrapStep::Wait(wait);
        }
        let others = probed().map(|(node, probed)| (node, probed.directory));
        let directories: BTreeMap<NodeId, DirectoryId> =
            others.chain([(self.node, self.directory)]).collect();
        if previous.as_ref() == Some(&directories) {
            let id = ClusterId::derive(&self.cluster, &directories);
            return BootstrapStep::Join(Some(ClusterIdentity { id, initial_nodes: directories }));
        }
        self.previous_directories = Some(directories);
        BootstrapStep::ProbeAgain
    }

    /// Returns the reason, if any, why nodes that belong to no cluster cannot bootstrap one yet.
    fn wait_reason(&self, responses: &ProbeResponses) -> Option<BootstrapWait> {
        let is_older = |(node, response): (&NodeId, &Result<DiscoveryReply, ProbeError>)| {
            matches!(response, Err(ProbeError::Outdated)).then_some(*node)
        };
        let older: Vec<NodeId> = responses.iter().filter_map(is_older).collect();
        if !older.is_empty() {
            return Some(BootstrapWait::Outdated(older));
        }
        let failure_of = |node: &NodeId| match responses.get(node) {
            Some(Ok(_)) => None,
            Some(Err(ProbeError::Unreachable(failure_of))) => Some((*node, failure_of.clone())),
            _ => Some((*node, format!("node {node} was not contacted"))),
        };
        let unreachable: BTreeMap<NodeId, String> =
            self.listed.iter().filter(|node| **node != self.node).filter_map(failure_of).collect();
        if !unreachable.is_empty() {
            return Some(BootstrapWait::Unreachable(unreachable));
        }
        if !self.listed.contains(&self.node) {
            return Some(BootstrapWait::NotBootstrapped(self.listed.iter().copied().collect()));
        }
        responses.iter().find_map(|(node, response)| {
            let theirs = response.as_ref().ok()?.configured_nodes.clone();
            let ours = self.listed.clone();
            (theirs != ours).then_some(BootstrapWait::NodeListMismatch { node: *node, theirs, ours })
        })
    }

    /// Decides how to join, given the listed nodes that already belong to a cluster.
    fn join(&self, members: &[(NodeId, &DiscoveryReply)]) -> BootstrapStep {
        let mut named = members.iter().filter_map(|(node, peer)| Some((*node, peer.cluster.as_ref()?)));
        let cluster = named.next();
        if let Some((one, first)) = cluster
            && let Some((other, second)) = named.find(|(_, other)| other.id != first.id)
        {
            return BootstrapStep::Wait(BootstrapWait::TwoClusters([(one, first.id), (other, second.id)]));
        }
        let reporter_of =
            |wanted| members.iter().find(|(_, peer)| peer.caller_status == wanted).map(|(node, _)| *node);
        if let Some(reporter) = reporter_of(RegistrationStatus::Removed) {
            return BootstrapStep::Removed { reporter };
        }
        let cluster = cluster.map(|(reporter, cluster)| (reporter, cluster.clone()));
        let initial_directory = cluster
            .as_ref()
            .and_then(|(reporter, cluster)| Some((*reporter, *cluster.initial_nodes.get(&self.node)?)));
        let reporter = reporter_of(RegistrationStatus::OtherDirectory).or_else(|| {
            initial_directory
                .filter(|(_, directory)| *directory != self.directory)
                .map(|(reporter, _)| reporter)
        });
        match reporter {
            Some(reporter) => BootstrapStep::DirectoryLost { reporter },
            None => BootstrapStep::Join(cluster.map(|(_, cluster)| cluster)),
        }
    }
}

#[cfg(test)]
mod tests;
