//! Exponential backoff for the attempts of a courier.

use quorate_replica::Obstacle;
use std::time::Duration;

const DELAY_MIN: Duration = Duration::from_millis(10);
const DELAY_MAX: Duration = Duration::from_secs(5);

/// The default allows an attempt at once.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Retry {
    /// The earliest time of the next attempt.
    pub(super) at: Duration,
    /// The reason why the last attempt failed.
    pub(super) obstacle: Option<Obstacle>,
    delay: Duration,
}

impl Retry {
    /// Ends the backoff after an attempt that made progress, and extends it otherwise.
    pub(super) fn record(&mut self, now: Duration, has_advanced: bool) {
        if has_advanced {
            *self = Self::default();
        } else {
            self.postpone(now);
        }
    }

    pub(super) fn postpone(&mut self, now: Duration) {
        self.delay = (self.delay * 2).clamp(DELAY_MIN, DELAY_MAX);
        self.at = now + self.delay;
    }
}
