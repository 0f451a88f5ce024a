//! Samples the requests that start a new trace.

use std::sync::atomic::{AtomicU32, Ordering};

const MILLION: u32 = 1_000_000;

/// Samples a fixed number of requests per million, at even intervals.
pub(super) struct Share {
    of_a_million: u32,
    sum: AtomicU32,
}

impl Share {
    pub(super) fn of_a_million(count: u32) -> Self {
        Self { of_a_million: count.min(MILLION), sum: AtomicU32::new(0) }
    }

    /// Counts a request, and returns whether it is sampled.
    pub(super) fn is_next(&self) -> bool {
        if self.of_a_million == 0 {
            return false;
        }
        let next = |sum: u32| Some((sum + self.of_a_million) % MILLION);
        let sum = self.sum.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).unwrap_or_default();
        sum + self.of_a_million >= MILLION
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn so_many_of_a_million_are_chosen_and_evenly() {
        for (count, asked, chosen) in
            [(0, 1_000, 0), (1_000_000, 1_000, 1_000), (250_000, 1_000, 250), (1, 1_000_000, 1)]
        {
            let share = Share::of_a_million(count);
            assert_eq!((0..asked).filter(|_| share.is_next()).count(), chosen, "{count}");
        }
    }
}
