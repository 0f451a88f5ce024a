//! Tracks whether this node has joined a cluster, and answers the discovery requests of other nodes.

use super::Cluster;
use crate::RequestError;
use quorate_node::acquaintance;
use quorate_types::{ClusterId, Greeting, Met, NodeId};
use std::collections::BTreeSet;

/// A node's progress in joining a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The node belongs to no cluster, for the given reason.
    Outside(String),
    /// The node belongs to a cluster, and is opening its catalog replica.
    Entering,
    /// The node's catalog replica is open.
    Inside,
}

impl Cluster {
    /// Returns the ID of this node's cluster, if it has one.
    pub(crate) fn id(&self) -> Option<ClusterId> {
        self.member_of.get().map(|cluster| cluster.id)
    }

    /// Returns the initial nodes that the configuration lists.
    pub(crate) fn listed(&self) -> BTreeSet<NodeId> {
        self.config.founders.iter().map(|founder| founder.0).collect()
    }

    /// Builds the response to a possibly unknown peer that asks which cluster this node belongs to.
    pub(crate) fn meet(&self, greeting: &Greeting) -> Met {
        // Read the join state before the identity. The identity is set first, so a member of a cluster with
        // an ID never answers without it.
        let is_member = !matches!(*self.standing.borrow(), Standing::Outside(_));
        let cluster = self.member_of.get().cloned();
        let (node, folder) = (greeting.node, greeting.folder);
        let knows = acquaintance(&self.catalog_state(), cluster.as_ref(), node, folder);
        Met { folder: self.folder, listed: self.listed(), is_member, cluster, knows }
    }

    /// Returns the `NOT_FOUNDED` error, with its cause, if this node belongs to no cluster.
    pub(crate) fn outside(&self) -> Option<RequestError> {
        match &*self.standing.borrow() {
            Standing::Outside(why) => Some(RequestError::NotFounded { node: self.node(), why: why.clone() }),
            Standing::Entering | Standing::Inside => None,
        }
    }
}
