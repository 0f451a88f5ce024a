//! Checks that a group's log time, the timestamps that leaders put on entries, advances with the elapsed
//! time.

use super::{Checks, Invariant};
use quorate_types::GroupId;
use std::time::Duration;

/// How far log timestamps may fall behind the elapsed time. A new leader may have learned the group's log
/// time with up to this much delay, and the timestamped entry adds a delay too.
const LAG_MAX: Duration = Duration::from_secs(1);
/// How far log timestamps may run ahead of the elapsed time, because of rounding to milliseconds and their
/// gradual adjustment toward wall clocks.
const LEAD_MAX: Duration = Duration::from_millis(20);

/// A timestamp that a leader assigned to an entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timestamp {
    pub(crate) time_ms: u64,
    pub(crate) term: u64,
    pub(crate) now: Duration,
    /// Whether all replicas have been in contact with their leader for long enough to know the log time.
    pub(crate) is_time_synced: bool,
    /// Counts the events in which a node may have lost track of the log time: restarts, opened replicas and
    /// suspensions.
    pub(crate) resets: u64,
}

impl Checks {
    /// Checks a timestamp that a leader assigned, given that clocks drift by at most `drift_ppm_max`. As long
    /// as all replicas know the log time, it must advance by the elapsed time, even across leader changes.
    pub(crate) fn check_timestamp(&mut self, group: GroupId, timestamp: Timestamp, drift_ppm_max: u64) {
        // In a sharded group, a range's log time can jump ahead when it receives keys from another range.
        if self.is_sharded && !group.is_catalog() {
            return;
        }
        self.check(group, |checks| {
            let before = checks.last_timestamp.filter(|before| before.resets == timestamp.resets);
            if before.is_some_and(|before| timestamp.term < before.term) {
                // This leader has been deposed without knowing it, so no replica will apply this timestamp.
                return Ok(());
            }
            if timestamp.is_time_synced || before.is_none() {
                checks.last_timestamp = timestamp.is_time_synced.then_some(timestamp);
            }
            let Some(before) = before else { return Ok(()) };
            let elapsed = timestamp.now - before.now;
            let drift = elapsed * u32::try_from(drift_ppm_max + 1_000).unwrap_or(u32::MAX) / 1_000_000;
            let from = Duration::from_millis(before.time_ms);
            let (earliest, latest) =
                (from + elapsed.saturating_sub(drift + LAG_MAX), from + elapsed + drift + LEAD_MAX);
            if (earliest..=latest).contains(&Duration::from_millis(timestamp.time_ms)) {
                return Ok(());
            }
            let description =
                format!("{elapsed:?} after {before:?}, an entry has the timestamp {}", timestamp.time_ms);
            Err((Invariant::LogTimeAccurate, description))
        });
    }
}
