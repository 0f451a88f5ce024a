//! Tracks the time that a request has left.

use std::time::{Duration, Instant};

/// The interval at which a request polls for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time limit of a request.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    started: Instant,
    timeout: Duration,
}

impl Deadline {
    /// Creates a deadline that expires after `timeout`.
    #[must_use]
    pub fn after(timeout: Duration) -> Self {
        Self { started: Instant::now(), timeout }
    }

    /// Returns when the request started.
    pub(crate) fn started(&self) -> Instant {
        self.started
    }

    /// Returns the time left, or zero if the deadline has passed.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.timeout.saturating_sub(self.started.elapsed())
    }

    /// Returns the time elapsed since the request started.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns a new deadline that expires with this one or after `from_now`, whichever is earlier.
    #[must_use]
    pub fn at_most(&self, from_now: Duration) -> Self {
        Self::after(self.remaining().min(from_now))
    }

    /// Sleeps for one poll interval and returns `true`. Returns `false` immediately if too little time is
    /// left for another poll.
    pub(crate) async fn wait_for_next_poll(&self) -> bool {
        let has_time = self.remaining() > POLL_INTERVAL;
        if has_time {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        has_time
    }
}
