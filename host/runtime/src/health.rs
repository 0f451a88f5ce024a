//! Whether this node may promise anything. Once its disk could not be written, it is not known what is on it;
//! and a node that has lost its data folder does not know what it promised before.

use crate::RequestError;
use quorate_storage::StorageError;
use quorate_types::NodeId;
use std::sync::OnceLock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The health of the data folder, for the life of the process.
#[derive(Debug, Default)]
pub(crate) struct StorageHealth {
    failure: OnceLock<StorageFailure>,
    /// Whether the disk finishes nothing now, which may pass.
    stalled: watch::Sender<bool>,
    /// Cancelled when there is a failure.
    failed: CancellationToken,
}

/// Why a node may promise nothing.
#[derive(Clone, Debug)]
pub(crate) enum StorageFailure {
    /// The disk has no room.
    Full(String),
    /// The disk could not be written for another reason.
    Failed(String),
    /// The disk finishes nothing. This alone may pass.
    Stalled,
    /// The others know the node with another data folder, or as removed.
    Disowned(RequestError),
}

impl From<&StorageError> for StorageFailure {
    fn from(error: &StorageError) -> Self {
        if error.is_disk_full() { Self::Full(error.to_string()) } else { Self::Failed(error.to_string()) }
    }
}

impl StorageFailure {
    /// The failure as it is told to whoever asks this node, or about it.
    pub(crate) fn of(self, node: NodeId) -> RequestError {
        match self {
            Self::Full(why) => RequestError::StorageFull { node, why },
            Self::Failed(why) => RequestError::StorageFailed { node, why },
            Self::Stalled => RequestError::StorageStalled { node },
            Self::Disowned(why) => why,
        }
    }
}

impl StorageHealth {
    /// Notes a failure. False when there was one before, which is the one that is kept.
    pub(crate) fn fail(&self, failure: StorageFailure) -> bool {
        let is_first = self.failure.set(failure).is_ok();
        self.failed.cancel();
        is_first
    }

    /// The disk has stalled, or goes on.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        if is_stalled {
            tracing::error!("disk stalled; this node is unavailable until writes complete again");
        } else {
            tracing::info!("disk recovered; this node is available again");
        }
        self.stalled.send_replace(is_stalled);
    }

    /// Tells when the disk stalls, and when it goes on.
    pub(crate) fn stalled(&self) -> watch::Receiver<bool> {
        self.stalled.subscribe()
    }

    /// Whether nothing has failed for good.
    pub(crate) fn is_sound(&self) -> bool {
        self.failure.get().is_none()
    }

    /// What keeps the node from taking part now.
    pub(crate) fn failure(&self) -> Option<StorageFailure> {
        let stalled = || self.stalled.borrow().then_some(StorageFailure::Stalled);
        self.failure.get().cloned().or_else(stalled)
    }

    /// Waits until something has failed for good.
    pub(crate) async fn failed(&self) {
        self.failed.cancelled().await;
    }

    /// Refuses a request when the node takes no part.
    pub(crate) fn check(&self, node: NodeId) -> Result<(), RequestError> {
        self.failure().map_or(Ok(()), |failure| Err(failure.of(node)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn the_first_failure_refuses_every_request_from_then_on() {
        let health = StorageHealth::default();
        assert!(health.check(NodeId(1)).is_ok());
        let io = |kind: io::ErrorKind| StorageError::Io {
            action: "write",
            path: "data".into(),
            source: kind.into(),
        };
        assert!(health.fail((&io(io::ErrorKind::StorageFull)).into()));
        assert!(!health.fail((&io(io::ErrorKind::PermissionDenied)).into()));
        assert_eq!(health.check(NodeId(1)).expect_err("it failed").reason(), "STORAGE_FULL");
        let other = StorageHealth::default();
        other.fail((&io(io::ErrorKind::PermissionDenied)).into());
        assert_eq!(other.check(NodeId(1)).expect_err("it failed").reason(), "STORAGE_FAILED");
    }

    #[test]
    fn a_stalled_disk_refuses_requests_until_it_goes_on() {
        let health = StorageHealth::default();
        health.set_stalled(true);
        assert_eq!(health.check(NodeId(1)).expect_err("it waits").reason(), "STORAGE_STALLED");
        assert!(health.is_sound(), "what is written later is as good as ever");
        health.set_stalled(false);
        assert!(health.check(NodeId(1)).is_ok());
    }
}
