//! Decides when a node without a catalog leader stops reporting that it is ready.

use std::time::Duration;

/// The shortest grace period, in election timeouts. An ordinary election must not make every node unready.
const GRACE_ELECTIONS_MIN: u32 = 3;

/// Tracks how long a node has been without a catalog leader.
#[derive(Debug, Default)]
pub struct Isolation {
    since: Option<Duration>,
}

impl Isolation {
    /// Records whether the node reaches a catalog leader at the monotonic time `now`.
    pub fn observe(&mut self, now: Duration, has_leader: bool) {
        self.since = if has_leader { None } else { self.since.or(Some(now)) };
    }

    /// Returns whether the node has had no catalog leader for the whole grace period.
    #[must_use]
    pub fn exceeds(&self, now: Duration, grace: Duration, election_timeout: Duration) -> bool {
        let grace = grace.max(election_timeout * GRACE_ELECTIONS_MIN);
        self.since.is_some_and(|since| now.saturating_sub(since) >= grace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_counts_as_isolated_only_after_an_uninterrupted_period_without_a_leader() {
        let (mut isolation, seconds) = (Isolation::default(), Duration::from_secs);
        for (now, has_leader, expected) in [
            (0, false, false),
            (4, true, false),
            (5, false, false),
            (9, false, false),
            (10, false, true),
            (11, true, false),
        ] {
            isolation.observe(seconds(now), has_leader);
            assert_eq!(isolation.exceeds(seconds(now), seconds(5), seconds(1)), expected, "at {now}");
            assert!(!isolation.exceeds(seconds(now), seconds(5), seconds(10)), "slow elections, at {now}");
        }
    }
}
