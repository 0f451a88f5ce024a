//! Extrapolates a clock between occasional readings.

use std::time::Duration;

/// A clock's value at an instant of this node's monotonic clock, from which later values are extrapolated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockReading {
    value: Duration,
    at: Duration,
}

impl ClockReading {
    /// Creates a reading of a clock that showed `value` at the monotonic time `read_at`.
    #[must_use]
    pub fn new(value: Duration, read_at: Duration) -> Self {
        Self { value, at: read_at }
    }

    /// Returns the clock's extrapolated value at the monotonic time `now`.
    pub(crate) fn at(self, now: Duration) -> Duration {
        self.value + now.saturating_sub(self.at)
    }

    /// Returns the clock's extrapolated value at `now`, in whole milliseconds.
    #[must_use]
    pub fn milliseconds_at(self, now: Duration) -> u64 {
        u64::try_from(self.at(now).as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the reading of a clock that is `offset` behind this clock.
    #[must_use]
    pub fn behind_by(self, offset: Duration) -> Self {
        Self { value: self.value.saturating_sub(offset), ..self }
    }

    /// The clock's value when it was read.
    pub(crate) fn value(self) -> Duration {
        self.value
    }

    /// The monotonic time at which the clock was read.
    pub(crate) fn read_at(self) -> Duration {
        self.at
    }
}
