//! Decides which tenants a node throttles: those that use the most CPU time, while a much lighter tenant is
//! receiving requests.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// The time constant of the moving average of a tenant's CPU usage.
const FADES_WITHIN: Duration = Duration::from_secs(1);
/// How long a tenant counts as active after its last request.
const ASKED_FOR: Duration = Duration::from_secs(1);
/// How long throttling lasts after its condition last held. Other tenants may briefly keep a busy tenant off
/// the CPU.
const GIVES_WAY_FOR: Duration = Duration::from_secs(2);
/// The CPU usage, in nanoseconds per second, below which throttling does not start.
const BUSY_NS_PER_SECOND: u64 = 100_000_000;
/// A tenant counts as much lighter than another if its usage per unit of weight is smaller by this factor.
const MUCH_LESS: u64 = 4;
/// Throttling itself lowers a tenant's usage, so the thresholds above are relaxed by this factor while it is
/// throttled.
const HYSTERESIS: u64 = 2;

/// A tenant's recent CPU usage on this node, and whether the tenant is active or throttled.
#[derive(Debug, Default)]
pub struct Load {
    /// The CPU time used since the last update.
    worked_ns: AtomicU64,
    is_asked: AtomicBool,
    /// The moving average of the CPU usage. Only `update_throttling` writes this field and the two below.
    used_ns_per_second: AtomicU64,
    asked_for_ns: AtomicU64,
    gives_way_for_ns: AtomicU64,
}

impl Load {
    /// Records CPU time that was spent on the tenant's work.
    pub fn note_work(&self, time: Duration) {
        self.worked_ns.fetch_add(nanoseconds(time), Relaxed);
    }

    /// Records that a client sent a command or a query to the tenant.
    pub fn note_request(&self) {
        self.is_asked.store(true, Relaxed);
    }

    /// Returns whether the tenant has received a command or a query within the last second.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.asked_for_ns.load(Relaxed) > 0
    }

    #[must_use]
    pub fn gives_way(&self) -> bool {
        self.gives_way_for_ns.load(Relaxed) > 0
    }

    /// Folds the work and the requests recorded during `elapsed` into the moving average and the activity
    /// timer.
    fn look(&self, elapsed: Duration) {
        let time = u128::from(nanoseconds(FADES_WITHIN));
        let had = u128::from(self.used_ns_per_second.load(Relaxed)) * time;
        let worked = u128::from(self.worked_ns.swap(0, Relaxed)) * Duration::from_secs(1).as_nanos();
        let used = (had + worked) / (time + elapsed.as_nanos());
        self.used_ns_per_second.store(u64::try_from(used).unwrap_or(u64::MAX), Relaxed);
        count_down(&self.asked_for_ns, elapsed, self.is_asked.swap(false, Relaxed).then_some(ASKED_FOR));
    }
}

