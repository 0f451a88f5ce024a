//! Simulates a node's monotonic clock and wall clock, both of which deviate from the true time.

use crate::{faults::Faults, random::Random};
use std::time::Duration;

/// The true Unix time at the start of a run.
pub(crate) const EPOCH_MS: u64 = 1_700_000_000_000;

/// The clocks of one node.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// How much faster than the true time the clocks run, in parts per million.
    drift_ppm: i64,
    wall_offset_ms: i64,
    /// The true time and the monotonic reading when the process started, or when the clock was last adjusted.
    began: (Duration, Duration),
    /// The rate that temporarily replaces `drift_ppm` for the monotonic clock. Set only by a planted bug.
    slowed_ppm: Option<i64>,
}

impl Clock {
    pub(crate) fn draw(random: &mut Random, faults: &Faults) -> Self {
        let drift = random.below(2 * faults.drift_ppm_max + 1);
        let drift_ppm = i64::try_from(drift).unwrap_or(0) - i64::try_from(faults.drift_ppm_max).unwrap_or(0);
        Self { drift_ppm, wall_offset_ms: offset(random), began: Default::default(), slowed_ppm: None }
    }

    /// Resets the monotonic clock when the process starts.
    pub(crate) fn begin(&mut self, now: Duration) {
        (self.began, self.slowed_ppm) = ((now, Duration::ZERO), None);
    }

    /// Returns the time since the process started, as measured by this clock.
    pub(crate) fn monotonic(&self, now: Duration) -> Duration {
        let (began, shown) = self.began;
        shown + at_rate(now.saturating_sub(began), self.rate())
    }

    pub(crate) fn wall_ms(&self, now: Duration) -> u64 {
        let passed = u64::try_from(at_rate(now, self.drift_ppm).as_millis()).unwrap_or(0);
        (EPOCH_MS + passed).saturating_add_signed(self.wall_offset_ms)
    }

    /// Sets the wall clock to a new random offset.
    pub(crate) fn jump(&mut self, random: &mut Random) {
        self.wall_offset_ms = offset(random);
    }

    /// Makes the wall clock correct, and stops the drift.
    pub(crate) fn synchronize(&mut self, now: Duration) {
        self.began = (now, self.monotonic(now));
        (self.drift_ppm, self.wall_offset_ms) = (0, 0);
    }

    /// Moves the monotonic clock forward. Used only by a planted bug.
    pub(crate) fn set_ahead(&mut self, now: Duration, ahead_ms: u64) {
        self.began = (now, self.monotonic(now) + Duration::from_millis(ahead_ms));
    }

    /// Makes the monotonic clock skip the time between `since` and `now`. Used only by a planted bug.
    pub(crate) fn leave_out(&mut self, since: Duration, now: Duration) {
        self.began = (now, self.monotonic(since));
    }

    /// Slows the monotonic clock to a tenth of the true speed, or restores its speed. Used only by a planted
    /// bug.
    pub(crate) fn slow(&mut self, now: Duration, slow: bool) {
        self.began = (now, self.monotonic(now));
        self.slowed_ppm = slow.then_some(-900_000);
    }

    /// Returns the true time that it takes this clock to advance by `reading`. Rounds up, so that a timer
    /// never fires early.
    pub(crate) fn true_time(&self, shown: Duration) -> Duration {
        let nanos = u64::try_from(shown.as_nanos()).unwrap_or(u64::MAX);
        let rate = u128::from(1_000_000_u64.saturating_add_signed(self.rate()));
        let passes = (u128::from(nanos) * 1_000_000).div_ceil(rate);
        Duration::from_nanos(u64::try_from(passes).unwrap_or(nanos))
    }

    fn rate(&self) -> i64 {
        self.slowed_ppm.unwrap_or(self.drift_ppm)
    }
}

fn at_rate(passed: Duration, ppm: i64) -> Duration {
    let nanos = u64::try_from(passed.as_nanos()).unwrap_or(u64::MAX);
    let rate = u128::from(1_000_000_u64.saturating_add_signed(ppm));
    Duration::from_nanos(u64::try_from(u128::from(nanos) * rate / 1_000_000).unwrap_or(nanos))
}

/// Draws the error of a wall clock in milliseconds. Most clocks are nearly correct.
fn offset(random: &mut Random) -> i64 {
    let most_ms = if random.chance(600) { 100 } else { 4_000 };
    i64::try_from(random.below(2 * most_ms)).unwrap_or(0) - i64::try_from(most_ms).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_clock_shows_more_than_has_passed() {
        let began = (Duration::from_secs(1), Duration::ZERO);
        let mut clock = Clock { drift_ppm: 10_000, wall_offset_ms: -5, began, slowed_ppm: None };
        assert_eq!(clock.monotonic(Duration::from_secs(101)), Duration::from_secs(101));
        let before = clock.clone();
        assert_eq!(clock.true_time(Duration::from_secs(101)), Duration::from_secs(100));
        assert_eq!(clock.true_time(Duration::from_nanos(1)), Duration::from_nanos(1));
        assert_eq!(clock.wall_ms(Duration::ZERO), EPOCH_MS - 5);
        clock.slow(Duration::from_secs(101), true);
        assert_eq!(clock.monotonic(Duration::from_secs(111)), Duration::from_secs(102));
        assert_eq!(before.wall_ms(Duration::from_secs(200)), clock.wall_ms(Duration::from_secs(200)));
    }
}
