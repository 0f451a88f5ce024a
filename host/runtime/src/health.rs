//! Tracks whether this node's storage can be trusted for Raft. After a failed write, the disk's content is
//! unknown. After losing its data directory, a node no longer knows its earlier votes and acknowledgments.

use crate::RequestError;
use quorate_storage::StorageError;
use quorate_types::NodeId;
use std::sync::OnceLock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The health of the data directory. A failure lasts for the life of the process.
#[derive(Debug, Default)]
pub(crate) struct StorageHealth {
    failure: OnceLock<StorageFailure>,
    /// Whether disk writes are currently stalled. Unlike a failure, a stall can end.
    stalled: watch::Sender<bool>,
    /// Canceled on the first failure.
    failed: CancellationToken,
}

/// The reason why a node's storage is unusable.
#[derive(Clone, Debug)]
pub(crate) enum StorageFailure {
    /// The disk is full.
    Full(String),
    /// A disk write failed for a reason other than lack of space.
    Failed(String),
    /// Disk writes do not complete. This is the only condition that can end without a restart.
    Stalled,
    /// The cluster has refused this node, for example because it was removed or has a different data
    /// directory on record.
    RefusedByCluster(RequestError),
}

impl From<&StorageError> for StorageFailure {
    fn from(error: &StorageError) -> Self {
        if error.is_disk_full() { Self::Full(error.to_string()) } else { Self::Failed(error.to_string()) }
    }
}

impl StorageFailure {
    /// Converts the failure of `node` into the error that clients receive.
    pub(crate) fn into_error(self, node: NodeId) -> RequestError {
        match self {
            Self::Full(cause) => RequestError::StorageFull { node, detail: cause },
            Self::Failed(cause) => RequestError::StorageFailed { node, detail: cause },
            Self::Stalled => RequestError::StorageStalled { node },
            Self::RefusedByCluster(cause) => cause,
        }
    }
}

impl StorageHealth {
    /// Records a permanent failure. Only the first is kept: returns `false` if there already was one.
    pub(crate) fn fail(&self, failure: StorageFailure) -> bool {
        let is_first = self.failure.set(failure).is_ok();
        self.failed.cancel();
        is_first
    }

    /// Records that the disk has stalled or resumed.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        if is_stalled {
            tracing::error!("disk stalled; this node is unavailable until writes complete again");
        } else {
            tracing::info!("disk recovered; this node is available again");
        }
        self.stalled.send_replace(is_stalled);
    }

    /// Returns a receiver that tracks whether the disk is stalled.
    pub(crate) fn stalled(&self) -> watch::Receiver<bool> {
        self.stalled.subscribe()
    }

    /// Whether no permanent failure has occurred. A stall does not count.
    pub(crate) fn is_intact(&self) -> bool {
        self.failure.get().is_none()
    }

    /// Returns the failure or stall that currently makes the node unavailable.
    pub(crate) fn failure(&self) -> Option<StorageFailure> {
        let stalled = || self.stalled.borrow().then_some(StorageFailure::Stalled);
        self.failure.get().cloned().or_else(stalled)
    }

    /// Waits until a permanent failure occurs.
    pub(crate) async fn failed(&self) {
        self.failed.cancelled().await;
    }

    /// Returns an error if the node is unavailable because of a failure or a stall.
    pub(crate) fn check(&self, node: NodeId) -> Result<(), RequestError> {
        self.failure().map_or(Ok(()), |failure| Err(failure.into_error(node)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn all_requests_after_storage_failure_are_refused_with_first_failure_reason() {
        let health = StorageHealth::default();
        assert!(health.check(NodeId(1)).is_ok());
        let io = |kind: io::ErrorKind| StorageError::Io {
            action: "write",
            path: "data".into(),
            source: kind.into(),
        };
        assert!(health.fail((&io(io::ErrorKind::StorageFull)).into()));
        assert!(!health.fail((&io(io::ErrorKind::PermissionDenied)).into()));
        assert_eq!(health.check(NodeId(1)).expect_err("the disk has failed").reason(), "STORAGE_FULL");
        let other = StorageHealth::default();
        other.fail((&io(io::ErrorKind::PermissionDenied)).into());
        assert_eq!(other.check(NodeId(1)).expect_err("the disk has failed").reason(), "STORAGE_FAILED");
    }

    #[test]
    fn stalled_disk_refuses_requests_until_it_resumes() {
        let health = StorageHealth::default();
        health.set_stalled(true);
        assert_eq!(health.check(NodeId(1)).expect_err("the disk is stalled").reason(), "STORAGE_STALLED");
        assert!(health.is_intact(), "a stall is not a permanent failure");
        health.set_stalled(false);
        assert!(health.check(NodeId(1)).is_ok());
    }
}
