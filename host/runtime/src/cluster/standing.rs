//! How this node stands to its cluster, and what it says of that to others.

use super::Cluster;
use crate::RequestError;
use quorate_node::acquaintance;
use quorate_types::{ClusterId, Greeting, Met, NodeId};
use std::collections::BTreeSet;

/// How a node stands to its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It belongs to none, for this reason.
    Outside(String),
    /// It belongs to one, and opens its replica of the catalog.
    Entering,
    /// It works with the catalog.
    Inside,
}

impl Cluster {
    /// The id of the cluster that this node belongs to, if it has one.
    pub(crate) fn id(&self) -> Option<ClusterId> {
        self.member_of.get().map(|cluster| cluster.id)
    }

    /// The nodes that the configuration lists.
    pub(crate) fn listed(&self) -> BTreeSet<NodeId> {
        self.config.founders.iter().map(|founder| founder.0).collect()
    }

    /// The answer to another node, perhaps a stranger, that asks to which cluster this one belongs.
    pub(crate) fn meet(&self, greeting: &Greeting) -> Met {
        // Before the id is looked at, which is there if the node belongs to a cluster that has one.
        let is_member = !matches!(*self.standing.borrow(), Standing::Outside(_));
        let cluster = self.member_of.get().cloned();
        let (node, folder) = (greeting.node, greeting.folder);
        let knows = acquaintance(&self.catalog_state(), cluster.as_ref(), node, folder);
        Met { folder: self.folder, listed: self.listed(), is_member, cluster, knows }
    }

    /// Why this node belongs to no cluster, if that is so.
    pub(crate) fn outside(&self) -> Option<RequestError> {
        match &*self.standing.borrow() {
            Standing::Outside(why) => Some(RequestError::NotFounded { node: self.node(), why: why.clone() }),
            Standing::Entering | Standing::Inside => None,
        }
    }
}
