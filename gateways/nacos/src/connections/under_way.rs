//! Tracks a client's in-flight operations, so that the cleanup after a disconnect runs after them.

use tokio_util::sync::CancellationToken;
use tokio_util::task::{TaskTracker, task_tracker::TaskTrackerToken};

/// Marks one operation of a client as in flight. The cleanup after a disconnect waits until this guard is
/// dropped.
#[derive(Debug)]
pub(crate) struct UnderWay {
    ended: CancellationToken,
    _counted: TaskTrackerToken,
}

impl UnderWay {
    pub(super) fn new(ended: &CancellationToken, all: &TaskTracker) -> Self {
        Self { ended: ended.clone(), _counted: all.token() }
    }

    pub(crate) fn is_for_nobody(&self) -> bool {
        self.ended.is_cancelled()
    }
}
