use quorate_client::ClientError;
use quorate_cluster::ClusterError;
use std::{io, path::PathBuf};

/// Why the demo did not come to its checks.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// The nodes cannot be started, or do not get ready.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The cluster refused something, or could not do it in time.
    #[error(transparent)]
    Client(Box<ClientError>),
    /// A plugin is another than it should be.
    #[error("unexpected reply from {group}: {answer:?}")]
    Unexpected {
        /// The group that runs it.
        group: String,
        /// What it said.
        answer: String,
    },
    /// A signal came, which is named here.
    #[error("interrupted by {0}; all demo nodes were stopped")]
    Interrupted(&'static str),
    /// Signals would end this process at once, and leave the nodes behind.
    #[error("failed to install signal handlers: {0}")]
    Signals(#[source] io::Error),
}

impl From<ClientError> for DemoError {
    fn from(error: ClientError) -> Self {
        Self::Client(Box::new(error))
    }
}

/// A demo that did not come to its checks.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct DemoFailure {
    /// Why not.
    pub error: DemoError,
    /// Where the data and the logs of the nodes are, when they were kept.
    pub folder: Option<PathBuf>,
}
