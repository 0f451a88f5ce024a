//! How a node with an empty data folder comes to belong to a cluster.
//!
//! A cluster is founded by all nodes that the configuration lists, so that two halves of it never found one
//! each. Each finds out by itself, and all come to the same: a node has to have heard from every other one
//! that it belongs to no cluster, after it knew the data folders of all. Had one of them taken part in
//! founding another cluster by then, it would have said so. Who finds that one of the others belongs to a
//! cluster joins that one.

use quorate_types::{Acquaintance, ClusterId, ClusterIdentity, FolderId, Met, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// A node that belongs to no cluster yet.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    cluster: String,
    node: NodeId,
    folder: FolderId,
    /// The nodes that the configuration lists. This one is not among them when it is to join.
    listed: BTreeSet<NodeId>,
    /// The folders of all, if none of them belonged to a cluster when they were last asked.
    heard: Option<BTreeMap<NodeId, FolderId>>,
}

/// What the others that are listed have answered.
pub type Answers = BTreeMap<NodeId, Result<Met, NotMet>>;

/// Why a node has not answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotMet {
    /// It cannot be reached, or does not listen to this one, for this reason, which names it.
    Silent(String),
    /// It runs a version that knows nothing of this.
    Older,
}

/// What comes of the answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// The others are to be asked again at once.
    AskAgain,
    /// They are to be asked again in a while.
    Wait(BootstrapWait),
    /// The node belongs to this cluster from now on, which it has founded if it is among the founders. None:
    /// the cluster has no id yet, and the node joins it.
    Belong(Option<ClusterIdentity>),
    /// The cluster knows this node with another data folder, as `by` says.
    FolderLost {
        /// The node that has said so.
        by: NodeId,
    },
    /// The node was removed from the cluster, as `by` says.
    Removed {
        /// The node that has said so.
        by: NodeId,
    },
}

/// What a node waits for that belongs to no cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapWait {
    /// These nodes to answer.
    Silent(BTreeMap<NodeId, String>),
    /// These nodes to be upgraded.
    Older(Vec<NodeId>),
    /// The configurations to list the same nodes.
    OtherList {
        /// The node whose configuration lists others.
        node: NodeId,
        /// What it lists.
        theirs: BTreeSet<NodeId>,
        /// What this one lists.
        ours: BTreeSet<NodeId>,
    },
    /// These nodes to belong to one cluster.
    TwoClusters([(NodeId, ClusterId); 2]),
    /// These nodes to found the cluster that this one is to join.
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
    /// A node that has just started. `cluster` is the name of the cluster.
    #[must_use]
    pub fn new(cluster: String, node: NodeId, folder: FolderId, listed: BTreeSet<NodeId>) -> Self {
        Self { cluster, node, folder, listed, heard: None }
    }

    /// Takes what the others have answered that are listed, all of whom were asked after the last step.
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

    /// What keeps nodes that belong to no cluster from founding one.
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

    /// Some of the others belong to a cluster.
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
