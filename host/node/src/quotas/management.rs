//! Fair queuing and rate limiting of management calls.
//!
//! Creating or deleting a group costs a catalog commit and synced writes on several nodes. That work runs on
//! shared threads and is not part of any tenant's [load](super::Load), so it must be limited before it
//! starts. While another tenant is active, calls are admitted by a token bucket that refills at a fixed share
//! of the time. The admitted work therefore does not depend on the number of callers.

use quorate_types::shares::FairQueue;
use std::{collections::BTreeMap, time::Duration};

/// The charge for admitting a call. For a mutating call it is not adjusted later, because much of the work
/// happens on other nodes or after the response.
const CALL_COST: Duration = Duration::from_millis(10);
/// A finished read is charged its duration instead of `CALL_COST`, within these bounds. A slower read has
/// mostly been waiting.
const READ_COST_MIN: Duration = Duration::from_micros(500);
const READ_COST_MAX: Duration = Duration::from_millis(20);
/// The size of the bucket, so that occasional calls are not delayed.
const BURST: Duration = Duration::from_millis(200);
/// How long a tenant counts as active after it was last reported as such.
const ACTIVE_DURATION: Duration = Duration::from_secs(2);
/// How long an idle tenant keeps its position in the fair queue. Otherwise each call of a sequential caller
/// would be first in line.
const POSITION_RETENTION: Duration = Duration::from_secs(2);

/// A call that may start now.
#[derive(Debug)]
pub struct Admitted<T> {
    /// The value that was queued.
    pub call: T,
    /// Whether the call was charged. If so, and the call is a read, pass its duration to
    /// [`ManagementQueue::finish_read`].
    pub is_charged: bool,
}

/// The management calls that wait on one node. The caller bounds their number.
#[derive(Debug)]
pub struct ManagementQueue<T> {
    calls: FairQueue<T>,
    /// Each tenant's index in `calls`, and when it last had a call waiting.
    tenants: BTreeMap<String, (usize, Duration)>,
    active_until: BTreeMap<String, Duration>,
    /// Charges that have not been refilled yet.
    spent: Duration,
    now: Duration,
}

impl<T> Default for ManagementQueue<T> {
    fn default() -> Self {
        Self {
            calls: FairQueue::default(),
            tenants: BTreeMap::new(),
            active_until: BTreeMap::new(),
            spent: Duration::ZERO,
            now: Duration::ZERO,
        }
    }
}

impl<T> ManagementQueue<T> {
    /// Advances the monotonic clock, and refills the bucket by `percent` of the elapsed time.
    pub fn advance(&mut self, now: Duration, percent: u32) {
        self.spent = self.spent.saturating_sub(now.saturating_sub(self.now).saturating_mul(percent) / 100);
        self.now = self.now.max(now);
        self.active_until.retain(|_, until| now < *until);
        self.tenants.retain(|_, (index, waited_at)| {
            if self.calls.has_items(*index) {
                *waited_at = now;
            }
            let is_retained = now < *waited_at + POSITION_RETENTION;
            if !is_retained {
                self.calls.remove_tenant(*index);
            }
            is_retained
        });
    }

    /// Records that a tenant is serving commands or queries. This rate-limits the management calls of all
    /// other tenants.
    pub fn mark_active(&mut self, tenant: &str) {
        self.active_until.insert(tenant.to_owned(), self.now + ACTIVE_DURATION);
    }

    /// Queues a call after the earlier calls of its tenant.
    pub fn push(&mut self, tenant: &str, weight: u32, call: T) {
        let (index, _) =
            *self.tenants.entry(tenant.to_owned()).or_insert_with(|| (self.calls.add_tenant(), self.now));
        self.calls.set_weight(index, weight);
        self.calls.push(index, call);
    }

    /// Returns the next call that may start. Abandoned calls are dropped without a charge.
    pub fn pop(&mut self, is_abandoned: impl Fn(&T) -> bool) -> Option<Admitted<T>> {
        let active = self.active_until.len();
        let first_active = self
            .active_until
            .keys()
            .next()
            .and_then(|tenant| self.tenants.get(tenant))
            .map(|(index, _)| *index);
        let is_rate_limited = |index| active > usize::from(first_active == Some(index));
        let has_budget = self.spent + CALL_COST <= BURST;
        loop {
            let (index, call) = self.calls.pop(|index| has_budget || !is_rate_limited(index))?;
            if is_abandoned(&call) {
                continue;
            }
            let is_charged = is_rate_limited(index);
            if is_charged {
                self.spent += CALL_COST;
                self.calls.charge(index, 1);
            }
            return Some(Admitted { call, is_charged });
        }
    }

