//! The structure of the configuration file as deserialized, before its values are validated.

use serde::Deserialize;
use std::{collections::BTreeMap, path::PathBuf};
use toml::Spanned;

/// The top-level keys of the file. The keys of each `Section` are in
/// [`NodeConfig::KEYS`](quorate_runtime::NodeConfig::KEYS).
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ConfigFile {
    /// The name of the cluster, the same on all its nodes.
    pub(super) cluster: Spanned<String>,
    /// This node's ID, or `"ordinal"` to derive it from the host name.
    pub(super) node: Spanned<toml::Value>,
    /// The node's data directory.
    pub(super) folder: Spanned<PathBuf>,
    /// The listen address. Defaults to this node's address in `[[nodes]]`.
    pub(super) listen: Option<Spanned<String>>,
    /// The address advertised to other nodes and clients. Defaults to this node's address in `[[nodes]]`.
    pub(super) advertise: Option<Spanned<String>>,
    /// The initial nodes, which bootstrap the cluster.
    pub(super) nodes: Spanned<Vec<NodeEntry>>,
    /// The allowed hosts, origins and proxies for HTTP requests.
    #[serde(default)]
    pub(super) http: HttpSection,
    /// `None` disables TLS.
    pub(super) tls: Option<TlsSection>,
    /// The trace collector and sampling rate.
    #[serde(default)]
    pub(super) traces: TracesSection,
    /// This node's labels and other inputs to the placement driver.
    #[serde(default)]
    pub(super) placement: PlacementSection,
    #[serde(default)]
    pub(super) timeouts: Section,
    #[serde(default)]
    pub(super) limits: Section,
    /// The snapshot schedule and transfer limits.
    #[serde(default)]
    pub(super) snapshots: Section,
    /// The detection and rebuilding of diverged replicas.
    #[serde(default)]
    pub(super) replicas: Section,
    /// Limits on exports and log archiving.
    #[serde(default)]
    pub(super) backups: Section,
    /// Rate limits for splits and merges.
    #[serde(default)]
    pub(super) resharding: Section,
}

/// A TOML table whose keys all have a default.
pub(super) type Section = BTreeMap<Spanned<String>, Spanned<toml::Value>>;

/// The `[http]` section.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HttpSection {
    /// The address used in HTTP redirects to this node. Defaults to the node's advertised address.
    pub(super) advertise: Option<Spanned<String>>,
    /// Allowed host names, in addition to those in the addresses of the cluster's nodes.
    #[serde(default)]
    pub(super) hosts: Vec<Spanned<String>>,
    /// Allowed browser origins (CORS).
    #[serde(default)]
    pub(super) origins: Vec<Spanned<String>>,
    /// The proxies whose `X-Forwarded-For` header is trusted.
    #[serde(default)]
    pub(super) trusted_proxies: Vec<Spanned<String>>,
}

/// The `[tls]` section. All files are in PEM format.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TlsSection {
    /// The node's certificate.
    pub(super) certificate: Spanned<PathBuf>,
    /// The private key of `certificate`.
    pub(super) key: Spanned<PathBuf>,
    /// The trusted CA certificates for all nodes.
    pub(super) authorities: Spanned<PathBuf>,
    /// An optional second server certificate, for clients. An empty path counts as unset.
    pub(super) public_certificate: Option<Spanned<PathBuf>>,
    /// The private key of `public_certificate`.
    pub(super) public_certificate_key: Option<Spanned<PathBuf>>,
    /// Who may connect without TLS: `everybody`, `clients` or `nobody`.
    pub(super) plain: Option<Spanned<String>>,
}

/// The `[traces]` section.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TracesSection {
    /// The URL of the OpenTelemetry collector. Tracing is disabled if it is empty or missing.
    pub(super) collector: Option<Spanned<String>>,
    /// The sampling rate: traces started per million requests that have no trace context.
    pub(super) begun_per_million: Option<Spanned<u32>>,
}

/// The `[placement]` section.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PlacementSection {
    pub(super) labels: Option<Spanned<toml::Value>>,
    pub(super) initial_mode: Option<Spanned<String>>,
    pub(super) disk_capacity_bytes: Option<Spanned<toml::Value>>,
}

/// An entry of `[[nodes]]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeEntry {
    pub(super) id: Spanned<u64>,
    /// The node's address, as `host:port`.
    pub(super) address: Spanned<String>,
}
