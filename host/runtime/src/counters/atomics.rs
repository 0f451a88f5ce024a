//! Lock-free counters and histograms.

use super::Distribution;
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

/// A monotonically increasing counter.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        if count > 0 {
            self.0.fetch_add(count, Ordering::Relaxed);
        }
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The upper bounds of the histogram buckets, in microseconds. They range from a fast disk write to a request
/// timeout.
const BUCKET_BOUNDS_US: [u32; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];
const MICROS_PER_SECOND: f64 = 1e6;
const NANOS_PER_SECOND: f64 = 1e9;

/// A lock-free histogram of durations.
#[derive(Debug, Default)]
pub(crate) struct DurationHistogram {
    /// One count per bound, plus a final bucket without an upper bound.
    buckets: [AtomicU64; BUCKET_BOUNDS_US.len() + 1],
    sum_ns: AtomicU64,
}

impl DurationHistogram {
    pub(crate) fn record(&self, duration: Duration) {
        let bucket =
            BUCKET_BOUNDS_US.partition_point(|bound| Duration::from_micros(u64::from(*bound)) < duration);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_ns.fetch_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Records the time elapsed since `started`. Does nothing for `None`, which means that timing is
    /// disabled.
    pub(crate) fn record_since(&self, started: Option<Instant>) {
        if let Some(started) = started {
            self.record(started.elapsed());
        }
    }

    /// Adds all observations of `other`.
    pub(crate) fn merge(&self, other: &Self) {
        for (total, part) in self.buckets.iter().zip(&other.buckets).chain([(&self.sum_ns, &other.sum_ns)]) {
            total.fetch_add(part.load(Ordering::Relaxed), Ordering::Relaxed);
        }
    }

    pub(crate) fn read(&self) -> Distribution {
        let bounds =
            BUCKET_BOUNDS_US.iter().map(|bound| f64::from(*bound) / MICROS_PER_SECOND).chain([f64::INFINITY]);
        let counts = self.buckets.iter().map(|count| count.load(Ordering::Relaxed));
        Distribution {
            buckets: bounds.zip(counts).collect(),
            sum: self.sum_ns.load(Ordering::Relaxed) as f64 / NANOS_PER_SECOND,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_is_counted_in_the_first_matching_bucket() {
        let durations = DurationHistogram::default();
        for micros in [0, 100, 101, 10_000_000, 10_000_001] {
            durations.record(Duration::from_micros(micros));
        }
        let Distribution { buckets, sum } = durations.read();
        let counted: Vec<(f64, u64)> = buckets.into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(counted, [(0.0001, 2), (0.00025, 1), (10.0, 1), (f64::INFINITY, 1)]);
        assert!((sum - 20.000_202).abs() < 1e-9, "{sum}");
    }
}
