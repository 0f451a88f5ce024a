//! Slows the writers of a range that grows faster than it can be split.

use super::RangeSize;
use quorate_catalog::{CatalogState, ShardedGroup};
use quorate_types::PlacementMode;
use std::time::Duration;

/// Writers are throttled above this multiple of the split threshold.
const LIMIT_FACTOR: u64 = 2;
/// The lowest size at which writers are throttled. A smaller range needs no protection, and overwrites would
/// make it measure its size all the time.
const LIMIT_BYTES_MIN: u64 = 4 << 20;
/// Throttling ends if no keys have moved for this long. A split that cannot start must not cause an outage.
const STALL_TIMEOUT_MS: u64 = 20_000;
/// While throttled, the range may still grow by `1 / TRICKLE_DIVISOR` of the limit within `STALL_TIMEOUT_MS`.
const TRICKLE_DIVISOR: u64 = 4;
/// The shortest time between two requests for a measurement.
const MEASUREMENT_INTERVAL_MIN: Duration = Duration::from_millis(250);

/// Whether a range's leader admits commands for the plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteAdmission {
    Admitted,
    /// `measure` requests a size measurement, because overwrites also count as growth until the next one.
    Refused {
        measure: bool,
    },
}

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

    /// Decides whether to admit the next commands. `range` returns the range's generation and size, and is
    /// called only if needed.
    pub fn check(
        &mut self,
        now: impl FnOnce() -> Duration,
        range: impl FnOnce() -> (u64, RangeSize),
    ) -> WriteAdmission {
        let earlier = self.excess.take();
        let Some(limit) = self.limit_bytes else { return WriteAdmission::Admitted };
        let (generation, size) = range();
        let bytes = size.measured.saturating_add(size.written);
        let earlier = earlier.filter(|excess| excess.generation == generation);
        if bytes <= limit {
            // Overwrites pass the limit again after each measurement. That must not restart the wait for a split.
            self.excess = earlier.filter(|_| size.measured > limit / LIMIT_FACTOR);
            return WriteAdmission::Admitted;
        }
        let now = now();
        let excess = *self.excess.insert(earlier.unwrap_or(Excess { since: now, generation, bytes }));
        let waited_ms = u64::try_from(now.saturating_sub(excess.since).as_millis()).unwrap_or(u64::MAX);
        let trickle = (limit / TRICKLE_DIVISOR / STALL_TIMEOUT_MS).saturating_mul(waited_ms);
        if waited_ms >= STALL_TIMEOUT_MS || bytes < excess.bytes.saturating_add(trickle) {
            return WriteAdmission::Admitted;
        }
        let measure = !size.is_accurate() && now >= self.measure_at;
        if measure {
            self.measure_at = now + MEASUREMENT_INTERVAL_MIN;
        }
        WriteAdmission::Refused { measure }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn writes_are_throttled_during_split_and_unthrottled_if_split_stalls() {
        let mut throttle = Throttle { limit_bytes: Some(80 * MIB), ..Throttle::default() };
        let mut check = |second, generation, measured, written| {
            let size = RangeSize { measured: measured * MIB, written: written * MIB, is_outdated: false };
            throttle.check(|| Duration::from_secs(second), || (generation, size))
        };
        let refused = WriteAdmission::Refused { measure: false };
        assert_eq!(check(1, 1, 40, 40), WriteAdmission::Admitted);
        assert_eq!(check(2, 1, 40, 41), WriteAdmission::Refused { measure: true });
        assert_eq!(check(2, 1, 40, 41), refused);
        assert_eq!([check(5, 1, 81, 2), check(5, 1, 81, 4)], [WriteAdmission::Admitted, refused]);
        assert_eq!([check(21, 2, 150, 0), check(40, 2, 170, 0)], [refused; 2], "a slice has left");
        assert_eq!(check(41, 2, 500, 0), WriteAdmission::Admitted);
        assert_eq!([check(42, 2, 78, 0), check(43, 2, 78, 3)], [WriteAdmission::Admitted; 2], "overwrites");
        assert_eq!([check(44, 2, 30, 0), check(45, 2, 90, 0)], [WriteAdmission::Admitted, refused]);
    }
}
