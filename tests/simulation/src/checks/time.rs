//! What time a group says it is.

use super::{Checks, Invariant};
use quorate_types::GroupId;
use std::time::Duration;

/// Whoever leads next may have heard the time as late as this, and the entry that is stamped takes a while.
const LATE_MAX: Duration = Duration::from_secs(1);
/// Milliseconds are rounded, and the time is drawn towards wall clocks.
const EARLY_MAX: Duration = Duration::from_millis(20);

/// A stamp that is given out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) time_ms: u64,
    pub(crate) term: u64,
    pub(crate) now: Duration,
    /// Whether all replicas have heard of their leader for a while, and so know the time.
    pub(crate) is_known: bool,
    /// How often nodes have lost what they knew.
    pub(crate) losses: u64,
}

impl Checks {
    /// A leader stamps an entry, while clocks drift by no more than this. As long as all replicas know the
    /// time, nothing but what elapses changes it, whoever leads.
    pub(crate) fn stamped(&mut self, group: GroupId, stamp: Stamp, drift_ppm_max: u64) {
        // An adoption can advance a range's time.
        if self.is_sharded && !group.is_catalog() {
            return;
        }
        self.check(group, |checks| {
            let before = checks.stamp.filter(|before| before.losses == stamp.losses);
            if before.is_some_and(|before| stamp.term < before.term) {
                // It leads no more and has not heard so: nobody will see this stamp.
                return Ok(());
            }
            if stamp.is_known || before.is_none() {
                checks.stamp = stamp.is_known.then_some(stamp);
            }
            let Some(before) = before else { return Ok(()) };
            let elapsed = stamp.now - before.now;
            let drift = elapsed * u32::try_from(drift_ppm_max + 1_000).unwrap_or(u32::MAX) / 1_000_000;
            let from = Duration::from_millis(before.time_ms);
            let (earliest, latest) =
                (from + elapsed.saturating_sub(drift + LATE_MAX), from + elapsed + drift + EARLY_MAX);
            if (earliest..=latest).contains(&Duration::from_millis(stamp.time_ms)) {
                return Ok(());
            }
            let what = format!("{elapsed:?} after {before:?} an entry is stamped {}", stamp.time_ms);
            Err((Invariant::Time, what))
        });
    }
}
