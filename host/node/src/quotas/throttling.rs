//! Decides which tenants a node throttles: those that use the most CPU time, while a much lighter tenant is
//! receiving requests.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// The time constant of the moving average of a tenant's CPU usage.
const DECAY_TIME: Duration = Duration::from_secs(1);
/// How long a tenant counts as active after its last request.
const ACTIVE_DURATION: Duration = Duration::from_secs(1);
/// How long throttling lasts after its condition last held. Other tenants may briefly keep a busy tenant off
/// the CPU.
const THROTTLE_DURATION: Duration = Duration::from_secs(2);
/// The CPU usage, in nanoseconds per second, below which throttling does not start.
const BUSY_NS_PER_SECOND: u64 = 100_000_000;
/// A tenant counts as much lighter than another if its usage per unit of weight is smaller by this factor.
const IMBALANCE_FACTOR: u64 = 4;
/// Throttling itself lowers a tenant's usage, so the thresholds above are relaxed by this factor while it is
/// throttled.
const HYSTERESIS: u64 = 2;

/// A tenant's recent CPU usage on this node, and whether the tenant is active or throttled.
#[derive(Debug, Default)]
pub struct Load {
    /// The CPU time used since the last update.
    recent_cpu_ns: AtomicU64,
    has_requests: AtomicBool,
    /// The moving average of the CPU usage. Only `update_throttling` writes this field and the two below.
    used_ns_per_second: AtomicU64,
    active_remaining_ns: AtomicU64,
    throttled_remaining_ns: AtomicU64,
}

impl Load {
    /// Records CPU time that was spent on the tenant's work.
    pub fn record_work(&self, time: Duration) {
        self.recent_cpu_ns.fetch_add(nanoseconds(time), Relaxed);
    }

    /// Records that a client sent a command or a query to the tenant.
    pub fn record_request(&self) {
        self.has_requests.store(true, Relaxed);
    }

    /// Returns whether the tenant has received a command or a query within the last second.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.active_remaining_ns.load(Relaxed) > 0
    }

    #[must_use]
    pub fn is_throttled(&self) -> bool {
        self.throttled_remaining_ns.load(Relaxed) > 0
    }

    /// Folds the work and the requests recorded during `elapsed` into the moving average and the activity
    /// timer.
    fn update(&self, elapsed: Duration) {
        let decay_ns = u128::from(nanoseconds(DECAY_TIME));
        let previous = u128::from(self.used_ns_per_second.load(Relaxed)) * decay_ns;
        let worked = u128::from(self.recent_cpu_ns.swap(0, Relaxed)) * Duration::from_secs(1).as_nanos();
        let used = (previous + worked) / (decay_ns + elapsed.as_nanos());
        self.used_ns_per_second.store(u64::try_from(used).unwrap_or(u64::MAX), Relaxed);
        count_down(
            &self.active_remaining_ns,
            elapsed,
            self.has_requests.swap(false, Relaxed).then_some(ACTIVE_DURATION),
        );
    }
}

