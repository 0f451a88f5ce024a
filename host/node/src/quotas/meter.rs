//! Meters one tenant's usage on this node, and enforces its rate limits and quotas.

use super::{Load, Traffic, token_bucket::TokenBucket, user_budgets::UserBudgets};
use quorate_replica::{EntryBody, Lookups};
use quorate_types::{RateUsage, Rates};
use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// The commands per second on one node above which a tenant's replicas look up only a sample of their writes.
const SAMPLING_START_COMMANDS_PER_SECOND: u128 = 1_000;
/// The rate at which sampling ends. It is lower, because the lookups could keep a saturated node below the first.
const SAMPLING_END_COMMANDS_PER_SECOND: u128 = 250;

/// The error for a request that exceeds its tenant's rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateExceeded {
    /// The name of the quota in the catalog.
    pub quota: &'static str,
    /// The tenant's cluster-wide limit per second.
    pub max: u64,
    /// The delay after which a retry can be admitted.
    pub retry_after: Duration,
}

/// One tenant's usage and limits on this node.
#[derive(Debug)]
pub struct Meter {
    buckets: Rates<TokenBucket>,
    /// The cluster-wide rate limits, or 0 where there is none.
    cluster_limits: Rates<AtomicU64>,
    /// The total memory of the tenant's plugin instances. The engine updates it.
    memory_bytes: Arc<AtomicU64>,
    memory_bytes_max: AtomicU64,
    is_memory_full: AtomicBool,
    /// The bytes that the tenant is known to store in the whole cluster. Local leaders add their growth.
    stored_bytes: AtomicU64,
    stored_bytes_max: AtomicU64,
    /// The excess that is tolerated while deleted groups are purged.
    slack_bytes: AtomicU64,
    /// The commands that all local replicas have applied since the last pass, and whether that pass found many.
    applied_commands: AtomicU64,
    is_busy: AtomicBool,
    load: Arc<Load>,
    users: Mutex<UserBudgets>,
}

impl Default for Meter {
    fn default() -> Self {
        Self::new(Arc::default())
    }
}

impl Meter {
    /// Creates a meter without limits. The engine counts the memory of the tenant's plugin instances in
    /// `memory_bytes`.
    #[must_use]
    pub fn new(memory_bytes: Arc<AtomicU64>) -> Self {
        Self {
            buckets: Rates::default(),
            cluster_limits: Rates::default(),
            memory_bytes,
            memory_bytes_max: AtomicU64::new(u64::MAX),
            is_memory_full: AtomicBool::new(false),
            stored_bytes: AtomicU64::new(0),
            stored_bytes_max: AtomicU64::new(u64::MAX),
            slack_bytes: AtomicU64::new(0),
            applied_commands: AtomicU64::new(0),
            is_busy: AtomicBool::new(false),
            load: Arc::default(),
            users: Mutex::default(),
        }
    }

    /// Returns the tenant's CPU load on this node.
    #[must_use]
    pub fn load(&self) -> &Arc<Load> {
        &self.load
    }

    /// Sets the per-second limits: `max` for the whole cluster, and `local_shares` for this node.
    pub fn set_rate_limits(&self, max: Rates<Option<u64>>, local_shares: Rates<Option<u64>>) {
        self.cluster_limits.commands.store(max.commands.unwrap_or_default(), Relaxed);
        self.cluster_limits.fuel.store(max.fuel.unwrap_or_default(), Relaxed);
        self.buckets.commands.set_rate(local_shares.commands);
        self.buckets.fuel.set_rate(local_shares.fuel);
    }

    /// Sets the limit on the total memory of the tenant's plugin instances on this node.
    pub fn set_memory_limit(&self, bytes_max: Option<u64>) {
        self.memory_bytes_max.store(bytes_max.unwrap_or(u64::MAX), Relaxed);
    }

