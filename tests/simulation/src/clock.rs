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
    anchor: (Duration, Duration),
    /// The rate that temporarily replaces `drift_ppm` for the monotonic clock. Set only by a planted bug.
    slowed_ppm: Option<i64>,
}

impl Clock {
    pub(crate) fn draw(random: &mut Random, faults: &Faults) -> Self {
        let drift = random.below(2 * faults.drift_ppm_max + 1);
        let drift_ppm = i64::try_from(drift).unwrap_or(0) - i64::try_from(faults.drift_ppm_max).unwrap_or(0);
        Self {
            drift_ppm,
            wall_offset_ms: draw_offset_ms(random),
            anchor: Default::default(),
            slowed_ppm: None,
        }
    }

    /// Resets the monotonic clock when the process starts.
    pub(crate) fn reset(&mut self, now: Duration) {
        (self.anchor, self.slowed_ppm) = ((now, Duration::ZERO), None);
    }

    /// Returns the time since the process started, as measured by this clock.
    pub(crate) fn monotonic(&self, now: Duration) -> Duration {
        let (anchor_time, reading) = self.anchor;
        reading + at_rate(now.saturating_sub(anchor_time), self.rate())
    }

    pub(crate) fn wall_ms(&self, now: Duration) -> u64 {
        let elapsed = u64::try_from(at_rate(now, self.drift_ppm).as_millis()).unwrap_or(0);
        (EPOCH_MS + elapsed).saturating_add_signed(self.wall_offset_ms)
    }

    /// Sets the wall clock to a new random offset.
    pub(crate) fn jump(&mut self, random: &mut Random) {
        self.wall_offset_ms = draw_offset_ms(random);
    }

    /// Makes the wall clock correct, and stops the drift.
    pub(crate) fn synchronize(&mut self, now: Duration) {
        self.anchor = (now, self.monotonic(now));
        (self.drift_ppm, self.wall_offset_ms) = (0, 0);
    }

    /// Moves the monotonic clock forward. Used only by a planted bug.
    pub(crate) fn set_ahead(&mut self, now: Duration, ahead_ms: u64) {
        self.anchor = (now, self.monotonic(now) + Duration::from_millis(ahead_ms));
    }

    /// Makes the monotonic clock skip the time between `since` and `now`. Used only by a planted bug.
    pub(crate) fn skip_interval(&mut self, since: Duration, now: Duration) {
        self.anchor = (now, self.monotonic(since));
    }

    /// Slows the monotonic clock to a tenth of the true speed, or restores its speed. Used only by a planted
    /// bug.
    pub(crate) fn set_slow(&mut self, now: Duration, is_slow: bool) {
        self.anchor = (now, self.monotonic(now));
        self.slowed_ppm = is_slow.then_some(-900_000);
    }

    /// Returns the true time that it takes this clock to advance by `reading`. Rounds up, so that a timer
    /// never fires early.
    pub(crate) fn true_time(&self, reading: Duration) -> Duration {
        let nanos = u64::try_from(reading.as_nanos()).unwrap_or(u64::MAX);
        let rate = u128::from(1_000_000_u64.saturating_add_signed(self.rate()));
        let true_nanos = (u128::from(nanos) * 1_000_000).div_ceil(rate);
        Duration::from_nanos(u64::try_from(true_nanos).unwrap_or(nanos))
    }

    fn rate(&self) -> i64 {
        self.slowed_ppm.unwrap_or(self.drift_ppm)
    }
}

fn at_rate(elapsed: Duration, ppm: i64) -> Duration {
    let nanos = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX);
    let rate = u128::from(1_000_000_u64.saturating_add_signed(ppm));
    Duration::from_nanos(u64::try_from(u128::from(nanos) * rate / 1_000_000).unwrap_or(nanos))
}

/// Draws the error of a wall clock in milliseconds. Most clocks are nearly correct.
fn draw_offset_ms(random: &mut Random) -> i64 {
    let max_ms = if random.chance(600) { 100 } else { 4_000 };
    i64::try_from(random.below(2 * max_ms)).unwrap_or(0) - i64::try_from(max_ms).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_clock_runs_ahead_of_true_time() {
        let anchor = (Duration::from_secs(1), Duration::ZERO);
        let mut clock = Clock { drift_ppm: 10_000, wall_offset_ms: -5, anchor, slowed_ppm: None };
        assert_eq!(clock.monotonic(Duration::from_secs(101)), Duration::from_secs(101));
        let before = clock.clone();
        assert_eq!(clock.true_time(Duration::from_secs(101)), Duration::from_secs(100));
        assert_eq!(clock.true_time(Duration::from_nanos(1)), Duration::from_nanos(1));
        assert_eq!(clock.wall_ms(Duration::ZERO), EPOCH_MS - 5);
        clock.set_slow(Duration::from_secs(101), true);
        assert_eq!(clock.monotonic(Duration::from_secs(111)), Duration::from_secs(102));
        assert_eq!(before.wall_ms(Duration::from_secs(200)), clock.wall_ms(Duration::from_secs(200)));
    }
}
