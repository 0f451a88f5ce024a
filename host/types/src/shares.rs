//! Shares contended resources between tenants by weight: a fair queue, and a shared capacity.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The weight of a tenant that has none configured.
pub const WEIGHT_DEFAULT: u32 = 100;
/// The fixed-point scale of virtual time, which keeps the division of a cost by a weight precise.
const PARTS: u128 = 1 << 20;

/// How far, in virtual time, a tenant may run ahead of a queued tenant that is not eligible: 50 ms at the
/// default weight. The slack keeps a light tenant from being delayed because one of its turns was long.
const LEAD_MAX: u128 = 50_000_000 * PARTS / WEIGHT_DEFAULT as u128;

/// A weighted fair queue. The next turn goes to the tenant with the lowest *virtual time*: its total cost
/// divided by its weight. A turn's cost is known only afterward, and is charged then. With one active tenant,
/// this is a FIFO queue.
#[derive(Debug)]
pub struct FairQueue<T> {
    tenants: Vec<Tenant<T>>,
    /// The indexes of removed tenants, for reuse.
    free: Vec<usize>,
    /// The tenants with queued items, as (virtual time, index).
    waiting: BTreeSet<(u128, usize)>,
    /// The queue's virtual time, which follows the lowest one of the active tenants. A tenant that becomes
    /// active starts here, so it cannot save up turns while it is idle.
    had: u128,
    /// How far below `virtual_now` a tenant that becomes active may start.
    credit: u128,
    len: usize,
}

#[derive(Debug)]
struct Tenant<T> {
    weight: u128,
    /// The tenant's total cost divided by its weight. With costs in nanoseconds, 64 bits would overflow
    /// within months.
    had: u128,
    items: VecDeque<T>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { tenants: Vec::new(), free: Vec::new(), waiting: BTreeSet::new(), had: 0, credit: 0, len: 0 }
    }
}

impl<T> FairQueue<T> {
    /// Creates a queue for concurrent turns that are charged in nanoseconds. A busy tenant's queue can be
    /// briefly empty because all its items are running, so the tenant keeps its lag, up to `LEAD_MAX`.
    #[must_use]
    pub fn with_credit() -> Self {
        Self { credit: LEAD_MAX, ..Self::default() }
    }

    /// Adds a tenant, and returns its index.
    pub fn add_tenant(&mut self) -> usize {
        let tenant = Tenant { weight: WEIGHT_DEFAULT.into(), had: 0, items: VecDeque::new() };
        if let Some(number) = self.free.pop() {
            self.tenants[number] = tenant;
            return number;
        }
        self.tenants.push(tenant);
        self.tenants.len() - 1
    }

    /// Removes a tenant, which must have no queued items. Its index will be reused.
    pub fn remove_tenant(&mut self, tenant: usize) {
        self.free.push(tenant);
    }

    /// Sets a tenant's weight. Under contention, its share is proportional to the weight.
    pub fn set_weight(&mut self, tenant: usize, weight: u32) {
        self.tenants[tenant].weight = u128::from(weight.max(1));
    }

    /// Appends an item to a tenant's queue.
    pub fn push(&mut self, tenant: usize, item: T) {
        let (number, tenant) = (tenant, &mut self.tenants[tenant]);
        if tenant.items.is_empty() {
            tenant.had = tenant.had.max(self.had.saturating_sub(self.credit));
            self.waiting.insert((tenant.had, number));
        }
        tenant.items.push_back(item);
        self.len += 1;
    }

    /// Returns the virtual time and index of the next eligible tenant. A queued tenant that is not eligible,
    /// such as one at its concurrency limit, holds back those that are [far ahead](LEAD_MAX), because they
    /// would otherwise consume its share.
    fn next(&self, may: impl Fn(usize) -> bool) -> Option<(u128, usize)> {
        let (least, _) = self.waiting.first()?;
        let most = least.saturating_add(LEAD_MAX);
        let mut next = self.waiting.iter().take_while(|(had, _)| *had <= most);
        next.find(|(_, number)| may(*number)).copied()
    }

