//! Decides whether a node with an empty data directory bootstraps a new cluster or joins an existing one.
//!
//! A bootstrap needs all nodes in the configuration, so that two partitions never create a cluster each.
//! Every node decides independently, and all reach the same result: after a node has learned the data
//! directory IDs of all others, it must confirm in a second round that none of them belongs to a cluster. A
//! node that had bootstrapped another cluster by then would report it. If any listed node belongs to a
//! cluster, this node joins that cluster.

use quorate_types::{Acquaintance, ClusterId, ClusterIdentity, FolderId, Met, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The bootstrap state of a node that does not belong to a cluster yet.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    cluster: String,
    node: NodeId,
    folder: FolderId,
    /// The nodes in the configuration. A node that is only meant to join is not among them.
    listed: BTreeSet<NodeId>,
    /// The data directory IDs of all listed nodes, if none of them belonged to a cluster in the previous
    /// round.
    heard: Option<BTreeMap<NodeId, FolderId>>,
}

/// The responses of the other listed nodes in one round.
pub type Answers = BTreeMap<NodeId, Result<Met, NotMet>>;

/// The reason why a listed node has not responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotMet {
    /// The node is unreachable, or refuses this node. The message names the node.
    Silent(String),
    /// The node runs an older version, which lacks the bootstrap protocol.
    Older,
}

/// The next action after a round of responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// Query the other nodes again immediately.
    AskAgain,
    /// Query the other nodes again after a delay.
    Wait(BootstrapWait),
    /// The node now belongs to this cluster, which it has bootstrapped if it is an initial node. `None` means
    /// that it joins a cluster that has no ID yet.
    Belong(Option<ClusterIdentity>),
    /// The cluster knows this node with a different data directory.
    FolderLost {
        /// The node that reported this.
        by: NodeId,
    },
    /// The node has been removed from the cluster.
    Removed {
        /// The node that reported this.
        by: NodeId,
    },
}

/// The reason why a node can neither bootstrap nor join a cluster yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapWait {
    /// These nodes have not responded, each with the error.
    Silent(BTreeMap<NodeId, String>),
    /// These nodes must be upgraded first.
    Older(Vec<NodeId>),
    /// Another node's configuration lists different nodes.
    OtherList {
        node: NodeId,
        /// The nodes in that node's configuration.
        theirs: BTreeSet<NodeId>,
        /// The nodes in the local configuration.
        ours: BTreeSet<NodeId>,
    },
    /// These two listed nodes belong to different clusters.
    TwoClusters([(NodeId, ClusterId); 2]),
    /// These nodes have not yet bootstrapped the cluster that this node is to join.
    NotFounded(Vec<NodeId>),
}

fn list<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}

impl fmt::Display for BootstrapWait {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Silent(nodes) => {
                let why = nodes.values().map(String::as_str).collect::<Vec<_>>();
                write!(formatter, "not all nodes listed in [[nodes]] are reachable: {}", why.join("; "))
            }
            Self::Older(nodes) => {
                write!(formatter, "node {} runs an older version: upgrade it first", list(nodes))
            }
            Self::OtherList { node, theirs, ours } => write!(
                formatter,
                "[[nodes]] lists {} on node {node}, but {} on this node: use the same list on all nodes",
                list(theirs),
                list(ours)
            ),
            Self::TwoClusters([(one, first), (other, second)]) => write!(
                formatter,
                "node {one} belongs to cluster {first}, but node {other} belongs to cluster {second}: remove one \
                cluster's nodes from [[nodes]]"
            ),
            Self::NotFounded(nodes) => {
                write!(
                    formatter,
                    "node {} does not yet belong to a cluster that this node could join",
                    list(nodes)
                )
            }
        }
    }
}

impl Bootstrap {
    /// Creates the state of a node that has just started. `cluster` is the cluster's name.
    #[must_use]
    pub fn new(cluster: String, node: NodeId, folder: FolderId, listed: BTreeSet<NodeId>) -> Self {
        Self { cluster, node, folder, listed, heard: None }
    }

