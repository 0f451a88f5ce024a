//! Statistics and output helpers that the benchmarks share.

use std::time::Duration;

/// Prints a line of the report.
#[expect(clippy::print_stdout, reason = "the report is what this program is for")]
pub(crate) fn line(text: &str) {
    println!("{text}");
}

/// Prints a progress message to stderr.
#[expect(clippy::print_stderr, reason = "this program speaks to the person who started it")]
pub(crate) fn say(text: &str) {
    eprintln!("bench: {text}");
}

/// Returns the nearest-rank percentile, or zero for an empty slice.
pub(crate) fn percentile(durations: &[Duration], percent: usize) -> Duration {
    let mut sorted = durations.to_vec();
    sorted.sort_unstable();
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied().unwrap_or_default()
}

/// Returns `numerator / denominator`. A zero denominator is replaced with the smallest positive number.
pub(crate) fn ratio(of: Duration, to: Duration) -> f64 {
    of.as_secs_f64() / to.as_secs_f64().max(f64::MIN_POSITIVE)
}

pub(crate) fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

/// Returns the median, or zero for an empty slice.
pub(crate) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let at = |place: usize| sorted.get(place).copied().unwrap_or_default();
    let last = sorted.len().saturating_sub(1);
    // For an even count, average the two middle values.
    (at(last / 2) + at(last.div_ceil(2))) / 2.0
}

/// Formats the values as `median (min to max)`, with `digits` decimal places.
pub(crate) fn spread(values: &[f64], digits: usize) -> String {
    let end = |of: fn(f64, f64) -> f64| values.iter().copied().reduce(of).unwrap_or_default();
    let (median, least, most) = (median(values), end(f64::min), end(f64::max));
    format!("{median:.digits$} ({least:.digits$} to {most:.digits$})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_of_what_is_there() {
        let durations: Vec<Duration> = (1..=200).rev().map(Duration::from_millis).collect();
        assert_eq!(percentile(&durations, 50), Duration::from_millis(100));
        assert_eq!(percentile(&durations, 99), Duration::from_millis(198));
        assert_eq!(percentile(&durations, 100), Duration::from_millis(200));
        assert_eq!(percentile(&durations[..1], 50), Duration::from_millis(200));
        assert_eq!(percentile(&[], 50), Duration::ZERO);
    }

    #[test]
    fn the_middle_counts_and_the_spread_is_shown() {
        assert_eq!(spread(&[3.0, 1.0, 2.5], 1), "2.5 (1.0 to 3.0)");
        assert_eq!(spread(&[3.0, 1.0, 2.5, 2.0], 2), "2.25 (1.00 to 3.00)");
        assert_eq!(spread(&[], 0), "0 (0 to 0)");
    }
}
