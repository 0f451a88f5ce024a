//! Limits how often a recurring problem is logged.

use std::time::{Duration, Instant};

/// The minimum time between two log messages about the same problem.
const INTERVAL: Duration = Duration::from_secs(60);

/// Remembers when a recurring problem was last logged.
#[derive(Debug, Default)]
pub(crate) struct LogInterval(Option<Instant>);

impl LogInterval {
    /// Returns whether to log now. After returning `true`, returns `false` for `INTERVAL`.
    pub(crate) fn is_over(&mut self) -> bool {
        let is_over = self.0.is_none_or(|logged| logged.elapsed() >= INTERVAL);
        if is_over {
            self.0 = Some(Instant::now());
        }
        is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_happens_all_the_time_is_logged_once_in_a_while() {
        let mut interval = LogInterval::default();
        assert!(interval.is_over() && !interval.is_over());
        interval.0 = Instant::now().checked_sub(INTERVAL);
        assert!(interval.is_over() && !interval.is_over());
    }
}
