//! Turns by tenant, wherever several of them want the same.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The weight of a tenant of which nothing else is said.
pub const WEIGHT_DEFAULT: u32 = 100;
/// Costs are counted in so many parts, so that a weight divides them well enough.
const PARTS: u128 = 1 << 20;

/// By so much a tenant may be ahead of one that waits for its own turns to end: 50 ms at the default weight. Who
/// wants little is not to wait because one of its turns took long.
const LEAD_MAX: u128 = 50_000_000 * PARTS / WEIGHT_DEFAULT as u128;

/// A queue that gives the next turn to the tenant that has had least for its weight. What a turn costs is known
/// only afterwards, and charged then. With one tenant that wants anything it is a queue like any other.
#[derive(Debug)]
pub struct FairQueue<T> {
    tenants: Vec<Tenant<T>>,
    /// The numbers of those that were removed.
    free: Vec<usize>,
    /// Those of which something waits, by what they have had.
    waiting: BTreeSet<(u128, usize)>,
    /// What those that wait have had at least, or the last one whose turn came. Who comes back begins there, so that
    /// nobody saves up turns.
    had: u128,
    /// By so much less than that it may begin.
    credit: u128,
    len: usize,
}

#[derive(Debug)]
struct Tenant<T> {
    weight: u128,
    /// What it has cost, by weight. Nanoseconds would fill 64 bits within months.
    had: u128,
    items: VecDeque<T>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { tenants: Vec::new(), free: Vec::new(), waiting: BTreeSet::new(), had: 0, credit: 0, len: 0 }
    }
}

impl<T> FairQueue<T> {
    /// One for turns that run side by side, and are charged in nanoseconds. Of a tenant that wants all, nothing may
    /// wait for a moment, since all of it has a turn: it keeps what it is behind, up to the lead that others may have.
    #[must_use]
    pub fn with_credit() -> Self {
        Self { credit: LEAD_MAX, ..Self::default() }
    }

    /// One more tenant; its number.
    pub fn add_tenant(&mut self) -> usize {
        let tenant = Tenant { weight: WEIGHT_DEFAULT.into(), had: 0, items: VecDeque::new() };
        if let Some(number) = self.free.pop() {
            self.tenants[number] = tenant;
            return number;
        }
        self.tenants.push(tenant);
        self.tenants.len() - 1
    }

    /// Removes a tenant of which nothing waits. Another one gets its number.
    pub fn remove_tenant(&mut self, tenant: usize) {
        self.free.push(tenant);
    }

    /// Gives a tenant another weight: with twice as much it gets twice as much while others wait.
    pub fn set_weight(&mut self, tenant: usize, weight: u32) {
        self.tenants[tenant].weight = u128::from(weight.max(1));
    }

    /// Adds something at the end of a tenant's own queue.
    pub fn push(&mut self, tenant: usize, item: T) {
        let (number, tenant) = (tenant, &mut self.tenants[tenant]);
        if tenant.items.is_empty() {
            tenant.had = tenant.had.max(self.had.saturating_sub(self.credit));
            self.waiting.insert((tenant.had, number));
        }
        tenant.items.push_back(item);
        self.len += 1;
    }

    /// What a tenant has had that may have the next turn, and its number. One that waits, and may have no more turns at
    /// a time, keeps back those that have had [much more](LEAD_MAX): they would get what it is to have once its turns are
    /// over.
    fn next(&self, may: impl Fn(usize) -> bool) -> Option<(u128, usize)> {
        let (least, _) = self.waiting.first()?;
        let most = least.saturating_add(LEAD_MAX);
        let mut next = self.waiting.iter().take_while(|(had, _)| *had <= most);
        next.find(|(_, number)| may(*number)).copied()
    }

    /// Takes out what is next, of tenants that may have a turn now; with the number of its tenant.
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

    /// What is next, of tenants that may have a turn now.
    pub fn peek(&self, may: impl Fn(usize) -> bool) -> Option<&T> {
        let (_, number) = self.next(may)?;
        self.tenants[number].items.front()
    }

    /// A turn of this tenant has cost so much. One that lasts is charged while it does.
    pub fn charge(&mut self, tenant: usize, cost: u64) {
        let (number, tenant) = (tenant, &mut self.tenants[tenant]);
        let before = tenant.had;
        // While nobody else waits a long turn is at nobody's expense: who comes later must not be ahead by it.
        let least = self.waiting.first().map_or(before, |(least, _)| before.min(*least));
        self.had = self.had.max(least);
        tenant.had = before.saturating_add(u128::from(cost) * PARTS / tenant.weight);
        if self.waiting.remove(&(before, number)) {
            self.waiting.insert((tenant.had, number));
        }
    }

