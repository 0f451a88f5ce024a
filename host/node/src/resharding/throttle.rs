//! Slows the writers of a range that grows faster than it can be split.
//!
//! Commands in flight are not part of the range's size yet, so the throttle bounds their bytes. With a threshold of
//! 8 MiB, a range of 10 MiB admits 14 MiB of them. Above 16 MiB, it admits only a trickle until the split shrinks it.

use quorate_catalog::{CatalogState, ShardedGroup};
use quorate_replica::StoredSize;
use quorate_types::PlacementMode;
use std::time::Duration;

/// Writers are throttled above this multiple of the split threshold.
const LIMIT_FACTOR: u64 = 2;
/// Commands in flight may exceed the limit by `1 / IN_FLIGHT_DIVISOR` of it.
const IN_FLIGHT_DIVISOR: u64 = 2;
/// The lowest size at which writers are throttled. A smaller range needs no protection, and overwrites would
/// make a memory machine measure its size all the time.
const LIMIT_BYTES_MIN: u64 = 4 << 20;
/// Throttling ends if no keys have moved for this long. A split that cannot start must not cause an outage.
const STALL_TIMEOUT_MS: u64 = 20_000;
/// While throttled, the range may still grow by `1 / TRICKLE_DIVISOR` of the limit within `STALL_TIMEOUT_MS`.
const TRICKLE_DIVISOR: u64 = 4;
/// The shortest time between two requests for a measurement.
const MEASUREMENT_INTERVAL_MIN: Duration = Duration::from_millis(250);

/// The throttle of one range at its leader. Times are monotonic.
#[derive(Debug, Default)]
pub struct Throttle {
    limit_bytes: Option<u64>,
    excess: Option<Excess>,
    measure_at: Duration,
}

/// The time and the range's size when the range exceeded its limit, or when keys last moved since then.
#[derive(Clone, Copy, Debug)]
struct Excess {
    since: Duration,
    generation: u64,
    bytes: u64,
}

impl Throttle {
    /// Updates the limit from the catalog. There is no limit unless the placement driver would split the
    /// range.
    pub fn update_limit(
        &mut self,
        catalog: &CatalogState,
        sharded: &ShardedGroup,
        can_reshard: bool,
        wall_ms: u64,
    ) {
        let policy = sharded.effective_policy();
        let is_split_automatically = can_reshard
            && !policy.is_fixed
            && catalog.placement_settings().mode == PlacementMode::Act
            && catalog.placement_paused_until(wall_ms).is_none();
        self.limit_bytes = is_split_automatically
            .then(|| policy.split_bytes.saturating_mul(LIMIT_FACTOR).max(LIMIT_BYTES_MIN));
    }

    /// Returns whether writers are waiting for the range to shrink, in which case its split should not pause
    /// between slices.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.excess.is_some()
    }

    /// Returns the size of the commands in flight from which further ones are refused, or `None` if there is no limit.
    /// `range` returns the range's generation and size. Both functions are called only if needed.
    pub fn in_flight_bytes_max(
        &mut self,
        now: impl FnOnce() -> Duration,
        range: impl FnOnce() -> (u64, StoredSize),
    ) -> Option<u64> {
        let earlier = self.excess.take();
        let limit = self.limit_bytes?;
        let (generation, size) = range();
        let bytes = if size.follows_entries { size.plugin_bytes } else { size.projected_bytes() };
        let current = earlier.filter(|excess| excess.generation == generation);
        if bytes <= limit {
            // A memory machine's overwrites pass the limit again after each measurement. That must not restart the wait
            // for a split.
            self.excess = current.filter(|_| size.plugin_bytes > limit / LIMIT_FACTOR);
            return Some((limit - bytes).saturating_add(limit / IN_FLIGHT_DIVISOR));
        }
        let now = now();
        // The baseline never rises, or each small slice that leaves would let a large command in.
        let baseline = earlier.map_or(bytes, |excess| excess.bytes.min(bytes));
        let excess =
            *self.excess.insert(current.unwrap_or(Excess { since: now, generation, bytes: baseline }));
        let waited_ms = u64::try_from(now.saturating_sub(excess.since).as_millis()).unwrap_or(u64::MAX);
        let trickle = (limit / TRICKLE_DIVISOR / STALL_TIMEOUT_MS).saturating_mul(waited_ms);
        (waited_ms < STALL_TIMEOUT_MS).then(|| excess.bytes.saturating_add(trickle).saturating_sub(bytes))
    }

    /// Whether to measure a range that has refused a command, because overwrites may have been taken for growth.
    pub fn should_measure(&mut self, now: Duration, size: StoredSize) -> bool {
        let is_due = self.is_active() && !size.is_accurate() && now >= self.measure_at;
        if is_due {
            self.measure_at = now + MEASUREMENT_INTERVAL_MIN;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn writes_are_throttled_during_split_and_unthrottled_if_split_stalls() {
        let mut throttle = Throttle { limit_bytes: Some(80 * MIB), ..Throttle::default() };
        let mut admitted_mib = |second, generation, measured, written| {
            let size = StoredSize {
                plugin_bytes: measured * MIB,
                unverified_bytes: written * MIB,
                ..StoredSize::default()
            };
            throttle
                .in_flight_bytes_max(|| Duration::from_secs(second), || (generation, size))
                .map(|bytes| bytes.div_ceil(MIB))
        };
        assert_eq!([admitted_mib(1, 1, 10, 0), admitted_mib(1, 1, 40, 40)], [Some(110), Some(40)]);
        assert_eq!(admitted_mib(2, 1, 40, 41), Some(0));
        assert_eq!([admitted_mib(5, 1, 81, 2), admitted_mib(5, 1, 81, 4)], [Some(1), Some(0)]);
        assert_eq!(
            [admitted_mib(21, 2, 150, 0), admitted_mib(40, 2, 150, 0)],
            [Some(0); 2],
            "a slice has left"
        );
        assert_eq!(admitted_mib(41, 2, 500, 0), None);
        assert_eq!([admitted_mib(42, 2, 78, 0), admitted_mib(43, 2, 78, 3)], [Some(42), None], "overwrites");
        assert_eq!([admitted_mib(44, 2, 30, 0), admitted_mib(45, 2, 90, 0)], [Some(90), Some(0)]);
    }
}
