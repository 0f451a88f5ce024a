//! A lock-free token bucket that enforces one rate limit on one node.

use quorate_types::RateUse;
use std::{
    sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// The sentinel rate that disables the limit.
const UNLIMITED: u64 = u64::MAX;
/// The balance is kept in thousandths of a token, so a rate of N tokens per second adds N to it every
/// millisecond.
const THOUSANDTHS: i64 = 1_000;
/// The maximum debt, in seconds at the current rate. Any debt beyond that is forgiven.
const OWED_SECONDS_MAX: i64 = 60;
/// The shortest retry delay that is returned. After a shorter one, the bucket would still be almost empty.
const WAIT_MIN_MS: u64 = 50;

/// A lock-free token bucket for one resource (commands or fuel) on this node.
///
/// The burst size is one second's worth of tokens. A request is admitted as long as the balance is positive,
/// and may drive it negative, because a command's fuel cost is known only after it has run.
#[derive(Debug)]
pub(super) struct Allowance {
    /// The usage since the last call of `take_usage`. It is counted even without a limit.
    used: AtomicU64,
    /// Whether a request was refused since the last call of `take_usage`.
    is_short: AtomicBool,
    /// The refill rate in tokens per second, or `UNLIMITED`.
    rate: AtomicU64,
    /// The balance in thousandths of a token. A negative balance is debt.
    left: AtomicI64,
    /// The monotonic time of the last refill, in milliseconds.
    grown_ms: AtomicU64,
}

impl Default for Allowance {
    fn default() -> Self {
        Self {
            used: AtomicU64::new(0),
            is_short: AtomicBool::new(false),
            rate: AtomicU64::new(UNLIMITED),
            left: AtomicI64::new(0),
            grown_ms: AtomicU64::new(0),
        }
    }
}

impl Allowance {
    /// Sets the rate in tokens per second. `None` removes the limit.
    pub(super) fn limit(&self, rate: Option<u64>) {
        self.rate.store(rate.map_or(UNLIMITED, |rate| rate.clamp(1, UNLIMITED - 1)), Relaxed);
    }

    /// Checks whether a request may be admitted now. `now` is called only if there is a limit.
    ///
    /// # Errors
    /// Returns the delay after which to retry if the bucket is empty.
    pub(super) fn check(&self, now: impl FnOnce() -> Duration) -> Result<(), Duration> {
        let rate = self.rate.load(Relaxed);
        if rate == UNLIMITED {
            return Ok(());
        }
        self.grow(rate, now());
        let left = self.left.load(Relaxed);
        if left > 0 {
            return Ok(());
        }
        self.is_short.store(true, Relaxed);
        let wait_ms = left.unsigned_abs().div_ceil(rate).max(WAIT_MIN_MS);
        Err(Duration::from_millis(wait_ms))
    }

    /// Deducts `amount` tokens, even if that makes the balance negative.
    pub(super) fn charge(&self, amount: u64) {
        if self.rate.load(Relaxed) != UNLIMITED {
            let cost = signed(amount).saturating_mul(THOUSANDTHS);
            self.change_left(|left| left.saturating_sub(cost));
        }
    }

    /// Adds `amount` to the reported usage, without changing the balance.
    pub(super) fn note(&self, amount: u64) {
        self.used.fetch_add(amount, Relaxed);
    }

    /// Returns and resets the usage since the last call, as a per-second rate over `elapsed`.
    pub(super) fn take_use(&self, elapsed: Duration) -> RateUse {
        let used = u128::from(self.used.swap(0, Relaxed)) * 1_000 / elapsed.as_millis().max(1);
        RateUse {
            used: u64::try_from(used).unwrap_or(u64::MAX),
            is_short: self.is_short.swap(false, Relaxed),
        }
    }

    fn grow(&self, rate: u64, now: Duration) {
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let grown_ms = self.grown_ms.load(Relaxed);
        // Only one thread performs the refill for any given millisecond.
        if now_ms <= grown_ms || self.grown_ms.compare_exchange(grown_ms, now_ms, Relaxed, Relaxed).is_err() {
            return;
        }
        let gained = signed((now_ms - grown_ms).saturating_mul(rate));
        let second = signed(rate).saturating_mul(THOUSANDTHS);
        let least = second.saturating_mul(-OWED_SECONDS_MAX);
        self.change_left(|left| left.max(least).saturating_add(gained).min(second));
    }

    fn change_left(&self, change: impl Fn(i64) -> i64) {
        // This cannot fail, because the closure always returns `Some`.
        let _ = self.left.fetch_update(Relaxed, Relaxed, |left| Some(change(left)));
    }
}

fn signed(amount: u64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> impl FnOnce() -> Duration {
        move || Duration::from_millis(1_000_000 + ms)
    }

    fn limited(rate: u64) -> Allowance {
        let allowance = Allowance::default();
        allowance.limit(Some(rate));
        allowance
    }

    /// Drains the bucket one token at a time in every millisecond of the interval, and returns the number of
    /// admitted requests.
    fn let_through(allowance: &Allowance, from_ms: u64, until_ms: u64) -> u64 {
        let mut let_through = 0;
        for ms in from_ms..until_ms {
            while allowance.check(at(ms)).is_ok() {
                allowance.charge(1);
                let_through += 1;
            }
        }
        let_through
    }

    #[test]
    fn a_second_is_there_at_once_and_then_so_much_each_second() {
        for rate in [1, 7, 1_000, 50_000] {
            let allowance = limited(rate);
            assert_eq!(let_through(&allowance, 0, 1), rate);
            let later = let_through(&allowance, 1, 10_001);
            assert!(later.abs_diff(10 * rate) <= 1, "admitted {later} in ten seconds at {rate} per second");
        }
    }

    #[test]
    fn what_costs_more_than_is_left_is_paid_off_first() {
        let allowance = limited(100);
        assert_eq!(allowance.check(at(0)), Ok(()));
        allowance.charge(350);
        assert_eq!(allowance.check(at(0)), Err(Duration::from_millis(2_500)));
        assert!(allowance.check(at(2_500)).is_err() && allowance.check(at(2_501)).is_ok());
    }

    #[test]
    fn what_timers_used_for_hours_does_not_hold_back_for_hours() {
        let allowance = limited(10);
        assert_eq!(allowance.check(at(0)), Ok(()));
        allowance.charge(1_000_000);
        let_through(&allowance, 1, 2);
        let wait = allowance.check(at(2)).expect_err("the bucket is still in debt");
        assert!(wait <= Duration::from_secs(60), "{wait:?}");
    }

    #[test]
    fn nothing_is_held_back_or_paid_off_without_a_limit() {
        let allowance = Allowance::default();
        allowance.note(9);
        allowance.charge(u64::MAX);
        assert_eq!(allowance.check(|| panic!("the clock must not be read")), Ok(()));
        assert_eq!(allowance.take_use(Duration::from_secs(3)), RateUse { used: 3, is_short: false });
        allowance.limit(Some(5));
        assert_eq!(allowance.check(at(0)), Ok(()), "charges from before the limit do not count");
    }
}
