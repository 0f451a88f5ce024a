//! Extrapolates a clock between occasional readings.

use std::time::Duration;

/// A clock's value at an instant of this node's monotonic clock, from which later values are extrapolated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockReading {
    shown: Duration,
    at: Duration,
}

impl ClockReading {
    /// Creates a reading of a clock that showed `value` at the monotonic time `read_at`.
    #[must_use]
    pub fn new(shown: Duration, at: Duration) -> Self {
        Self { shown, at }
    }

    /// Returns the clock's extrapolated value at the monotonic time `now`.
    pub(crate) fn at(self, now: Duration) -> Duration {
        self.shown + now.saturating_sub(self.at)
    }

    /// Returns the clock's extrapolated value at `now`, in whole milliseconds.
    #[must_use]
    pub fn milliseconds_at(self, now: Duration) -> u64 {
        u64::try_from(self.at(now).as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the reading of a clock that is `offset` behind this clock.
    #[must_use]
    pub fn behind_by(self, time: Duration) -> Self {
        Self { shown: self.shown.saturating_sub(time), ..self }
    }

    /// The clock's value when it was read.
    pub(crate) fn shown(self) -> Duration {
        self.shown
    }

    /// The monotonic time at which the clock was read.
    pub(crate) fn taken(self) -> Duration {
        self.at
    }
}