    /// Removes the next item of an eligible tenant, and returns it with the tenant's index.
    pub fn pop(&mut self, may: impl Fn(usize) -> bool) -> Option<(usize, T)> {
        let next = self.next(may)?;
        let (had, number) = next;
        let tenant = &mut self.tenants[number];
        let item = tenant.items.pop_front()?;
        if tenant.items.is_empty() {
            self.waiting.remove(&next);
        }
        self.had = self.had.max(had);
        self.len -= 1;
        Some((number, item))
    }

    /// Returns the item that `pop` would remove.
    pub fn peek(&self, may: impl Fn(usize) -> bool) -> Option<&T> {
        let (_, number) = self.next(may)?;
        self.tenants[number].items.front()
    }

    /// Charges a tenant for a turn. A long turn is charged in installments while it runs.
    pub fn charge(&mut self, tenant: usize, cost: u64) {
        let (number, tenant) = (tenant, &mut self.tenants[tenant]);
        let before = tenant.had;
        // Advance the queue's virtual time, so that a long uncontended turn gives later arrivals no head
        // start.
        let least = self.waiting.first().map_or(before, |(least, _)| before.min(*least));
        self.had = self.had.max(least);
        tenant.had = before.saturating_add(u128::from(cost) * PARTS / tenant.weight);
        if self.waiting.remove(&(before, number)) {
            self.waiting.insert((tenant.had, number));
        }
    }

    /// Returns whether the tenant has queued items.
    #[must_use]
    pub fn waits(&self, tenant: usize) -> bool {
        !self.tenants[tenant].items.is_empty()
    }

    /// Returns the number of queued items of all tenants.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

/// Tracks the tenants' usage of a shared capacity.
///
/// While capacity is free, any tenant can use it. Once it is exhausted, a tenant still gets more while it is
/// below its weighted share among the active tenants, so that it is not refused because of what others have
/// used.
#[derive(Debug, Default)]
pub struct SharedRoom {
    /// The usage of each tenant that has any.
    taken: BTreeMap<String, usize>,
    /// The weights that differ from the default.
    weights: BTreeMap<String, u32>,
}

impl SharedRoom {
    /// Replaces the weights. Tenants that are not listed have the default weight.
    pub fn set_weights(&mut self, weights: BTreeMap<String, u32>) {
        self.weights = weights;
    }

    /// Returns whether a tenant uses less than its weighted share of `capacity`.
    #[must_use]
    pub fn is_below_its_part(&self, tenant: &str, room: usize) -> bool {
        let weight = |tenant: &str| usize::try_from(self.weight(tenant)).unwrap_or(usize::MAX);
        let (own, others) = (weight(tenant), self.taken.keys().filter(|other| other.as_str() != tenant));
        let all = others.map(|other| weight(other)).sum::<usize>() + own;
        self.taken_by(tenant) < room.saturating_mul(own) / all
    }

    /// Adds `count` to a tenant's usage.
    pub fn take(&mut self, tenant: &str, count: usize) {
        if let Some(taken) = self.taken.get_mut(tenant) {
            *taken += count;
        } else {
            self.taken.insert(tenant.to_owned(), count);
        }
    }

    /// Subtracts `count` from a tenant's usage.
    pub fn give_back(&mut self, tenant: &str, count: usize) {
        let left = self.taken_by(tenant).saturating_sub(count);
        if left > 0 {
            self.taken.insert(tenant.to_owned(), left);
        } else {
            self.taken.remove(tenant);
        }
    }

    /// Resets the usage of all tenants to zero.
    pub fn clear(&mut self) {
        self.taken.clear();
    }

    /// Returns a tenant's usage.
    #[must_use]
    pub fn taken_by(&self, tenant: &str) -> usize {
        self.taken.get(tenant).copied().unwrap_or_default()
    }

    /// Returns the total usage of all tenants.
    #[must_use]
    pub fn taken(&self) -> usize {
        self.taken.values().sum()
    }

