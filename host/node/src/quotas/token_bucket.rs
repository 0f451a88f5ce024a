//! A lock-free token bucket that enforces one rate limit on one node.

use quorate_types::RateUsage;
use std::{
    sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// The sentinel rate that disables the limit.
const UNLIMITED: u64 = u64::MAX;
/// The balance is kept in thousandths of a token, so a rate of N tokens per second adds N to it every
/// millisecond.
const UNITS_PER_TOKEN: i64 = 1_000;
/// The maximum debt, in seconds at the current rate. Any debt beyond that is forgiven.
const DEBT_SECONDS_MAX: i64 = 60;
/// The shortest retry delay that is returned. After a shorter one, the bucket would still be almost empty.
const RETRY_DELAY_MIN_MS: u64 = 50;

/// A lock-free token bucket for one resource (commands or fuel) on this node.
///
/// The burst size is one second's worth of tokens. A request is admitted as long as the balance is positive,
/// and may drive it negative, because a command's fuel cost is known only after it has run.
#[derive(Debug)]
pub(super) struct TokenBucket {
    /// The usage since the last call of `take_usage`. It is counted even without a limit.
    used: AtomicU64,
    /// Whether a request was refused since the last call of `take_usage`.
    was_limited: AtomicBool,
    /// The refill rate in tokens per second, or `UNLIMITED`.
    rate: AtomicU64,
    /// The balance in thousandths of a token. A negative balance is debt.
    balance: AtomicI64,
    /// The monotonic time of the last refill, in milliseconds.
    refilled_at_ms: AtomicU64,
}

impl Default for TokenBucket {
    fn default() -> Self {
        Self {
            used: AtomicU64::new(0),
            was_limited: AtomicBool::new(false),
            rate: AtomicU64::new(UNLIMITED),
            balance: AtomicI64::new(0),
            refilled_at_ms: AtomicU64::new(0),
        }
    }
}

impl TokenBucket {
    /// Sets the rate in tokens per second. `None` removes the limit.
    pub(super) fn set_rate(&self, rate: Option<u64>) {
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
        self.refill(rate, now());
        let balance = self.balance.load(Relaxed);
        if balance > 0 {
            return Ok(());
        }
        self.was_limited.store(true, Relaxed);
        let wait_ms = balance.unsigned_abs().div_ceil(rate).max(RETRY_DELAY_MIN_MS);
        Err(Duration::from_millis(wait_ms))
    }

    /// Deducts `amount` tokens, even if that makes the balance negative.
    pub(super) fn charge(&self, amount: u64) {
        if self.rate.load(Relaxed) != UNLIMITED {
            let cost = to_i64_saturating(amount).saturating_mul(UNITS_PER_TOKEN);
            self.update_balance(|balance| balance.saturating_sub(cost));
        }
    }

    /// Adds `amount` to the reported usage, without changing the balance.
    pub(super) fn record_usage(&self, amount: u64) {
        self.used.fetch_add(amount, Relaxed);
    }

    /// Returns and resets the usage since the last call, as a per-second rate over `elapsed`.
    pub(super) fn take_usage(&self, elapsed: Duration) -> RateUsage {
        let used = u128::from(self.used.swap(0, Relaxed)) * 1_000 / elapsed.as_millis().max(1);
        RateUsage {
            used: u64::try_from(used).unwrap_or(u64::MAX),
            was_limited: self.was_limited.swap(false, Relaxed),
        }
    }

    fn refill(&self, rate: u64, now: Duration) {
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let refilled_at_ms = self.refilled_at_ms.load(Relaxed);
        // Only one thread performs the refill for any given millisecond.
        if now_ms <= refilled_at_ms
            || self.refilled_at_ms.compare_exchange(refilled_at_ms, now_ms, Relaxed, Relaxed).is_err()
        {
            return;
        }
        let gained = to_i64_saturating((now_ms - refilled_at_ms).saturating_mul(rate));
        let capacity = to_i64_saturating(rate).saturating_mul(UNITS_PER_TOKEN);
        let balance_min = capacity.saturating_mul(-DEBT_SECONDS_MAX);
        self.update_balance(|balance| balance.max(balance_min).saturating_add(gained).min(capacity));
    }

    fn update_balance(&self, change: impl Fn(i64) -> i64) {
        // This cannot fail, because the closure always returns `Some`.
        let _ = self.balance.fetch_update(Relaxed, Relaxed, |balance| Some(change(balance)));
    }
}

fn to_i64_saturating(amount: u64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> impl FnOnce() -> Duration {
        move || Duration::from_millis(1_000_000 + ms)
    }

    fn bucket_with_rate(rate: u64) -> TokenBucket {
        let bucket = TokenBucket::default();
        bucket.set_rate(Some(rate));
        bucket
    }

    /// Drains the bucket one token at a time in every millisecond of the interval, and returns the number of
    /// admitted requests.
    fn count_admitted(bucket: &TokenBucket, from_ms: u64, until_ms: u64) -> u64 {
        let mut admitted = 0;
        for ms in from_ms..until_ms {
            while bucket.check(at(ms)).is_ok() {
                bucket.charge(1);
                admitted += 1;
            }
        }
        admitted
    }

    #[test]
    fn allows_one_second_burst_then_steady_rate() {
        for rate in [1, 7, 1_000, 50_000] {
            let bucket = bucket_with_rate(rate);
            assert_eq!(count_admitted(&bucket, 0, 1), rate);
            let later = count_admitted(&bucket, 1, 10_001);
            assert!(later.abs_diff(10 * rate) <= 1, "admitted {later} in ten seconds at {rate} per second");
        }
    }

    #[test]
    fn debt_is_repaid_before_further_requests() {
        let bucket = bucket_with_rate(100);
        assert_eq!(bucket.check(at(0)), Ok(()));
        bucket.charge(350);
        assert_eq!(bucket.check(at(0)), Err(Duration::from_millis(2_500)));
        assert!(bucket.check(at(2_500)).is_err() && bucket.check(at(2_501)).is_ok());
    }

    #[test]
    fn debt_is_capped_at_one_minute() {
        let bucket = bucket_with_rate(10);
        assert_eq!(bucket.check(at(0)), Ok(()));
        bucket.charge(1_000_000);
        count_admitted(&bucket, 1, 2);
        let wait = bucket.check(at(2)).expect_err("the bucket is still in debt");
        assert!(wait <= Duration::from_secs(60), "{wait:?}");
    }

    #[test]
    fn unlimited_bucket_never_refuses_or_accrues_debt() {
        let bucket = TokenBucket::default();
        bucket.record_usage(9);
        bucket.charge(u64::MAX);
        assert_eq!(bucket.check(|| panic!("the clock must not be read")), Ok(()));
        assert_eq!(bucket.take_usage(Duration::from_secs(3)), RateUsage { used: 3, was_limited: false });
        bucket.set_rate(Some(5));
        assert_eq!(bucket.check(at(0)), Ok(()), "charges from before the limit do not count");
    }
}
