//! Limits how often a recurring problem is logged.

use std::time::{Duration, Instant};

/// The minimum time between two log messages about the same problem.
const INTERVAL: Duration = Duration::from_secs(60);

/// Remembers when a recurring problem was last logged.
#[derive(Debug, Default)]
pub(crate) struct LogThrottle(Option<Instant>);

impl LogThrottle {
    /// Returns whether to log now. After returning `true`, returns `false` for `INTERVAL`.
    pub(crate) fn should_log(&mut self) -> bool {
        let is_due = self.0.is_none_or(|logged| logged.elapsed() >= INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recurring_problem_is_logged_once_per_interval() {
        let mut throttle = LogThrottle::default();
        assert!(throttle.should_log() && !throttle.should_log());
        throttle.0 = Instant::now().checked_sub(INTERVAL);
        assert!(throttle.should_log() && !throttle.should_log());
    }
}
