//! The file as it is written, before its values are checked.

use serde::Deserialize;
use std::{collections::BTreeMap, path::PathBuf};
use toml::Spanned;

/// The keys of the file. Those of its sections are [`NodeConfig::KEYS`](quorate_runtime::NodeConfig::KEYS).
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ConfigFile {
    /// The name of the cluster, the same on all its nodes.
    pub(super) cluster: Spanned<String>,
    /// The number of this node, one of `[[nodes]]`; or `"ordinal"`.
    pub(super) node: Spanned<toml::Value>,
    /// Where this node keeps its data.
    pub(super) folder: Spanned<PathBuf>,
    /// Where it listens; its address in `[[nodes]]` when missing.
    pub(super) listen: Option<Spanned<String>>,
    /// Where others reach it; its address in `[[nodes]]` when missing.
    pub(super) advertise: Option<Spanned<String>>,
    /// The nodes that found the cluster.
    pub(super) nodes: Spanned<Vec<NodeEntry>>,
    /// Who may call it over HTTP.
    #[serde(default)]
    pub(super) http: HttpSection,
    /// How it speaks TLS, if it does.
    pub(super) tls: Option<TlsSection>,
    /// Which traces are recorded, and where.
    #[serde(default)]
    pub(super) traces: TracesSection,
    /// What the placement driver needs to know about this node.
    #[serde(default)]
    pub(super) placement: PlacementSection,
    /// How long things may take.
    #[serde(default)]
    pub(super) timeouts: Section,
    /// How much there may be.
    #[serde(default)]
    pub(super) limits: Section,
    /// When snapshots are taken.
    #[serde(default)]
    pub(super) snapshots: Section,
    /// How replicas are kept from being wrong.
    #[serde(default)]
    pub(super) replicas: Section,
    /// Limits on exports and log archiving.
    #[serde(default)]
    pub(super) backups: Section,
    /// The pace of splits and merges.
    #[serde(default)]
    pub(super) resharding: Section,
}

/// A table of keys that all have a default.
pub(super) type Section = BTreeMap<Spanned<String>, Spanned<toml::Value>>;

/// The table `[http]`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HttpSection {
    /// Where clients reach the node; where others do when missing.
    pub(super) advertise: Option<Spanned<String>>,
    /// Names by which the node is called, beside those in the addresses of the cluster.
    #[serde(default)]
    pub(super) hosts: Vec<Spanned<String>>,
    /// Web pages that may call it.
    #[serde(default)]
    pub(super) origins: Vec<Spanned<String>>,
    /// The proxies whose `X-Forwarded-For` header is trusted.
    #[serde(default)]
    pub(super) trusted_proxies: Vec<Spanned<String>>,
}

/// The table `[tls]`. Its files are in PEM.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TlsSection {
    /// The certificate of the node.
    pub(super) certificate: Spanned<PathBuf>,
    /// The key of that.
    pub(super) key: Spanned<PathBuf>,
    /// The authorities of all nodes.
    pub(super) authorities: Spanned<PathBuf>,
    /// A second server certificate, for clients. Empty or missing: none.
    pub(super) public_certificate: Option<Spanned<PathBuf>>,
    /// Its private key.
    pub(super) public_certificate_key: Option<Spanned<PathBuf>>,
    /// Who may speak without TLS.
    pub(super) plain: Option<Spanned<String>>,
}

/// The table `[traces]`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TracesSection {
    /// The collector that takes them; empty, as when missing: none.
    pub(super) collector: Option<Spanned<String>>,
    /// Of a million requests that belong to no trace, so many begin one.
    pub(super) begun_per_million: Option<Spanned<u32>>,
}

/// The table `[placement]`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PlacementSection {
    pub(super) labels: Option<Spanned<toml::Value>>,
    pub(super) initial_mode: Option<Spanned<String>>,
    pub(super) disk_capacity_bytes: Option<Spanned<toml::Value>>,
}

/// One of `[[nodes]]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeEntry {
    /// Its number.
    pub(super) id: Spanned<u64>,
    /// Where it is reached.
    pub(super) address: Spanned<String>,
}