    /// Returns a tenant's weight, which is at least 1.
    #[must_use]
    pub fn weight(&self, tenant: &str) -> u32 {
        self.weights.get(tenant).copied().unwrap_or(WEIGHT_DEFAULT).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_of_which_nothing_waits_for_a_moment_keeps_what_it_is_behind_up_to_a_bound() {
        const TURN_NS: u64 = 10_000_000;
        for (turns_of_other, turns_in_a_row) in [(3, 3), (100, 6)] {
            let mut queue = FairQueue::with_credit();
            let (back, other) = (queue.add_tenant(), queue.add_tenant());
            let turn = |queue: &mut FairQueue<()>| {
                let (tenant, ()) = queue.pop(|_| true).expect("the queue is not empty");
                queue.push(tenant, ());
                queue.charge(tenant, TURN_NS);
                tenant
            };
            queue.push(other, ());
            (0..turns_of_other).for_each(|_| assert_eq!(turn(&mut queue), other));
            queue.push(back, ());
            let turns = (0..).take_while(|_| turn(&mut queue) == back).count();
            assert!(turns.abs_diff(turns_in_a_row) <= 1, "{turns} consecutive turns after the other tenant had {turns_of_other}");
        }
    }

    /// Runs permanently busy tenants, each with a weight and a cost per turn, until their costs reach
    /// `total`. Returns the cost of each tenant.
    fn given_out(weights_and_costs: &[(u32, u64)], all: u64) -> Vec<u64> {
        let mut queue = FairQueue::default();
        for (weight, _) in weights_and_costs {
            let tenant = queue.add_tenant();
            queue.set_weight(tenant, *weight);
            (0..3).for_each(|_| queue.push(tenant, ()));
        }
        let mut got = vec![0; weights_and_costs.len()];
        while got.iter().sum::<u64>() < all {
            let (tenant, ()) = queue.pop(|_| true).expect("the queue is not empty");
            let cost = weights_and_costs[tenant].1;
            got[tenant] += cost;
            queue.push(tenant, ());
            queue.charge(tenant, cost);
        }
        got
    }

    #[test]
    fn who_wants_all_gets_its_share_by_weight_whatever_a_turn_costs() {
        for (tenants, shares) in [
            (vec![(100, 1), (100, 1)], vec![50, 50]),
            (vec![(100, 700), (100, 3)], vec![50, 50]),
            (vec![(300, 40), (100, 9), (100, 1)], vec![60, 20, 20]),
        ] {
            let got = given_out(&tenants, 1_000_000);
            for (got, share) in got.iter().zip(shares) {
                assert!(got.abs_diff(share * 10_000) < 5_000, "got {got}, expected {share} percent: {tenants:?}");
            }
        }
    }

    #[test]
    fn who_gets_the_number_of_a_tenant_that_was_removed_begins_anew() {
        let mut queue = FairQueue::default();
        let busy = queue.add_tenant();
        queue.charge(busy, 1_000_000);
        queue.remove_tenant(busy);
        let (next, other) = (queue.add_tenant(), queue.add_tenant());
        assert_eq!((next, other), (busy, busy + 1));
        queue.push(other, "other");
        queue.push(next, "next");
        assert_eq!(queue.pop(|_| true), Some((next, "next")), "the new tenant has had no turn");
    }

    #[test]
    fn who_may_have_only_some_turns_at_a_time_gets_its_share_too() {
        const TURNS_MAX: usize = 2;
        const MILLISECOND: u64 = 1_000_000;
        let mut queue = FairQueue::default();
        let tenants = [(300, 7), (100, 5)].map(|(weight, takes)| {
            let tenant = queue.add_tenant();
            queue.set_weight(tenant, weight);
            (0..9).for_each(|_| queue.push(tenant, ()));
            (tenant, takes)
        });
        let (mut running, mut got) = (Vec::<(u64, usize)>::new(), [0, 0]);
        // Simulate one more thread than a single tenant may use.
        for now in 0..100_000 {
            for (_, tenant) in running.extract_if(.., |(ends, _)| *ends == now) {
                queue.charge(tenant, tenants[tenant].1 * MILLISECOND);
                got[tenant] += tenants[tenant].1;
                queue.push(tenant, ());
            }
            while running.len() <= TURNS_MAX {
                let turns = |of: usize| running.iter().filter(|(_, tenant)| *tenant == of).count();
                let Some((tenant, ())) = queue.pop(|tenant| turns(tenant) < TURNS_MAX) else { break };
                running.push((now + tenants[tenant].1, tenant));
            }
            assert!(running.len() >= TURNS_MAX, "a thread is idle although both tenants have work");
        }
        let share = got[0] * 100 / (got[0] + got[1]);
        assert!((74..=76).contains(&share), "{got:?}");
    }

    #[test]
    fn who_was_away_has_the_next_turn_and_not_all_that_it_has_missed() {
        let mut queue = FairQueue::default();
        let (busy, rare) = (queue.add_tenant(), queue.add_tenant());
        for number in 0..100 {
            queue.push(busy, number);
            assert_eq!(queue.pop(|_| true), Some((busy, number)));
            queue.charge(busy, 50);
        }
        (0..4).for_each(|number| queue.push(busy, number));
        (0..4).for_each(|number| queue.push(rare, number));
        let mut turns = Vec::new();
        while let Some((tenant, _)) = queue.pop(|_| true) {
            queue.charge(tenant, 50);
            turns.push(tenant);
        }
        assert_eq!(turns[0], rare, "the idle tenant has the lower cost");
        assert!(turns[..4].iter().filter(|tenant| **tenant == busy).count() >= 1, "{turns:?}");
        assert!(queue.is_empty());
    }

    #[test]
    fn a_turn_that_lasted_while_nobody_waited_keeps_no_tenant_back_later() {
        let mut queue = FairQueue::default();
        let (long, busy) = (queue.add_tenant(), queue.add_tenant());
        queue.push(long, 0);
        assert_eq!(queue.pop(|_| true), Some((long, 0)));
        (0..1_000).for_each(|_| queue.charge(long, 10));
        (1..=9).for_each(|number| queue.push(busy, number));
        queue.push(long, 10);
        let mut turns = Vec::new();
        while let Some((tenant, _)) = queue.pop(|_| true) {
            queue.charge(tenant, 10);
            turns.push(tenant);
        }
        assert!(turns[..3].contains(&long), "{turns:?}");
    }

    #[test]
    fn one_tenant_alone_has_a_queue_like_any_other() {
        let mut queue = FairQueue::default();
        let tenant = queue.add_tenant();
        (0..9).for_each(|number| queue.push(tenant, number));
        assert_eq!((queue.len(), queue.pop(|_| false)), (9, None), "the tenant is not eligible");
        assert_eq!((queue.peek(|_| true), queue.peek(|_| false)), (Some(&0), None));
        assert!(queue.waits(tenant));
        let all: Vec<i32> = std::iter::from_fn(|| queue.pop(|_| true)).map(|(_, number)| number).collect();
        assert_eq!(all, (0..9).collect::<Vec<_>>());
    }

    #[test]
    fn who_has_less_than_its_part_gets_more_of_a_room_that_is_full() {
        let mut room = SharedRoom::default();
        room.take("busy", 12);
        assert!(!room.is_below_its_part("busy", 12) && room.is_below_its_part("rare", 12));
        room.take("rare", 5);
        assert!(room.is_below_its_part("rare", 12));
        room.take("rare", 1);
        assert!(!room.is_below_its_part("rare", 12), "the tenant has reached its half");
        room.set_weights([("rare".to_owned(), 300)].into());
        assert!(room.is_below_its_part("rare", 12), "its share is now three quarters");
        room.give_back("busy", 12);
        assert_eq!((room.taken_by("busy"), room.taken()), (0, 6));
        assert!(room.is_below_its_part("rare", 7), "no other tenant is active");
    }
}
