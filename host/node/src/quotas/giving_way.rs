//! Which tenants give way on a node: those that use most of it, while one that uses much less is asked for anything.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// What a tenant has used fades within about so long.
const FADES_WITHIN: Duration = Duration::from_secs(1);
/// A tenant counts as one that may be asked again for so long.
const ASKED_FOR: Duration = Duration::from_secs(1);
/// A tenant goes on giving way for so long: others may keep it from the cores for a moment.
const GIVES_WAY_FOR: Duration = Duration::from_secs(2);
/// Nobody gives way to begin with unless a tenant has a core for so many nanoseconds of a second.
const BUSY_NS_PER_SECOND: u64 = 100_000_000;
/// A tenant uses much less than another, for its weight, by this factor.
const MUCH_LESS: u64 = 4;
/// Who gives way uses less by that. So it goes on until both limits above are missed by this factor.
const HYSTERESIS: u64 = 2;

/// What one tenant has used of a node lately, and what follows of it.
#[derive(Debug, Default)]
pub struct Load {
    /// Processor time since the last look.
    worked_ns: AtomicU64,
    is_asked: AtomicBool,
    /// What only [`decide_who_gives_way`] changes.
    used_ns_per_second: AtomicU64,
    asked_for_ns: AtomicU64,
    gives_way_for_ns: AtomicU64,
}

impl Load {
    /// Its work has taken so much processor time.
    pub fn note_work(&self, time: Duration) {
        self.worked_ns.fetch_add(nanoseconds(time), Relaxed);
    }

    /// A client has a command or a query for it.
    pub fn note_request(&self) {
        self.is_asked.store(true, Relaxed);
    }

    /// Whether the tenant has received a command or a query within the last second.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.asked_for_ns.load(Relaxed) > 0
    }

    /// Whether it gives way.
    #[must_use]
    pub fn gives_way(&self) -> bool {
        self.gives_way_for_ns.load(Relaxed) > 0
    }

    /// Takes in what was noted within so long.
    fn look(&self, elapsed: Duration) {
        let time = u128::from(nanoseconds(FADES_WITHIN));
        let had = u128::from(self.used_ns_per_second.load(Relaxed)) * time;
        let worked = u128::from(self.worked_ns.swap(0, Relaxed)) * Duration::from_secs(1).as_nanos();
        let used = (had + worked) / (time + elapsed.as_nanos());
        self.used_ns_per_second.store(u64::try_from(used).unwrap_or(u64::MAX), Relaxed);
        count_down(&self.asked_for_ns, elapsed, self.is_asked.swap(false, Relaxed).then_some(ASKED_FOR));
    }
}

/// Takes the time that has passed from what is left, or begins anew.
fn count_down(left_ns: &AtomicU64, elapsed: Duration, anew: Option<Duration>) {
    let left = left_ns.load(Relaxed).saturating_sub(nanoseconds(elapsed));
    left_ns.store(anew.map_or(left, nanoseconds), Relaxed);
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Decides which of these tenants, each with its weight, give way from now on; the last time is so long ago. Whether any
/// does.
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

    /// Who gives way after ten seconds in which each had so many hundredths of a core, was asked or not, and had that
    /// weight.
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
        assert_eq!(gives_way([(100, !ASKED, 100), (0, ASKED, 100)]), [true, false], "timers need no client");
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
        assert_eq!(after(&loads, [(6, ASKED, 100), (4, ASKED, 100)]), [false; 2], "it is not to starve");
        assert_eq!(after(&loads, [(100, ASKED, 100), (4, ASKED, 100)]), [true, false]);
        assert_eq!(after(&loads, [(100, ASKED, 100), (0, !ASKED, 100)]), [false; 2]);
    }
}