/// Subtracts `elapsed` from a countdown, or restarts it at `reset_to` if that is given.
fn count_down(remaining_ns: &AtomicU64, elapsed: Duration, reset_to: Option<Duration>) {
    let remaining = remaining_ns.load(Relaxed).saturating_sub(nanoseconds(elapsed));
    remaining_ns.store(reset_to.map_or(remaining, nanoseconds), Relaxed);
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Decides which of the tenants, each given with its weight, are throttled from now on. `elapsed` is the time
/// since the last call. Returns whether any tenant is throttled.
pub fn update_throttling(tenants: &[(&Load, u32)], elapsed: Duration) -> bool {
    tenants.iter().for_each(|(load, _)| load.update(elapsed));
    let used = |load: &Load| load.used_ns_per_second.load(Relaxed);
    let by_weight = |(load, weight): &(&Load, u32)| used(load) / u64::from((*weight).max(1));
    let heaviest = tenants.iter().map(by_weight).max().unwrap_or_default();
    let active = tenants.iter().filter(|(load, _)| load.is_active());
    let lightest = active.map(by_weight).min().unwrap_or(u64::MAX);
    let mut is_any_throttled = false;
    for tenant @ (load, _) in tenants {
        let slack = if load.is_throttled() { HYSTERESIS } else { 1 };
        let should_throttle = used(load) >= BUSY_NS_PER_SECOND / slack
            && by_weight(tenant) >= heaviest / IMBALANCE_FACTOR / slack
            && by_weight(tenant) >= lightest.saturating_mul(IMBALANCE_FACTOR / slack);
        count_down(&load.throttled_remaining_ns, elapsed, should_throttle.then_some(THROTTLE_DURATION));
        is_any_throttled |= load.is_throttled();
    }
    is_any_throttled
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(100);
    const ACTIVE: bool = true;

    /// Simulates ten seconds, and returns which tenants are then throttled. Each tuple is a tenant's CPU
    /// usage in percent of a core, whether it receives requests, and its weight.
    fn simulate<const N: usize>(loads: &[Load; N], uses: [(u32, bool, u32); N]) -> [bool; N] {
        let tenants: Vec<_> = loads.iter().zip(uses).map(|(load, (.., weight))| (load, weight)).collect();
        for _ in 0..100 {
            for (load, (percent, has_requests, _)) in loads.iter().zip(uses) {
                load.record_work(INTERVAL * percent / 100);
                if has_requests {
                    load.record_request();
                }
            }
            assert_eq!(update_throttling(&tenants, INTERVAL), loads.iter().any(Load::is_throttled));
        }
        loads.each_ref().map(Load::is_throttled)
    }

    fn throttled<const N: usize>(uses: [(u32, bool, u32); N]) -> [bool; N] {
        simulate(&uses.map(|_| Load::default()), uses)
    }

    #[test]
    fn busy_tenant_is_throttled_to_protect_active_tenant_with_low_load() {
        assert_eq!(throttled([(100, ACTIVE, 100), (2, ACTIVE, 100)]), [true, false]);
        assert_eq!(
            throttled([(100, !ACTIVE, 100), (0, ACTIVE, 100)]),
            [true, false],
            "load from timers counts without any client request"
        );
    }

    #[test]
    fn tenant_is_not_throttled_if_alone_or_load_is_balanced_or_others_are_idle() {
        assert_eq!(throttled([(100, ACTIVE, 100)]), [false]);
        assert_eq!(throttled([(100, ACTIVE, 100), (1, !ACTIVE, 100)]), [false; 2]);
        assert_eq!(throttled([(100, ACTIVE, 100), (30, ACTIVE, 100)]), [false; 2]);
        assert_eq!(throttled([(8, ACTIVE, 100), (0, ACTIVE, 100)]), [false; 2]);
    }

    #[test]
    fn usage_is_compared_per_unit_of_weight() {
        assert_eq!(throttled([(100, ACTIVE, 1_000), (10, ACTIVE, 100)]), [false; 2]);
        assert_eq!(throttled([(50, ACTIVE, 10), (50, ACTIVE, 100)]), [true, false]);
    }

    #[test]
    fn tenant_with_low_load_is_not_throttled_to_protect_one_with_even_less() {
        let uses = [(100, ACTIVE, 100), (60, ACTIVE, 100), (15, ACTIVE, 100), (0, ACTIVE, 100)];
        assert_eq!(throttled(uses), [true, true, false, false]);
    }

    #[test]
    fn throttling_has_hysteresis_and_ends_when_other_tenant_idles() {
        let loads = [Load::default(), Load::default()];
        assert_eq!(simulate(&loads, [(100, ACTIVE, 100), (4, ACTIVE, 100)]), [true, false]);
        assert_eq!(simulate(&loads, [(12, ACTIVE, 100), (4, ACTIVE, 100)]), [true, false]);
        assert_eq!(
            simulate(&loads, [(6, ACTIVE, 100), (4, ACTIVE, 100)]),
            [false; 2],
            "the throttled tenant must not starve"
        );
        assert_eq!(simulate(&loads, [(100, ACTIVE, 100), (4, ACTIVE, 100)]), [true, false]);
        assert_eq!(simulate(&loads, [(100, ACTIVE, 100), (0, !ACTIVE, 100)]), [false; 2]);
    }
}
