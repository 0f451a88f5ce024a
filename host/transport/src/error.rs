//! Defines the errors of calls to peers.

use crate::{HandshakeRefusal, UploadRefusal, handshake::describe_cluster};
use quorate_types::{Admission, ClusterId, Level, NodeId};
use std::time::Duration;

/// A string that is not a valid node address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid node address {address:?} ({cause}): use HOST:PORT, such as 10.0.0.7:7400")]
pub struct AddressError {
    pub address: String,
    pub cause: String,
}

/// The reason that a call to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The peer's address is unknown. Nothing was sent.
    #[error("the address of node {node} is unknown")]
    UnknownNode { node: NodeId },
    /// The peer is unreachable. Nothing was sent.
    #[error("node {node} cannot be reached at {address}: {cause}")]
    Connect { node: NodeId, address: String, cause: String },
    /// The peer refused this node's handshake. The request had no effect.
    #[error("node {node} at {address} rejected this node: {refused}")]
    Refused { node: NodeId, address: String, refused: HandshakeRefusal },
    /// The peer's data directory differs from the one that it registered with. Nothing was sent.
    #[error(
        "node {node} at {address} has a different data directory than it registered with, and has lost its Raft \
        votes and log: start it with its original directory"
    )]
    OtherDirectory { node: NodeId, address: String },
    /// The peer belongs to a different cluster with the same name. Nothing was sent.
    #[error(
        "node {node} at {address} belongs to {}, not to this node's cluster: correct the address, or remove it \
        from [[nodes]]",
        describe_cluster(.cluster.as_ref())
    )]
    OtherCluster { node: NodeId, address: String, cluster: Option<ClusterId> },
    /// The peer was removed from the cluster. Nothing was sent.
    #[error("node {node} at {address} was removed from the cluster: stop it")]
    Removed { node: NodeId, address: String },
    /// This node is in contact with a different process that has the peer's node ID. Nothing was sent.
    #[error(
        "a different process than the connected one responded as node {node} at {address}: if both keep running, \
        one is using a copy of the node's data directory"
    )]
    OtherIncarnation { node: NodeId, address: String },
    /// The peer's release does not support the cluster's level (protocol version). Nothing was sent.
    #[error("node {node} at {address} runs a version that cannot read this cluster's formats: upgrade it")]
    Outdated {
        node: NodeId,
        address: String,
        /// The level that the peer must support.
        level: Level,
    },
    /// The request exceeds the size limit. Nothing was sent.
    #[error(
        "the message is {bytes} bytes, which exceeds the limit of {bytes_max} for messages between nodes"
    )]
    TooLarge { bytes: usize, bytes_max: usize },
    /// The connection broke before the response arrived. The request may have taken effect.
    #[error("the connection to node {node} was lost before it responded: {cause}")]
    ConnectionLost { node: NodeId, cause: String },
    /// No response arrived in time. The request may have taken effect.
    #[error("node {node} did not respond within {waited:.1?}")]
    TimedOut { node: NodeId, waited: Duration },
    /// The response is malformed or unknown to this version. The request may have taken effect.
    #[error("unexpected response from node {node}: {cause}")]
    InvalidResponse { node: NodeId, cause: String },
    /// This node is shutting down.
    #[error("this node is shutting down")]
    Closed,
}

impl CallError {
    /// Returns the admission decision behind this error, if the peer's identity or version permanently
    /// prevents communication.
    pub(crate) fn admission(&self) -> Option<Admission> {
        match self {
            Self::OtherDirectory { .. } => Some(Admission::OtherDirectory),
            Self::OtherCluster { .. }
            | Self::Refused { refused: HandshakeRefusal::OtherCluster { .. }, .. } => {
                Some(Admission::OtherCluster)
            }
            Self::Removed { .. } => Some(Admission::Removed),
            Self::Outdated { level, .. } => Some(Admission::Outdated { level: *level }),
            _ => None,
        }
    }

    /// Returns whether the request may have taken effect despite the error.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        match self {
            Self::UnknownNode { .. }
            | Self::Connect { .. }
            | Self::Refused { .. }
            | Self::OtherDirectory { .. }
            | Self::OtherCluster { .. }
            | Self::Removed { .. }
            | Self::OtherIncarnation { .. }
            | Self::Outdated { .. }
            | Self::TooLarge { .. } => false,
            Self::ConnectionLost { .. }
            | Self::TimedOut { .. }
            | Self::InvalidResponse { .. }
            | Self::Closed => true,
        }
    }
}

/// The reason that a plugin transfer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PluginSendError {
    /// The plugin was refused, for example because it is too large or damaged.
    #[error("{0}")]
    Refused(#[from] UploadRefusal),
    /// The peer does not have the plugin.
    #[error("node {node} does not have the plugin")]
    NotFound { node: NodeId },
    /// The peer is unreachable, or the connection broke.
    #[error("{0}")]
    Call(#[from] CallError),
}
