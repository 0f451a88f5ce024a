use crate::wait::TimedOut;
use std::{io, path::PathBuf};

/// Why a cluster cannot be started, or is not ready.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// There is no temporary folder to be had.
    #[error("failed to create a temporary directory: {0}")]
    Folder(#[source] io::Error),
    /// Every block of ports is in use.
    #[error("no free ports are left on 127.0.0.1: {0}")]
    Ports(#[source] io::Error),
    /// A configuration or a log cannot be written.
    #[error("failed to write {}: {source}", path.display())]
    Write {
        /// The file or folder.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// The nodes have nothing to show over TLS.
    #[error("failed to generate certificates: {0}")]
    Certificates(String),
    /// The binary of a node does not run.
    #[error("failed to start node {node}: {source}")]
    Start {
        /// The node.
        node: u64,
        /// Why not.
        source: io::Error,
    },
    /// The process of a node has ended, and nobody asked it to.
    #[error("node {node} exited unexpectedly")]
    Ended {
        /// The node.
        node: u64,
        /// The last that it said.
        log: String,
    },
    /// The nodes do not find each other.
    #[error(transparent)]
    TimedOut(#[from] TimedOut),
}
