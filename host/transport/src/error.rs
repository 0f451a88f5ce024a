use crate::{HelloRefused, UploadRefusal, hello::named};
use quorate_types::{Admission, ClusterId, Level, NodeId};
use std::time::Duration;

/// A text that is no address of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid node address {address:?} ({cause}): use HOST:PORT, such as 10.0.0.7:7400")]
pub struct AddressError {
    pub address: String,
    pub cause: String,
}

/// Why a call to another node came to nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// No address of the node is known. Nothing was sent.
    #[error("the address of node {node} is unknown")]
    UnknownNode { node: NodeId },
    /// The node could not be reached. Nothing was sent.
    #[error("node {node} cannot be reached at {address}: {cause}")]
    Connect { node: NodeId, address: String, cause: String },
    /// The node does not listen to this one. Nothing was done.
    #[error("node {node} at {address} rejected this node: {refused}")]
    Refused {
        node: NodeId,
        address: String,
        /// Why.
        refused: HelloRefused,
    },
    /// The node lives in another data folder than it is known with. Nothing was sent.
    #[error(
        "node {node} at {address} has a different data directory than it registered with, and has lost its Raft \
        votes and log: start it with its original directory"
    )]
    OtherFolder { node: NodeId, address: String },
    /// The node belongs to another cluster of the same name. Nothing was sent.
    #[error(
        "node {node} at {address} belongs to {}, not to this node's cluster: correct the address, or remove it \
        from [[nodes]]",
        named(.cluster.as_ref())
    )]
    OtherCluster { node: NodeId, address: String, cluster: Option<ClusterId> },
    /// The node was removed from the cluster. Nothing was sent.
    #[error("node {node} at {address} was removed from the cluster: stop it")]
    Removed { node: NodeId, address: String },
    /// Another process of the node is heard. Nothing was sent.
    #[error(
        "a different process than the connected one responded as node {node} at {address}: if both keep running, \
        one is using a copy of the node's data directory"
    )]
    OtherRun { node: NodeId, address: String },
    /// The node cannot read what the cluster says and writes. Nothing was sent.
    #[error("node {node} at {address} runs a version that cannot read this cluster's formats: upgrade it")]
    Behind {
        node: NodeId,
        address: String,
        /// What it would have to read.
        level: Level,
    },
    /// The call is larger than may be sent. Nothing was sent.
    #[error(
        "the message is {bytes} bytes, which exceeds the limit of {bytes_max} for messages between nodes"
    )]
    TooLarge { bytes: usize, bytes_max: usize },
    /// The connection broke before the answer came. What was asked for may have been done.
    #[error("the connection to node {node} was lost before it responded: {cause}")]
    Broken { node: NodeId, cause: String },
    /// No answer came in time. What was asked for may have been done.
    #[error("node {node} did not respond within {waited:.1?}")]
    TimedOut { node: NodeId, waited: Duration },
    /// The answer was none that this version knows. What was asked for may have been done.
    #[error("unexpected response from node {node}: {cause}")]
    Answer { node: NodeId, cause: String },
    /// This node is shutting down.
    #[error("this node is shutting down")]
    Closed,
}

impl CallError {
    /// What keeps the two nodes apart, if it is what one of them is.
    pub(crate) fn admission(&self) -> Option<Admission> {
        match self {
            Self::OtherFolder { .. } => Some(Admission::OtherFolder),
            Self::OtherCluster { .. } | Self::Refused { refused: HelloRefused::OtherCluster { .. }, .. } => {
                Some(Admission::OtherCluster)
            }
            Self::Removed { .. } => Some(Admission::Removed),
            Self::Behind { level, .. } => Some(Admission::Behind { level: *level }),
            _ => None,
        }
    }

    /// Whether what was asked for may have been done all the same.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        match self {
            Self::UnknownNode { .. }
            | Self::Connect { .. }
            | Self::Refused { .. }
            | Self::OtherFolder { .. }
            | Self::OtherCluster { .. }
            | Self::Removed { .. }
            | Self::OtherRun { .. }
            | Self::Behind { .. }
            | Self::TooLarge { .. } => false,
            Self::Broken { .. } | Self::TimedOut { .. } | Self::Answer { .. } | Self::Closed => true,
        }
    }
}

/// Why a plugin did not come across.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PluginSendError {
    /// The other node does not take it.
    #[error("{0}")]
    Refused(#[from] UploadRefusal),
    /// The other node does not hold it.
    #[error("node {node} does not have the plugin")]
    NotFound { node: NodeId },
    /// The other node could not be reached, or the connection broke.
    #[error("{0}")]
    Call(#[from] CallError),
}
