//! What the nodes of a cluster show over TLS.

use crate::ClusterError;
use quorate_tls::{Authority, Certified, TlsError, node_name};
use quorate_types::NodeId;
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// Longer than any cluster lives here.
const VALID: Duration = Duration::from_secs(30 * 24 * 3_600);

/// An authority for the nodes of one cluster, and the folder with all files.
#[derive(Debug)]
pub(crate) struct Certificates {
    folder: PathBuf,
    /// The authority, as clients are given it.
    pub(crate) authority: String,
}

fn write(path: &Path, text: &str) -> Result<(), ClusterError> {
    fs::write(path, text).map_err(|source| ClusterError::Write { path: path.to_owned(), source })
}

impl Certificates {
    /// Certifies nodes up to this number.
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

    /// What the configuration of a node says of them: nobody is served without TLS.
    pub(crate) fn section(&self, node: u64) -> String {
        let [certificate, key] = ["pem", "key"].map(|kind| self.file(node, kind));
        format!(
            "[tls]\ncertificate = {certificate:?}\nkey = {key:?}\nauthorities = {:?}\nplain = \"nobody\"\n",
            self.authorities()
        )
    }
}
