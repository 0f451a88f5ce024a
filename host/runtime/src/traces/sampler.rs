//! Samples the requests that start a new trace.

use std::sync::atomic::{AtomicU32, Ordering};

const MILLION: u32 = 1_000_000;

/// Samples a fixed number of requests per million, at even intervals.
pub(super) struct Sampler {
    per_million: u32,
    accumulator: AtomicU32,
}

impl Sampler {
    pub(super) fn per_million(count: u32) -> Self {
        Self { per_million: count.min(MILLION), accumulator: AtomicU32::new(0) }
    }

    /// Counts a request, and returns whether it is sampled.
    pub(super) fn should_sample(&self) -> bool {
        if self.per_million == 0 {
            return false;
        }
        let next = |accumulator: u32| Some((accumulator + self.per_million) % MILLION);
        let accumulator =
            self.accumulator.try_update(Ordering::Relaxed, Ordering::Relaxed, next).unwrap_or_default();
        accumulator + self.per_million >= MILLION
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_at_the_configured_rate() {
        for (count, requests, sampled) in
            [(0, 1_000, 0), (1_000_000, 1_000, 1_000), (250_000, 1_000, 250), (1, 1_000_000, 1)]
        {
            let sampler = Sampler::per_million(count);
            assert_eq!((0..requests).filter(|_| sampler.should_sample()).count(), sampled, "{count}");
        }
    }
}