    /// Decides the next step from one round of responses. All other listed nodes must have been queried after
    /// the previous step.
    pub fn hear(&mut self, answers: &Answers) -> BootstrapStep {
        let heard = self.heard.take();
        let met = || answers.iter().filter_map(|(node, answer)| Some((*node, answer.as_ref().ok()?)));
        let mut members = met().filter(|(_, met)| met.is_member).peekable();
        if members.peek().is_some() {
            return self.join(&members.collect::<Vec<_>>());
        }
        if let Some(wait) = self.obstacle(answers) {
            return BootstrapStep::Wait(wait);
        }
        let others = met().map(|(node, met)| (node, met.folder));
        let folders: BTreeMap<NodeId, FolderId> = others.chain([(self.node, self.folder)]).collect();
        if heard.as_ref() == Some(&folders) {
            let id = ClusterId::of(&self.cluster, &folders);
            return BootstrapStep::Belong(Some(ClusterIdentity { id, founders: folders }));
        }
        self.heard = Some(folders);
        BootstrapStep::AskAgain
    }

    /// Returns the reason, if any, why nodes that belong to no cluster cannot bootstrap one yet.
    fn obstacle(&self, answers: &Answers) -> Option<BootstrapWait> {
        let is_older = |(node, answer): (&NodeId, &Result<Met, NotMet>)| {
            matches!(answer, Err(NotMet::Older)).then_some(*node)
        };
        let older: Vec<NodeId> = answers.iter().filter_map(is_older).collect();
        if !older.is_empty() {
            return Some(BootstrapWait::Older(older));
        }
        let why = |node: &NodeId| match answers.get(node) {
            Some(Ok(_)) => None,
            Some(Err(NotMet::Silent(why))) => Some((*node, why.clone())),
            _ => Some((*node, format!("node {node} was not contacted"))),
        };
        let silent: BTreeMap<NodeId, String> =
            self.listed.iter().filter(|node| **node != self.node).filter_map(why).collect();
        if !silent.is_empty() {
            return Some(BootstrapWait::Silent(silent));
        }
        if !self.listed.contains(&self.node) {
            return Some(BootstrapWait::NotFounded(self.listed.iter().copied().collect()));
        }
        answers.iter().find_map(|(node, answer)| {
            let theirs = answer.as_ref().ok()?.listed.clone();
            let ours = self.listed.clone();
            (theirs != ours).then_some(BootstrapWait::OtherList { node: *node, theirs, ours })
        })
    }

    /// Decides how to join, given the listed nodes that already belong to a cluster.
    fn join(&self, members: &[(NodeId, &Met)]) -> BootstrapStep {
        let mut named = members.iter().filter_map(|(node, met)| Some((*node, met.cluster.as_ref()?)));
        let cluster = named.next();
        if let Some((one, first)) = cluster
            && let Some((other, second)) = named.find(|(_, other)| other.id != first.id)
        {
            return BootstrapStep::Wait(BootstrapWait::TwoClusters([(one, first.id), (other, second.id)]));
        }
        let says = |wanted| members.iter().find(|(_, met)| met.knows == wanted).map(|(node, _)| *node);
        if let Some(by) = says(Acquaintance::Removed) {
            return BootstrapStep::Removed { by };
        }
        let cluster = cluster.map(|(by, cluster)| (by, cluster.clone()));
        let founder =
            cluster.as_ref().and_then(|(by, cluster)| Some((*by, *cluster.founders.get(&self.node)?)));
        let by = says(Acquaintance::OtherFolder)
            .or_else(|| founder.filter(|(_, folder)| *folder != self.folder).map(|(by, _)| by));
        match by {
            Some(by) => BootstrapStep::FolderLost { by },
            None => BootstrapStep::Belong(cluster.map(|(_, cluster)| cluster)),
        }
    }
}

#[cfg(test)]
mod tests;