    /// Whether anything waits of this tenant.
    #[must_use]
    pub fn waits(&self, tenant: usize) -> bool {
        !self.tenants[tenant].items.is_empty()
    }

    /// How much waits.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether nothing waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

/// Room for so much of something, which tenants share.
///
/// While there is room everybody gets what he wants. Without any left, a tenant still gets more as long as it has
/// less than its part by weight, beside the others that have some: it is not refused for what they have taken.
#[derive(Debug, Default)]
pub struct SharedRoom {
    /// What tenants have, of those that have anything.
    taken: BTreeMap<String, usize>,
    /// Of those with another weight than the default.
    weights: BTreeMap<String, u32>,
}

impl SharedRoom {
    /// Gives tenants these weights, and all others the default.
    pub fn set_weights(&mut self, weights: BTreeMap<String, u32>) {
        self.weights = weights;
    }

    /// Whether a tenant has less than its part of a room for so much.
    #[must_use]
    pub fn is_below_its_part(&self, tenant: &str, room: usize) -> bool {
        let weight = |tenant: &str| usize::try_from(self.weight(tenant)).unwrap_or(usize::MAX);
        let (own, others) = (weight(tenant), self.taken.keys().filter(|other| other.as_str() != tenant));
        let all = others.map(|other| weight(other)).sum::<usize>() + own;
        self.taken_by(tenant) < room.saturating_mul(own) / all
    }

    /// A tenant takes so much.
    pub fn take(&mut self, tenant: &str, count: usize) {
        if let Some(taken) = self.taken.get_mut(tenant) {
            *taken += count;
        } else {
            self.taken.insert(tenant.to_owned(), count);
        }
    }

    /// A tenant gives so much back.
    pub fn give_back(&mut self, tenant: &str, count: usize) {
        let left = self.taken_by(tenant).saturating_sub(count);
        if left > 0 {
            self.taken.insert(tenant.to_owned(), left);
        } else {
            self.taken.remove(tenant);
        }
    }

    /// All of it is given back.
    pub fn clear(&mut self) {
        self.taken.clear();
    }

    /// How much a tenant has.
    #[must_use]
    pub fn taken_by(&self, tenant: &str) -> usize {
        self.taken.get(tenant).copied().unwrap_or_default()
    }

    /// How much all of them have.
    #[must_use]
    pub fn taken(&self) -> usize {
        self.taken.values().sum()
    }

    /// The weight of a tenant.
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
                let (tenant, ()) = queue.pop(|_| true).expect("they want more");
                queue.push(tenant, ());
                queue.charge(tenant, TURN_NS);
                tenant
            };
            queue.push(other, ());
            (0..turns_of_other).for_each(|_| assert_eq!(turn(&mut queue), other));
            queue.push(back, ());
            let turns = (0..).take_while(|_| turn(&mut queue) == back).count();
            assert!(turns.abs_diff(turns_in_a_row) <= 1, "{turns} behind {turns_of_other}");
        }
    }

    /// What each tenant got of so much that was given out, when all want all, and each turn of a tenant costs
    /// so much.
    fn given_out(weights_and_costs: &[(u32, u64)], all: u64) -> Vec<u64> {
        let mut queue = FairQueue::default();
        for (weight, _) in weights_and_costs {
            let tenant = queue.add_tenant();
            queue.set_weight(tenant, *weight);
            (0..3).for_each(|_| queue.push(tenant, ()));
        }
        let mut got = vec![0; weights_and_costs.len()];
        while got.iter().sum::<u64>() < all {
            let (tenant, ()) = queue.pop(|_| true).expect("they want more");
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
                assert!(got.abs_diff(share * 10_000) < 5_000, "{got} of {share} hundredths: {tenants:?}");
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
        assert_eq!(queue.pop(|_| true), Some((next, "next")), "it has had no turn");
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
        // One thread more than a tenant has turns.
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
            assert!(running.len() >= TURNS_MAX, "a core is free though both want more");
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
        assert_eq!(turns[0], rare, "it has had less");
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
        assert_eq!((queue.len(), queue.pop(|_| false)), (9, None), "it may not now");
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
        assert!(!room.is_below_its_part("rare", 12), "it has its half");
        room.set_weights([("rare".to_owned(), 300)].into());
        assert!(room.is_below_its_part("rare", 12), "of which there are three quarters now");
        room.give_back("busy", 12);
        assert_eq!((room.taken_by("busy"), room.taken()), (0, 6));
        assert!(room.is_below_its_part("rare", 7), "nobody else has any");
    }
}
