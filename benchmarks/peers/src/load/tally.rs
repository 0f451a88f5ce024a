//! Records the latencies and failures of a workload.

use crate::figures::Figures;
use hdrhistogram::Histogram;
use std::time::{Duration, Instant};

/// The initial part of each workload, which is not measured.
pub(crate) const LEAD_IN: Duration = Duration::from_secs(1);
/// The significant digits of a latency histogram. Each caller has its own, so with more digits, recording
/// would cost as much as the request.
const SIGNIFICANT_DIGITS: u8 = 2;

/// The measurement period. An operation is counted if it ends within it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    pub(super) begin: Instant,
    pub(super) end: Instant,
}

impl Period {
    /// Returns a period of `seconds` that starts after the lead-in.
    pub(super) fn after_lead_in(seconds: u32) -> Self {
        let begin = Instant::now() + LEAD_IN;
        Self { begin, end: begin + Duration::from_secs(u64::from(seconds)) }
    }

    /// Returns the time at which the workload starts, which is the start of the lead-in.
    pub(super) fn load_start(&self) -> Instant {
        self.begin - LEAD_IN
    }
}

pub(super) struct Tally {
    period: Period,
    latencies_us: Histogram<u64>,
    failed: u64,
}

impl Tally {
    pub(super) fn new(period: Period) -> Self {
        let latencies_us = Histogram::new(SIGNIFICANT_DIGITS).expect("a valid precision");
        Self { period, latencies_us, failed: 0 }
    }

    /// Creates a recorder whose latency histogram has a resolution of 0.1%, for comparing latencies.
    pub(super) fn precise(period: Period) -> Self {
        Self {
            period,
            latencies_us: Histogram::new(SIGNIFICANT_DIGITS + 1).expect("a valid precision"),
            failed: 0,
        }
    }

    /// Records an operation, unless it ended outside the measurement period.
    pub(super) fn record(&mut self, start: Instant, end: Instant, succeeded: bool) {
        if !(self.period.begin..self.period.end).contains(&end) {
            return;
        }
        if succeeded {
            let latency_us = end.saturating_duration_since(start).as_micros();
            let latency_us = u64::try_from(latency_us).unwrap_or(u64::MAX);
            self.latencies_us.record(latency_us).expect("the histogram resizes automatically");
        } else {
            self.failed += 1;
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.latencies_us.add(&other.latencies_us).expect("the histogram resizes automatically");
        self.failed += other.failed;
    }

    pub(super) fn figures(&self) -> Figures {
        let seconds = (self.period.end - self.period.begin).as_secs().max(1);
        Figures {
            per_second: self.latencies_us.len() / seconds,
            p50_us: self.latencies_us.value_at_quantile(0.5),
            p99_us: self.latencies_us.value_at_quantile(0.99),
            failed: self.failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tally_counts_only_operations_that_end_within_measurement_period() {
        let period = Period::after_lead_in(2);
        let mut tally = Tally::new(period);
        let millisecond = Duration::from_millis(1);
        let (first, last) = (period.begin, period.end - millisecond);
        for (start, end, succeeded) in [
            (period.load_start(), first - millisecond, true),
            (first - 10 * millisecond, first, true),
            (last - 10 * millisecond, last, true),
            (last, last, false),
            (last, period.end, false),
            (last, period.end, true),
        ] {
            tally.record(start, end, succeeded);
        }
        let mut both = Tally::new(period);
        both.merge(&tally);
        both.merge(&tally);
        let figures = both.figures();
        assert_eq!((figures.per_second, figures.failed), (2, 2));
        assert!((9_900..=10_100).contains(&figures.p50_us), "{figures:?}");
    }
}
