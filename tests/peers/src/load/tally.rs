//! Records the latencies and failures of a workload.

use crate::figures::Figures;
use hdrhistogram::Histogram;
use std::time::{Duration, Instant};

/// The initial part of each workload, which is not measured.
pub(crate) const LEAD_IN: Duration = Duration::from_secs(1);
/// The significant digits of a latency histogram. Each caller has its own, so with more digits, recording
/// would cost as much as the request.
const DIGITS: u8 = 2;

/// The measurement period. An operation is counted if it ends within it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    pub(super) begin: Instant,
    pub(super) end: Instant,
}

impl Period {
    /// Returns a period of `seconds` that starts after the lead-in.
    pub(super) fn of(seconds: u32) -> Self {
        let begin = Instant::now() + LEAD_IN;
        Self { begin, end: begin + Duration::from_secs(u64::from(seconds)) }
    }

    /// Returns the time at which the workload starts, which is the start of the lead-in.
    pub(super) fn first(&self) -> Instant {
        self.begin - LEAD_IN
    }
}

pub(super) struct Tally {
    period: Period,
    microseconds: Histogram<u64>,
    failed: u64,
}

impl Tally {
    pub(super) fn new(period: Period) -> Self {
        let microseconds = Histogram::new(DIGITS).expect("a valid precision");
        Self { period, microseconds, failed: 0 }
    }

    /// Creates a tally with a resolution of 0.1%, for comparing latencies.
    pub(super) fn precise(period: Period) -> Self {
        Self { period, microseconds: Histogram::new(DIGITS + 1).expect("a valid precision"), failed: 0 }
    }

    /// Records an operation, unless it ended outside the measurement period.
    pub(super) fn note(&mut self, begun: Instant, ended: Instant, done: bool) {
        if !(self.period.begin..self.period.end).contains(&ended) {
            return;
        }
        if done {
            let took = ended.saturating_duration_since(begun).as_micros();
            let took = u64::try_from(took).unwrap_or(u64::MAX);
            self.microseconds.record(took).expect("the histogram resizes automatically");
        } else {
            self.failed += 1;
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.microseconds.add(&other.microseconds).expect("the histogram resizes automatically");
        self.failed += other.failed;
    }

    pub(super) fn figures(&self) -> Figures {
        let seconds = (self.period.end - self.period.begin).as_secs().max(1);
        Figures {
            per_second: self.microseconds.len() / seconds,
            p50_us: self.microseconds.value_at_quantile(0.5),
            p99_us: self.microseconds.value_at_quantile(0.99),
            failed: self.failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_ends_in_time_counts() {
        let period = Period::of(2);
        let mut tally = Tally::new(period);
        let millisecond = Duration::from_millis(1);
        let (first, last) = (period.begin, period.end - millisecond);
        for (begun, ended, done) in [
            (period.first(), first - millisecond, true),
            (first - 10 * millisecond, first, true),
            (last - 10 * millisecond, last, true),
            (last, last, false),
            (last, period.end, false),
            (last, period.end, true),
        ] {
            tally.note(begun, ended, done);
        }
        let mut both = Tally::new(period);
        both.add(&tally);
        both.add(&tally);
        let figures = both.figures();
        assert_eq!((figures.per_second, figures.failed), (2, 2));
        assert!((9_900..=10_100).contains(&figures.p50_us), "{figures:?}");
    }
}