    /// Returns the total memory of the tenant's plugin instances on this node.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes.load(Relaxed)
    }

    /// Returns whether the tenant's plugin instances use more memory than its quota allows.
    #[must_use]
    pub fn exceeds_memory(&self) -> bool {
        self.memory_bytes() > self.memory_bytes_max.load(Relaxed)
    }

    /// Records whether the tenant's memory machines are barred from growing because the tenant exceeds its
    /// plugin memory quota on some node.
    pub fn set_memory_full(&self, is_full: bool) {
        self.is_memory_full.store(is_full, Relaxed);
    }

    /// Returns the value last passed to [`set_memory_full`](Self::set_memory_full). It determines whether a
    /// quota error names the memory quota or the storage quota.
    #[must_use]
    pub fn is_memory_full(&self) -> bool {
        self.is_memory_full.load(Relaxed)
    }

    pub(crate) fn users(&self) -> MutexGuard<'_, UserBudgets> {
        self.users.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn rates_max(&self) -> Rates<Option<u64>> {
        let limit = |max: &AtomicU64| Some(max.load(Relaxed)).filter(|max| *max > 0);
        Rates { commands: limit(&self.cluster_limits.commands), fuel: limit(&self.cluster_limits.fuel) }
    }

    /// Returns this node's share of the fuel quota.
    pub(super) fn local_fuel_rate(&self) -> Option<u64> {
        self.buckets.fuel.rate()
    }

    pub(super) fn set_storage_limit(&self, bytes_max: Option<u64>, slack_bytes: u64) {
        self.slack_bytes.store(slack_bytes, Relaxed);
        self.stored_bytes_max.store(bytes_max.unwrap_or(u64::MAX), Relaxed);
    }

    pub(super) fn stored_bytes(&self) -> u64 {
        self.stored_bytes.load(Relaxed)
    }

    /// Records that a part of the stored bytes has changed from `before` to `after`.
    pub(crate) fn replace_stored_bytes(&self, before: u64, after: u64) {
        // This cannot fail, because the closure always returns `Some`.
        let _ = self
            .stored_bytes
            .try_update(Relaxed, Relaxed, |bytes| Some(bytes.saturating_add(after).saturating_sub(before)));
    }

    pub(crate) fn storage_limit(&self) -> Option<u64> {
        Some(self.stored_bytes_max.load(Relaxed)).filter(|max| *max != u64::MAX)
    }

    /// Counts an entry that a local replica applies, and returns how exactly to count its writes.
    pub(crate) fn count_entry(&self, entry: &EntryBody, is_leader: bool) -> Lookups {
        let commands = if let EntryBody::Commands { commands, .. } = entry { commands.len() } else { 1 };
        self.applied_commands.fetch_add(commands as u64, Relaxed);
        match self.storage_limit() {
            Some(_) if is_leader => Lookups::All,
            None if self.is_busy.load(Relaxed) => Lookups::Sample,
            _ => Lookups::Moderate,
        }
    }

    /// Whether a copy of any of the tenant's instances would fit into its memory quota.
    pub(super) fn has_room_for_any_instance(&self) -> bool {
        self.memory_bytes() <= self.memory_bytes_max.load(Relaxed) / 2
    }

    pub(crate) fn exceeds_storage(&self) -> bool {
        self.stored_bytes().saturating_sub(self.slack_bytes.load(Relaxed))
            > self.stored_bytes_max.load(Relaxed)
    }

    /// Checks that the tenant has commands and fuel left. `now` is called only if there is a limit.
    pub(super) fn check_command(
        &self,
        traffic: Traffic,
        now: impl Fn() -> Duration,
    ) -> Result<(), RateExceeded> {
        self.check_fuel(traffic, &now)?;
        let exceeded = |retry_after| RateExceeded {
            quota: "commands_per_second",
            max: self.cluster_limits.commands.load(Relaxed),
            retry_after,
        };
        self.buckets.commands.check(traffic, &now).map_err(exceeded)
    }

    pub(super) fn check_fuel(
        &self,
        traffic: Traffic,
        now: impl Fn() -> Duration,
    ) -> Result<(), RateExceeded> {
        let exceeded = |retry_after| RateExceeded {
            quota: "fuel_per_second",
            max: self.cluster_limits.fuel.load(Relaxed),
            retry_after,
        };
        self.buckets.fuel.check(traffic, now).map_err(exceeded)
    }

    /// Charges commands without an admission check.
    pub fn charge_commands(&self, traffic: Traffic, count: u64) {
        self.buckets.commands.charge(traffic, count);
    }

    /// Records the usage of applied commands or answered queries, and charges their fuel, which is known only
    /// afterwards.
    pub fn record_usage(&self, traffic: Traffic, commands: u64, fuel: u64) {
        if commands > 0 {
            self.buckets.commands.record_usage(commands);
        }
        self.buckets.fuel.record_usage(fuel);
        self.buckets.fuel.charge(traffic, fuel);
    }

    /// Charges one second's part of the fuel that end users have spent in advance.
    pub(super) fn pay_installment(&self, now: Duration) {
        let fuel = self.users().take_installment(self.local_fuel_rate(), self.buckets.fuel.available(now));
        self.record_usage(Traffic::Client, 0, fuel);
    }

    /// Returns and resets the usage since the last call, as per-second rates over `elapsed`.
    pub fn take_usage(&self, now: Duration, elapsed: Duration) -> Rates<RateUsage> {
        let applied = u128::from(self.applied_commands.swap(0, Relaxed));
        let was_busy = self.is_busy.load(Relaxed);
        let threshold =
            if was_busy { SAMPLING_END_COMMANDS_PER_SECOND } else { SAMPLING_START_COMMANDS_PER_SECOND };
        self.is_busy.store(applied * 1_000 > threshold * elapsed.as_millis(), Relaxed);
        let Rates { commands, fuel } = &self.buckets;
        let usage = |bucket: &TokenBucket, max: &AtomicU64| {
            let usage = bucket.take_usage(elapsed);
            // Repaying a debt uses the rate too, and other nodes must not be offered it again. The debt of less than a
            // second shows as usage, and would only waste a larger share.
            RateUsage { was_limited: usage.was_limited || bucket.debt(now) > max.load(Relaxed), ..usage }
        };
        Rates {
            commands: usage(commands, &self.cluster_limits.commands),
            fuel: usage(fuel, &self.cluster_limits.fuel),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_a_busy_tenant_without_a_storage_quota_samples_its_writes() {
        let (meter, entry) = (Meter::default(), EntryBody::Timers { time_ms: 0 });
        let after = |entries| {
            (0..entries).for_each(|_| _ = meter.count_entry(&entry, false));
            meter.take_usage(SECOND, SECOND);
            [true, false].map(|is_leader| meter.count_entry(&entry, is_leader))
        };
        let (moderate, sample) = ([Lookups::Moderate; 2], [Lookups::Sample; 2]);
        assert_eq!([900, 1_100, 300, 200, 900].map(after), [moderate, sample, sample, moderate, moderate]);
        meter.set_storage_limit(Some(1), 0);
        assert_eq!(after(1_100), [Lookups::All, Lookups::Moderate]);
    }

    #[test]
    fn refusal_names_quota_limit_and_retry_delay() {
        let meter = Meter::default();
        meter.set_rate_limits(
            Rates { commands: Some(30), fuel: Some(900) },
            Rates { commands: Some(10), fuel: Some(300) },
        );
        assert_eq!(meter.check_command(Traffic::Client, || SECOND), Ok(()));
        meter.charge_commands(Traffic::Client, 10);
        let refused =
            meter.check_command(Traffic::Client, || SECOND).expect_err("the command rate is exhausted");
        assert_eq!((refused.quota, refused.max), ("commands_per_second", 30));
        assert!(!refused.retry_after.is_zero());

        meter.record_usage(Traffic::Client, 10, 600);
        let refused = meter.check_fuel(Traffic::Client, || SECOND).expect_err("the fuel rate is exhausted");
        let expected = RateExceeded { quota: "fuel_per_second", max: 900, retry_after: SECOND };
        assert_eq!(refused, expected);
        let RateUsage { used, was_limited } = meter.take_usage(SECOND, SECOND).fuel;
        assert_eq!((used, was_limited), (600, true));
        assert!(!meter.take_usage(SECOND, SECOND).fuel.was_limited, "a small debt claims no larger share");
    }

    #[test]
    fn memory_quota_is_exceeded_only_when_usage_is_strictly_greater() {
        let bytes = Arc::new(AtomicU64::new(10));
        let meter = Meter::new(bytes.clone());
        let exceeds = |max| {
            meter.set_memory_limit(max);
            meter.exceeds_memory()
        };
        assert_eq!([None, Some(10), Some(9), Some(0)].map(exceeds), [false, false, true, true]);
        bytes.store(0, Relaxed);
        assert!(!meter.exceeds_memory(), "zero usage does not exceed a quota of zero");
    }

    #[test]
    fn keep_alives_count_toward_command_rate_without_being_limited_by_it() {
        let meter = Meter::default();
        meter.set_rate_limits(
            Rates { commands: Some(10), fuel: None },
            Rates { commands: Some(10), fuel: None },
        );
        assert_eq!(meter.check_fuel(Traffic::Client, || SECOND), Ok(()));
        assert_eq!(meter.check_command(Traffic::Client, || SECOND), Ok(()));
        meter.charge_commands(Traffic::Client, 500);
        assert!(
            meter.check_command(Traffic::Client, || SECOND).is_err(),
            "the charges used up the clients' rate"
        );
    }
}
