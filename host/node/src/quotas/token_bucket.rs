//! A lock-free token bucket that enforces one rate limit on one node.
//!
//! Each kind of [`Traffic`] may use the whole rate, and is sure of half of it. For that, each has its own balance
//! beside the common one, and is admitted while either is positive. If timers run up a debt of ten minutes, for
//! example, they wait for it to be repaid, while clients continue at half the rate.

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
/// The shortest retry delay that is returned. After a shorter one, the bucket would still be almost empty.
const RETRY_DELAY_MIN_MS: u64 = 50;

/// The origin of a tenant's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// Commands and queries of clients.
    Client,
    /// Timers, messages and calls, which plugins start themselves.
    Plugin,
}

/// A lock-free token bucket for one resource (commands or fuel) on this node.
///
/// The burst size is one second's worth of tokens. A request is admitted as long as the balance is positive,
/// and may drive it negative, because a command's fuel cost is known only after it has run. Debt is never forgiven, or
/// repeated bursts would exceed the rate.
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
    /// The balance of each kind of `Traffic`, which is charged twice the cost, and so allows half the rate.
    own_balances: [AtomicI64; 2],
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
            own_balances: Default::default(),
            refilled_at_ms: AtomicU64::new(0),
        }
    }
}

impl TokenBucket {
    /// Sets the rate in tokens per second. `None` removes the limit, and forgives all debt.
    pub(super) fn set_rate(&self, rate: Option<u64>) {
        if rate.is_none() {
            self.own_balances.iter().chain([&self.balance]).for_each(|balance| balance.store(0, Relaxed));
        }
        self.rate.store(rate.map_or(UNLIMITED, |rate| rate.clamp(1, UNLIMITED - 1)), Relaxed);
    }

    pub(super) fn rate(&self) -> Option<u64> {
        Some(self.rate.load(Relaxed)).filter(|rate| *rate != UNLIMITED)
    }

    /// Returns the tokens that nobody has used.
    pub(super) fn available(&self, now: Duration) -> u64 {
        let Some(rate) = self.rate() else { return UNLIMITED };
        self.refill(rate, now);
        u64::try_from(self.balance.load(Relaxed) / UNITS_PER_TOKEN).unwrap_or(0)
    }

    /// Returns the tokens that have been used in advance.
    pub(super) fn debt(&self, now: Duration) -> u64 {
        let Some(rate) = self.rate() else { return 0 };
        self.refill(rate, now);
        (self.balance.load(Relaxed) / UNITS_PER_TOKEN).min(0).unsigned_abs()
    }

    /// Checks whether a request may be admitted now. `now` is called only if there is a limit.
    ///
    /// # Errors
    /// Returns the delay after which to retry if the bucket is empty.
    pub(super) fn check(&self, traffic: Traffic, now: impl FnOnce() -> Duration) -> Result<(), Duration> {
        let Some(rate) = self.rate() else { return Ok(()) };
        self.refill(rate, now());
        let balance = self.balance.load(Relaxed).max(self.own_balances[traffic as usize].load(Relaxed));
        if balance > 0 {
            return Ok(());
        }
        self.was_limited.store(true, Relaxed);
        let wait_ms = balance.unsigned_abs().div_ceil(rate).max(RETRY_DELAY_MIN_MS);
        Err(Duration::from_millis(wait_ms))
    }

    /// Deducts `amount` tokens, even if that makes the balance negative.
    pub(super) fn charge(&self, traffic: Traffic, amount: u64) {
        if self.rate().is_some() {
            let cost = to_i64_saturating(amount).saturating_mul(UNITS_PER_TOKEN);
            update(&self.balance, |balance| balance.saturating_sub(cost));
            update(&self.own_balances[traffic as usize], |balance| {
                balance.saturating_sub(cost.saturating_mul(2))
            });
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
        let refill =
            |balance: &AtomicI64| update(balance, |balance| balance.saturating_add(gained).min(capacity));
        refill(&self.balance);
        let is_repaid = self.balance.load(Relaxed) > 0;
        for balance in &self.own_balances {
            refill(balance);
            // Using the half that nobody else wanted leaves no debt.
            if is_repaid {
                balance.fetch_max(0, Relaxed);
            }
        }
    }
}

fn update(balance: &AtomicI64, change: impl Fn(i64) -> i64) {
    // This cannot fail, because the closure always returns `Some`.
    let _ = balance.try_update(Relaxed, Relaxed, |balance| Some(change(balance)));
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
            while bucket.check(Traffic::Client, at(ms)).is_ok() {
                bucket.charge(Traffic::Client, 1);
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
        assert_eq!(bucket.check(Traffic::Client, at(0)), Ok(()));
        bucket.charge(Traffic::Client, 350);
        assert_eq!(bucket.check(Traffic::Client, at(0)), Err(Duration::from_millis(2_500)));
        assert!(
            bucket.check(Traffic::Client, at(2_500)).is_err()
                && bucket.check(Traffic::Client, at(2_501)).is_ok()
        );
    }

    #[test]
    fn costly_timers_and_cheap_commands_each_get_half_of_the_rate() {
        let (bucket, mut used) = (bucket_with_rate(100), [0_u64; 2]);
        for ms in (0..10_000_000).step_by(100) {
            for (traffic, cost) in [(Traffic::Plugin, 10_000), (Traffic::Client, 5)] {
                while bucket.check(traffic, at(ms)).is_ok() {
                    bucket.charge(traffic, cost);
                    used[traffic as usize] += cost;
                }
            }
        }
        assert!(used.iter().all(|used| used.abs_diff(500_000) <= 10_000), "{used:?}");
    }

    #[test]
    fn burst_is_repaid_in_full() {
        let bucket = bucket_with_rate(10);
        assert_eq!(bucket.check(Traffic::Client, at(0)), Ok(()));
        bucket.charge(Traffic::Client, 1_000_000);
        count_admitted(&bucket, 1, 2);
        let wait = bucket.check(Traffic::Client, at(2)).expect_err("the bucket is still in debt");
        assert_eq!(wait, Duration::from_millis(99_998_998));
    }

    #[test]
    fn unlimited_bucket_never_refuses_or_accrues_debt() {
        let bucket = TokenBucket::default();
        bucket.record_usage(9);
        bucket.charge(Traffic::Client, u64::MAX);
        assert_eq!(bucket.check(Traffic::Client, || panic!("the clock must not be read")), Ok(()));
        assert_eq!(bucket.take_usage(Duration::from_secs(3)), RateUsage { used: 3, was_limited: false });
        bucket.set_rate(Some(5));
        assert_eq!(
            bucket.check(Traffic::Client, at(0)),
            Ok(()),
            "charges from before the limit do not count"
        );
    }
}