    /// Replaces the admission charge of a read by the time that it took.
    pub fn finish_read(&mut self, duration: Duration) {
        self.spent = (self.spent + duration.clamp(READ_COST_MIN, READ_COST_MAX)).saturating_sub(CALL_COST);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::iter::from_fn;

    const PERCENT: u32 = 5;
    const TICK: Duration = Duration::from_millis(100);
    type Queue = ManagementQueue<&'static str>;

    fn push(queue: &mut Queue, tenant: &'static str, weight: u32, count: usize) {
        (0..count).for_each(|_| queue.push(tenant, weight, tenant));
    }

    /// Returns the calls that are admitted in `ticks` ticks, during which the tenant `active` serves
    /// commands.
    fn run(queue: &mut Queue, active: &str, ticks: u32) -> Vec<&'static str> {
        let mut admitted = Vec::new();
        for _ in 0..ticks {
            queue.advance(queue.now + TICK, PERCENT);
            queue.mark_active(active);
            admitted.extend(from_fn(|| queue.pop(|call| *call == "abandoned")).map(|admitted| admitted.call));
        }
        admitted
    }

    /// A queue whose burst is used up, and in which `waiting` calls of the tenant `busy` remain.
    fn flooded(waiting: usize) -> Queue {
        let mut queue = Queue::default();
        push(&mut queue, "busy", 100, 20 + waiting);
        assert_eq!(run(&mut queue, "steady", 1).len(), 20);
        queue
    }

    #[test]
    fn the_admitted_rate_does_not_depend_on_the_number_of_callers() {
        for waiting in [64, 1_000] {
            assert_eq!(run(&mut flooded(waiting), "steady", 100).len(), 50);
        }
    }

    #[test]
    fn tenant_is_not_limited_while_no_other_is_active() {
        let mut queue = Queue::default();
        push(&mut queue, "busy", 100, 5_000);
        assert_eq!(run(&mut queue, "busy", 1).len(), 5_000);
        assert_eq!(run(&mut flooded(5_000), "busy", 20).len(), 5_000, "rate limiting ends");
    }

    #[test]
    fn tenants_share_the_budget_by_weight() {
        let mut queue = flooded(1_000);
        push(&mut queue, "other", 100, 1);
        assert_eq!(run(&mut queue, "steady", 2), ["other"], "a single call overtakes the flood");
        push(&mut queue, "heavy", 400, 1_000);
        let heavy = run(&mut queue, "steady", 200).into_iter().filter(|tenant| *tenant == "heavy").count();
        assert!((79..=81).contains(&heavy), "{heavy} of 100");
    }

    #[test]
    fn abandoned_calls_cost_nothing() {
        let mut queue = flooded(10);
        push(&mut queue, "abandoned", 100, 100);
        assert_eq!(run(&mut queue, "steady", 20), ["busy"; 10]);
    }

    #[test]
    fn reads_are_charged_their_duration_within_bounds() {
        for (duration_ms, burst) in [(0, 381), (2, 96), (5_000, 10)] {
            let mut queue = Queue::default();
            queue.mark_active("steady");
            push(&mut queue, "busy", 100, 1_000);
            let reads = from_fn(|| {
                queue.pop(|_| false).map(|_| queue.finish_read(Duration::from_millis(duration_ms)))
            });
            assert_eq!(reads.count(), burst);
        }
    }

    #[test]
    fn a_sequential_caller_does_not_starve_other_tenants() {
        let (mut queue, mut busy) = (flooded(100), 0);
        push(&mut queue, "other", 100, 1);
        for _ in 0..20 {
            if run(&mut queue, "steady", 2) == ["other"] {
                queue.advance(queue.now, PERCENT);
                push(&mut queue, "other", 100, 1);
            } else {
                busy += 1;
            }
        }
        assert_eq!(busy, 10);
    }
}
