//! A sample of recent routing keys, which shows where to split a busy range. It is not replicated.

use crate::random::Random;
use bytes::Bytes;
use quorate_types::{Partitioning, RangeState, Route};

const KEYS_MAX: usize = 128;
/// The minimum sample size for choosing a split point. A smaller sample is not representative of the load.
const KEYS_MIN: usize = 16;
/// A split point must leave at least `1 / SMALLER_SIDE_RATIO` of the sampled keys on each side.
const SMALLER_SIDE_RATIO: usize = 8;
/// Keys count as ascending if at least this many of the last 64 were greater than an earlier key. With random
/// or repeating keys, about half are.
const RISES_MIN: u32 = 54;

/// Recent routing keys. Each new key replaces a random one and reuses its buffer.
#[derive(Clone, Debug)]
pub struct KeySample {
    keys: Vec<Vec<u8>>,
    random: Random,
    /// One bit for each recent key: whether it was above an earlier key of the sample.
    rises: u64,
}

impl Default for KeySample {
    fn default() -> Self {
        Self { keys: Vec::new(), random: Random::new(1), rises: 0 }
    }
}

impl KeySample {
    /// Samples the routing key of one random request in `batch`, so that the cost does not grow with the
    /// batch size.
    pub fn record<T>(&mut self, batch: &[T], route: impl FnOnce(&T) -> Option<&Route>) {
        let Some(route) = batch.get(self.random.below_usize(batch.len())).and_then(route) else { return };
        let is_full = self.keys.len() == KEYS_MAX;
        let earlier = if is_full { self.random.below_usize(KEYS_MAX) } else { self.keys.len() / 2 };
        let has_risen = self.keys.get(earlier).is_some_and(|earlier| route.key > *earlier);
        self.rises = self.rises << 1 | u64::from(has_risen);
        if is_full {
            route.key[..].clone_into(&mut self.keys[earlier]);
        } else {
            self.keys.push(route.key.to_vec());
        }
    }

    /// Whether the positions of recent requests ascend, as times and sequence numbers do in an ordered group.
    #[must_use]
    pub fn is_ascending(&self, range: &RangeState) -> bool {
        range.partitioning == Partitioning::Ordered && self.rises.count_ones() >= RISES_MIN
    }

    /// Whether the keys have ascended so far, but are too few for [`Self::is_ascending`].
    fn may_be_ascending(&self, range: &RangeState) -> bool {
        let count = u32::try_from(self.keys.len()).unwrap_or(u32::MAX);
        range.partitioning == Partitioning::Ordered
            && count < u64::BITS
            && self.rises.count_ones() * u64::BITS >= RISES_MIN * count
    }

    /// Returns the split point within the range that divides the sample most evenly. Returns `None` if there
    /// are too few keys, or if one key has so much of the load that a split would not help.
    #[must_use]
    pub fn median(&self, range: &RangeState) -> Option<Bytes> {
        if self.may_be_ascending(range) {
            return None;
        }
        let positions = self.keys.iter().map(|key| range.partitioning.position(key));
        let mut positions: Vec<_> = positions.filter(|position| range.bounds.contains(position)).collect();
        positions.sort_unstable();
        let count = positions.len();
        let smaller_side = |below: &usize| (count - below).min(*below);
        let below =
            (1..count).filter(|&below| positions[below - 1] != positions[below]).max_by_key(smaller_side)?;
        (count >= KEYS_MIN && smaller_side(&below) * SMALLER_SIDE_RATIO >= count)
            .then(|| positions.swap_remove(below))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn median(keys: impl Iterator<Item = u8>) -> Option<u8> {
        let mut sample = KeySample::default();
        keys.for_each(|key| sample.record(&[Route::to(vec![key])], |route| Some(route)));
        sample.median(&RangeState::default()).map(|position| position[0])
    }

    #[test]
    fn the_median_follows_recent_keys() {
        assert_eq!(median(0..100), Some(50));
        let shifted = median((0..100).chain((200..220).cycle().take(2_000)));
        assert!((Some(207)..=Some(213)).contains(&shifted), "{shifted:?}");
    }

    #[test]
    fn mostly_ascending_keys_are_detected_unless_hashed() {
        let is_ascending = |key: fn(u8) -> u8, partitioning| {
            let mut sample = KeySample::default();
            (0..200).for_each(|step| sample.record(&[Route::to(vec![key(step)])], |route| Some(route)));
            sample.is_ascending(&RangeState { partitioning, ..RangeState::default() })
        };
        assert!(is_ascending(|step| if step % 10 == 9 { step - 3 } else { step }, Partitioning::Ordered));
        assert!(!is_ascending(|step| step.wrapping_mul(151), Partitioning::Ordered));
        assert!(!is_ascending(|step| step % 16, Partitioning::Ordered));
        assert!(!is_ascending(|step| step, Partitioning::Hashed));
    }

    #[test]
    fn ascending_keys_give_no_split_point_before_they_are_detected() {
        for count in 0..=54 {
            assert_eq!(median(0..count), None, "{count} keys");
        }
        assert_eq!(median((0..20).map(|step| step * 7 % 20)), Some(10));
    }

    #[test]
    fn hot_key_or_small_sample_gives_no_split_point() {
        assert_eq!(median((0..10).chain([5; 100])), None);
        assert_eq!(median((0..10).rev()), None);
    }
}
