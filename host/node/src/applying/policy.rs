use std::time::Duration;

/// The numbers by which an applier decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApplyPolicy {
    /// The replicas are compared once so many entries have asked something of the machine.
    pub entries_between_comparisons: u64,
    /// After a snapshot that failed, so many entries are applied before the next attempt.
    pub snapshot_retry_entries: u64,
    /// The pause between looks for room for another instance.
    pub room_pause: Duration,
    /// The longest that a leader whose checkpoint is prepared waits for the others. One that is not ready by
    /// then does the rest when its successor takes over.
    pub take_over_patience_max: Duration,
}

impl Default for ApplyPolicy {
    fn default() -> Self {
        Self {
            entries_between_comparisons: u64::MAX,
            snapshot_retry_entries: 1024,
            room_pause: Duration::from_millis(200),
            take_over_patience_max: Duration::from_secs(10),
        }
    }
}
