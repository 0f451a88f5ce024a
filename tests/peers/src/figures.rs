//! Figures of a load, of several rounds, and lines for people.

use anyhow::{Context, Error, ensure};
use std::{fmt, str::FromStr};

/// Prints a line of the report.
#[expect(clippy::print_stdout, reason = "the report is what this program is for")]
pub(crate) fn line(text: &str) {
    println!("{text}");
}

/// Tells whoever waits what happens now.
#[expect(clippy::print_stderr, reason = "this program speaks to the person who started it")]
pub(crate) fn say(text: &str) {
    eprintln!("peers: {text}");
}

/// What came of a load in one round. The load generators print them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Figures {
    pub(crate) per_second: u64,
    pub(crate) p50_us: u64,
    pub(crate) p99_us: u64,
    pub(crate) failed: u64,
}

impl Figures {
    /// Corrects the throughput reported by a generator that was suspended half of the time.
    pub(crate) fn of_half_the_time(self) -> Self {
        Self { per_second: 2 * self.per_second, ..self }
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { per_second, p50_us, p99_us, failed } = self;
        write!(formatter, "{per_second} {p50_us} {p99_us} {failed}")
    }
}

impl FromStr for Figures {
    type Err = Error;

    fn from_str(line: &str) -> Result<Self, Error> {
        let figures: Result<Vec<u64>, _> = line.split_whitespace().map(str::parse).collect();
        let figures = figures.with_context(|| format!("invalid result line: {line:?}"))?;
        ensure!(figures.len() == 4, "expected four numbers, found {line:?}");
        Ok(Self { per_second: figures[0], p50_us: figures[1], p99_us: figures[2], failed: figures[3] })
    }
}

/// The median, with the least and the most where they differ.
pub(crate) fn spread(figures: impl IntoIterator<Item = f64>, digits: usize) -> String {
    let mut sorted: Vec<f64> = figures.into_iter().collect();
    sorted.sort_by(f64::total_cmp);
    let (Some(least), Some(most)) = (sorted.first(), sorted.last()) else { return "-".to_owned() };
    let median = f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2]);
    if sorted.len() == 1 {
        return format!("{median:.digits$}");
    }
    format!("{median:.digits$} ({least:.digits$} to {most:.digits$})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_as_they_are_written() {
        let figures = Figures { per_second: 1, p50_us: 2, p99_us: 3, failed: 4 };
        assert_eq!(figures.to_string().parse::<Figures>().expect("figures"), figures);
        for wrong in ["", "1 2 3", "1 2 3 4 5", "1 2 3 many"] {
            assert!(wrong.parse::<Figures>().is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn the_middle_round_counts_and_the_others_are_shown() {
        assert_eq!(spread([3.0, 1.0, 2.5], 1), "2.5 (1.0 to 3.0)");
        assert_eq!(spread([3.0, 1.0], 1), "2.0 (1.0 to 3.0)");
        assert_eq!(spread([3.0], 2), "3.00");
        assert_eq!(spread([], 2), "-");
    }
}
