//! Computes the delays between retries, for clients and for connections between nodes.

use std::{
    hash::{BuildHasher, Hasher, RandomState},
    time::Duration,
};

/// Exponential backoff with jitter. Each delay is drawn from the upper half of its range, so that callers
/// that failed together do not retry in lockstep.
#[derive(Debug)]
pub struct Backoff {
    shortest: Duration,
    longest: Duration,
    next: Duration,
}

impl Backoff {
    /// Creates a backoff whose range doubles from `min` up to `max`.
    #[must_use]
    pub fn new(shortest: Duration, longest: Duration) -> Self {
        Self { shortest, longest: longest.max(shortest), next: shortest }
    }

    /// Returns to the minimum delay. Call it after a success.
    pub fn reset(&mut self) {
        self.next = self.shortest;
    }

    /// Returns the delay before the next attempt, and doubles the range for the one after.
    #[must_use]
    pub fn wait(&mut self) -> Duration {
        self.wait_with(RandomState::new().build_hasher().finish())
    }

    fn wait_with(&mut self, random: u64) -> Duration {
        let whole = self.next;
        self.next = whole.saturating_mul(2).min(self.longest);
        let half = whole / 2;
        let nanos = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX).saturating_add(1);
        whole - half + Duration::from_nanos(random % nanos)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORTEST: Duration = Duration::from_millis(50);
    const LONGEST: Duration = Duration::from_millis(300);

    #[test]
    fn waits_double_up_to_the_longest_and_start_again_after_a_reset() {
        let mut backoff = Backoff::new(SHORTEST, LONGEST);
        let waits: Vec<_> = (0..5).map(|_| backoff.wait_with(0).as_millis()).collect();
        assert_eq!(waits, [25, 50, 100, 150, 150]);
        backoff.reset();
        assert_eq!(backoff.wait_with(0).as_millis(), 25);
    }

    #[test]
    fn jitter_stays_between_half_and_the_whole() {
        for random in [0, 1, 12_345, u64::MAX / 2, u64::MAX] {
            let wait = Backoff::new(SHORTEST, LONGEST).wait_with(random);
            assert!(wait >= SHORTEST / 2 && wait <= SHORTEST, "{wait:?}");
        }
    }

    #[test]
    fn no_wait_at_all_is_possible() {
        assert_eq!(Backoff::new(Duration::ZERO, Duration::ZERO).wait_with(u64::MAX), Duration::ZERO);
    }
}