/// Subtracts `elapsed` from a countdown, or restarts it at `reset_to` if that is given.
fn count_down(left_ns: &AtomicU64, elapsed: Duration, anew: Option<Duration>) {
    let left = left_ns.load(Relaxed).saturating_sub(nanoseconds(elapsed));
    left_ns.store(anew.map_or(left, nanoseconds), Relaxed);
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Decides which of the tenants, each given with its weight, are throttled from now on. `elapsed` is the time
/// since the last call. Returns whether any tenant is throttled.
pub fn decide_who_gives_way(tenants: &[(&Load, u32)], elapsed: Duration) -> bool {
    tenants.iter().for_each(|(load, _)| load.look(elapsed));
    let used = |load: &Load| load.used_ns_per_second.load(Relaxed);
    let by_weight = |(load, weight): &(&Load, u32)| used(load) / u64::from((*weight).max(1));
    let most = tenants.iter().map(by_weight).max().unwrap_or_default();
    let asked = tenants.iter().filter(|(load, _)| load.is_active());
    let least = asked.map(by_weight).min().unwrap_or(u64::MAX);
    let mut any_does = false;
    for tenant @ (load, _) in tenants {
        let slack = if load.gives_way() { HYSTERESIS } else { 1 };
        let gives_way = used(load) >= BUSY_NS_PER_SECOND / slack
            && by_weight(tenant) >= most / MUCH_LESS / slack
            && by_weight(tenant) >= least.saturating_mul(MUCH_LESS / slack);
        count_down(&load.gives_way_for_ns, elapsed, gives_way.then_some(GIVES_WAY_FOR));
        any_does |= load.gives_way();
    }
    any_does
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOK: Duration = Duration::from_millis(100);
    const ASKED: bool = true;

    /// Simulates ten seconds, and returns which tenants are then throttled. Each tuple is a tenant's CPU
    /// usage in percent of a core, whether it receives requests, and its weight.
    fn after<const N: usize>(loads: &[Load; N], uses: [(u32, bool, u32); N]) -> [bool; N] {
        let tenants: Vec<_> = loads.iter().zip(uses).map(|(load, (.., weight))| (load, weight)).collect();
        for _ in 0..100 {
            for (load, (percent, is_asked, _)) in loads.iter().zip(uses) {
                load.note_work(LOOK * percent / 100);
                if is_asked {
                    load.note_request();
                }
            }
            assert_eq!(decide_who_gives_way(&tenants, LOOK), loads.iter().any(Load::gives_way));
        }
        loads.each_ref().map(Load::gives_way)
    }

    fn gives_way<const N: usize>(uses: [(u32, bool, u32); N]) -> [bool; N] {
        after(&uses.map(|_| Load::default()), uses)
    }

    #[test]
    fn a_busy_tenant_gives_way_to_one_that_is_asked_and_uses_much_less() {
        assert_eq!(gives_way([(100, ASKED, 100), (2, ASKED, 100)]), [true, false]);
        assert_eq!(gives_way([(100, !ASKED, 100), (0, ASKED, 100)]), [true, false], "load from timers counts without any client request");
    }

    #[test]
    fn nobody_gives_way_alone_beside_an_idle_tenant_or_an_equal_one_or_on_an_idle_node() {
        assert_eq!(gives_way([(100, ASKED, 100)]), [false]);
        assert_eq!(gives_way([(100, ASKED, 100), (1, !ASKED, 100)]), [false; 2]);
        assert_eq!(gives_way([(100, ASKED, 100), (30, ASKED, 100)]), [false; 2]);
        assert_eq!(gives_way([(8, ASKED, 100), (0, ASKED, 100)]), [false; 2]);
    }

    #[test]
    fn what_a_tenant_uses_counts_by_its_weight() {
        assert_eq!(gives_way([(100, ASKED, 1_000), (10, ASKED, 100)]), [false; 2]);
        assert_eq!(gives_way([(50, ASKED, 10), (50, ASKED, 100)]), [true, false]);
    }

    #[test]
    fn a_tiny_tenant_does_not_put_a_small_one_beside_the_busy_ones() {
        let uses = [(100, ASKED, 100), (60, ASKED, 100), (15, ASKED, 100), (0, ASKED, 100)];
        assert_eq!(gives_way(uses), [true, true, false, false]);
    }

    #[test]
    fn giving_way_outlasts_what_it_saves_and_ends_when_the_other_is_asked_no_more() {
        let loads = [Load::default(), Load::default()];
        assert_eq!(after(&loads, [(100, ASKED, 100), (4, ASKED, 100)]), [true, false]);
        assert_eq!(after(&loads, [(12, ASKED, 100), (4, ASKED, 100)]), [true, false]);
        assert_eq!(after(&loads, [(6, ASKED, 100), (4, ASKED, 100)]), [false; 2], "the throttled tenant must not starve");
        assert_eq!(after(&loads, [(100, ASKED, 100), (4, ASKED, 100)]), [true, false]);
        assert_eq!(after(&loads, [(100, ASKED, 100), (0, !ASKED, 100)]), [false; 2]);
    }
}
