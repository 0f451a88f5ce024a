//! Defines the intervals and timeouts of an `Applier`.

use std::time::Duration;

/// The tuning parameters of an applier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApplyPolicy {
    /// The number of entries that must call the state machine between two digest comparisons.
    pub entries_between_comparisons: u64,
    /// The number of entries to apply after a failed snapshot before the next attempt.
    pub snapshot_retry_entries: u64,
    /// The interval between checks for free instance capacity.
    pub capacity_poll_interval: Duration,
    /// The maximum time that the leader waits for its followers after its own checkpoint is prepared. A
    /// follower that is not ready by then finishes preparing when it reaches the entry that switches to the
    /// checkpoint's new instance.
    pub takeover_wait_max: Duration,
}

impl Default for ApplyPolicy {
    fn default() -> Self {
        Self {
            entries_between_comparisons: u64::MAX,
            snapshot_retry_entries: 1024,
            capacity_poll_interval: Duration::from_millis(200),
            takeover_wait_max: Duration::from_secs(10),
        }
    }
}
