//! Tracks a client's in-flight operations, so that the cleanup after a disconnect runs after them.

use tokio_util::sync::CancellationToken;
use tokio_util::task::{TaskTracker, task_tracker::TaskTrackerToken};

/// Marks one operation of a client as in flight. The cleanup after a disconnect waits until this guard is
/// dropped.
#[derive(Debug)]
pub(crate) struct OperationGuard {
    connection_closed: CancellationToken,
    _token: TaskTrackerToken,
}

impl OperationGuard {
    pub(crate) fn new(connection_closed: &CancellationToken, tracker: &TaskTracker) -> Self {
        Self { connection_closed: connection_closed.clone(), _token: tracker.token() }
    }

    pub(crate) fn is_disconnected(&self) -> bool {
        self.connection_closed.is_cancelled()
    }
}
