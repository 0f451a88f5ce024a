//! Makes random choices.

use quorate_replica::Random;

pub(super) trait Choose {
    fn one_in(&mut self, count: u64) -> bool;
    /// Returns `None` if there are no items.
    fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T>;
    /// Returns `None` if all weights are 0.
    fn pick_weighted<T: Copy>(&mut self, items: &[(T, u64)]) -> Option<T>;
    /// Returns a number from 0 to `max`, each as likely as any other.
    fn up_to(&mut self, max: i128) -> i128;
    /// Returns a number from 0 to `max`, with each count of digits about as likely as any other.
    fn magnitude(&mut self, max: i128) -> i128;
    /// Returns -1, 0 or 1.
    fn nudge(&mut self) -> i128;
}

impl Choose for Random {
    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.below_usize(items.len()))
    }

    fn pick_weighted<T: Copy>(&mut self, items: &[(T, u64)]) -> Option<T> {
        let (point, mut sum) = (self.below(items.iter().map(|(_, weight)| weight).sum()), 0);
        items.iter().find_map(|(item, weight)| {
            sum += weight;
            (point < sum).then_some(*item)
        })
    }

    fn up_to(&mut self, max: i128) -> i128 {
        let bits = (i128::from(self.below(u64::MAX)) << 63) ^ i128::from(self.below(u64::MAX));
        bits % max.max(0).saturating_add(1)
    }

    fn magnitude(&mut self, max: i128) -> i128 {
        let shift = self.below(u64::from(max.max(1).ilog2()) + 1);
        self.up_to(max >> shift)
    }

    fn nudge(&mut self) -> i128 {
        self.up_to(2) - 1
    }
}
