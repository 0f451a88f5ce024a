use quorate_types::NodeId;
use std::{path::PathBuf, str::FromStr};

/// Who may still speak without TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Plain {
    /// Other nodes and clients.
    #[default]
    Everybody,
    /// Clients. Other nodes have to show a certificate.
    Clients,
    /// Nobody.
    Nobody,
}

/// A text that is none of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it must be everybody, clients or nobody")]
pub struct PlainError;

impl FromStr for Plain {
    type Err = PlainError;

    fn from_str(text: &str) -> Result<Self, PlainError> {
        match text {
            "everybody" => Ok(Self::Everybody),
            "clients" => Ok(Self::Clients),
            "nobody" => Ok(Self::Nobody),
            _ => Err(PlainError),
        }
    }
}

/// What a node is told of TLS. Its files are in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// The cluster's name, which stands in the certificates of its nodes.
    pub cluster: String,
    /// The node's certificate, and those that lead from it to its authority.
    pub certificate: PathBuf,
    /// The key of that certificate.
    pub key: PathBuf,
    /// The authorities by which nodes are known: several while one takes the place of another.
    pub authorities: PathBuf,
    /// Who may still speak without TLS.
    pub plain: Plain,
    /// A second server certificate, for clients only.
    pub public: Option<PublicCertificate>,
}

/// A server certificate for clients that connect to one of its names. It may come from any CA, and never
/// identifies a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicCertificate {
    /// The certificate, followed by its intermediates.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

impl TlsSettings {
    /// Whether only a certificate lets anybody speak as another node.
    #[must_use]
    pub fn nodes_prove(&self) -> bool {
        self.plain != Plain::Everybody
    }
}

/// The name by which a node is known in its certificate, wherever it is reached. Nobody looks it up.
#[must_use]
pub fn node_name(cluster: &str, node: NodeId) -> String {
    format!("node-{node}.{cluster}.quorate")
}

/// The inverse of [`node_name`].
pub(crate) fn node_id(cluster: &str, name: &str) -> Option<NodeId> {
    name.strip_prefix("node-")?.strip_suffix(&format!(".{cluster}.quorate"))?.parse().ok().map(NodeId)
}
