//! Generates the TLS certificates of a local cluster.

use crate::ClusterError;
use quorate_tls::{Authority, Certified, TlsError, node_name};
use quorate_types::NodeId;
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The validity period of node certificates, longer than the lifetime of any local cluster.
const VALID: Duration = Duration::from_secs(30 * 24 * 3_600);

/// The CA certificate of a cluster, and the directory with all its certificate and key files.
#[derive(Debug)]
pub(crate) struct Certificates {
    folder: PathBuf,
    /// The CA certificate in PEM format, which clients trust.
    pub(crate) authority: String,
}

fn write(path: &Path, text: &str) -> Result<(), ClusterError> {
    fs::write(path, text).map_err(|source| ClusterError::Write { path: path.to_owned(), source })
}

impl Certificates {
    /// Creates a CA, and issues certificates for the node IDs 1 to `nodes`.
    pub(crate) fn make(folder: &Path, cluster: &str, nodes: u64) -> Result<Self, ClusterError> {
        let unmade = |error: TlsError| ClusterError::Certificates(error.to_string());
        let (authority, Certified { certificate, .. }) = Authority::create(cluster).map_err(unmade)?;
        let made = Self { folder: folder.to_owned(), authority: certificate };
        write(&made.authorities(), &made.authority)?;
        for node in 1..=nodes {
            let names = vec![node_name(cluster, NodeId(node)), "127.0.0.1".to_owned()];
            let Certified { certificate, key } = authority.certify(names, VALID).map_err(unmade)?;
            write(&made.file(node, "pem"), &certificate)?;
            write(&made.file(node, "key"), &key)?;
        }
        Ok(made)
    }

    fn file(&self, node: u64, kind: &str) -> PathBuf {
        self.folder.join(format!("node-{node}.{kind}"))
    }

    pub(crate) fn authorities(&self) -> PathBuf {
        self.folder.join("authorities.pem")
    }

    /// Returns the `[tls]` section of a node's configuration, which refuses connections without TLS.
    pub(crate) fn section(&self, node: u64) -> String {
        let [certificate, key] = ["pem", "key"].map(|kind| self.file(node, kind));
        format!(
            "[tls]\ncertificate = {certificate:?}\nkey = {key:?}\nauthorities = {:?}\nplain = \"nobody\"\n",
            self.authorities()
        )
    }
}
