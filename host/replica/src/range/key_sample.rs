//! A sample of recent routing keys, which shows where to split a busy range. It is not replicated.

use crate::random::Random;
use bytes::Bytes;
use quorate_types::{RangeState, Route};

const KEYS_MAX: usize = 128;
/// Fewer keys say too little about the load.
const KEYS_MIN: usize = 16;
/// A border must leave at least one in this many keys on each side.
const SMALLER_SIDE_RATIO: usize = 8;

/// Recent routing keys. Each new key replaces a random one and reuses its buffer.
#[derive(Clone, Debug)]
pub struct KeySample {
    keys: Vec<Vec<u8>>,
    random: Random,
}

impl Default for KeySample {
    fn default() -> Self {
        Self { keys: Vec::new(), random: Random::new(1) }
    }
}

impl KeySample {
    /// Adds the key of one request of a batch, so that the cost does not grow with the batch.
    pub fn note<T>(&mut self, batch: &[T], route: impl FnOnce(&T) -> Option<&Route>) {
        let Some(route) = batch.get(self.random.length(batch.len())).and_then(route) else { return };
        if self.keys.len() < KEYS_MAX {
            self.keys.push(route.key.to_vec());
        } else {
            route.key[..].clone_into(&mut self.keys[self.random.length(KEYS_MAX)]);
        }
    }

    /// The border within the range that divides the sample most evenly. None if there are too few keys, or if one key
    /// has so much of the load that a split would not help.
    #[must_use]
    pub fn median(&self, range: &RangeState) -> Option<Bytes> {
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
        keys.for_each(|key| sample.note(&[Route::to(vec![key])], |route| Some(route)));
        sample.median(&RangeState::default()).map(|position| position[0])
    }

    #[test]
    fn the_median_follows_recent_keys() {
        assert_eq!(median(0..100), Some(50));
        let shifted = median((0..100).chain((200..220).cycle().take(2_000)));
        assert!((Some(207)..=Some(213)).contains(&shifted), "{shifted:?}");
    }

    #[test]
    fn one_hot_key_or_a_few_requests_give_no_border() {
        assert_eq!(median((0..10).chain([5; 100])), None);
        assert_eq!(median(0..10), None);
    }
}
