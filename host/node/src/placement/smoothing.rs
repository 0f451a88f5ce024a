//! Filters noise out of measurements, so that a steady load causes neither reports nor plans.

use std::time::Duration;

/// The time constant of the moving average of a load.
const LOAD_WINDOW: Duration = Duration::from_secs(30);
/// No load is reported before it was measured for this long.
pub(super) const LOAD_WINDOW_MIN: Duration = Duration::from_secs(5);
/// The minimum change of a load that is reported. A load below half of this counts as zero.
const LOAD_STEP_MICROS_PER_SECOND: u64 = 100;
/// A measurement is reported again when it has changed by more than this percentage.
const STEP_PERCENT: u64 = 5;

/// Returns whether a measurement has changed by more than [`STEP_PERCENT`], and by at least `step_min`.
pub(super) fn differs(reported: u64, current: u64, step_min: u64) -> bool {
    let change = reported.abs_diff(current);
    change >= step_min && change > reported.saturating_mul(STEP_PERCENT) / 100
}

/// An exponential moving average of the rate at which a counter of CPU time grows.
#[derive(Debug)]
pub(super) struct SmoothedLoad {
    started_at: Duration,
    sampled_at: Duration,
    total: Duration,
    nanos_per_second: u64,
    reported: u64,
}

impl SmoothedLoad {
    pub(super) fn new(now: Duration, total: Duration) -> Self {
        Self { started_at: now, sampled_at: now, total, nanos_per_second: 0, reported: 0 }
    }

    /// Records the counter's current value, and returns the load to report, in microseconds per second.
    pub(super) fn sample(&mut self, now: Duration, total: Duration) -> u64 {
        if now <= self.sampled_at {
            return self.reported;
        }
        let cpu_time = total.saturating_sub(self.total);
        if self.nanos_per_second > 0 || !cpu_time.is_zero() {
            // The previous average is weighted by the time that it covers, so that a new leader does not
            // understate its load.
            let weight = (self.sampled_at - self.started_at).min(LOAD_WINDOW);
            let sum = u128::from(self.nanos_per_second) * weight.as_nanos()
                + cpu_time.as_nanos() * Duration::from_secs(1).as_nanos();
            let average = sum / (weight + (now - self.sampled_at)).as_nanos();
            self.nanos_per_second = u64::try_from(average).unwrap_or(u64::MAX);
        }
        (self.sampled_at, self.total) = (now, total);

        let load = self.nanos_per_second / 1000;
        if load < LOAD_STEP_MICROS_PER_SECOND / 2 || now < self.started_at + LOAD_WINDOW_MIN {
            self.reported = 0;
        } else if differs(self.reported, load, LOAD_STEP_MICROS_PER_SECOND) {
            self.reported = load;
        }
        self.reported
    }
}
