//! The tables of a comparison: ratios within each round, and the figures behind them.

use crate::{
    compare::table,
    figures::{Figures, line, spread},
};
use std::fmt;

const LEGEND: &str = "Quorate divided by the other system: median of all rounds (min to max). Higher is \
    better for throughput, lower for latency.";

/// The figures of one round. Quorate comes first in each array.
pub(super) struct Round {
    /// From alternating turns. Its latencies include the pauses and are not reported.
    pub(super) paired: Option<[Figures; 2]>,
    /// From an uninterrupted turn of each system.
    pub(super) alone: Option<[Figures; 2]>,
}

impl Round {
    fn per_second(&self) -> Option<[f64; 2]> {
        Some(self.paired.or(self.alone)?.map(|figures| figures.per_second as f64))
    }

    fn p50_ms(&self) -> Option<[f64; 2]> {
        Some(self.alone?.map(|figures| figures.p50_us as f64 / 1e3))
    }

    fn p99_ms(&self) -> Option<[f64; 2]> {
        Some(self.alone?.map(|figures| figures.p99_us as f64 / 1e3))
    }

    fn failed(&self, side: usize) -> u64 {
        self.paired.iter().chain(&self.alone).map(|figures| figures[side].failed).sum()
    }
}

impl fmt::Display for Round {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The throughput that belongs to the latency. It is lower if the other system uses the CPU without a load.
        let alone = self.paired.and(self.alone).map(|both| both.map(|figures| figures.per_second as f64));
        for (unit, figures) in
            [("ops/s", self.per_second()), ("ops/s alone", alone), ("ms p99", self.p99_ms())]
        {
            if let Some([ours, theirs]) = figures {
                write!(formatter, "{ours} / {theirs} {unit} = {:.2}, ", ours / theirs)?;
            }
        }
        write!(formatter, "{} and {} failed", self.failed(0), self.failed(1))
    }
}

type Metric = fn(&Round) -> Option<[f64; 2]>;
/// Each reported metric, with its number of decimals.
const METRICS: [(Metric, usize); 3] = [(Round::per_second, 0), (Round::p50_ms, 2), (Round::p99_ms, 2)];

/// All rounds of one workload against one other system.
pub(super) struct Row {
    pub(super) name: String,
    pub(super) other: String,
    pub(super) rounds: Vec<Round>,
}

impl Row {
    fn ratios(&self) -> [String; 3] {
        METRICS.map(|(metric, _)| {
            spread(self.rounds.iter().filter_map(metric).map(|[ours, theirs]| ours / theirs), 2)
        })
    }

    fn figures(&self, side: usize) -> impl Iterator<Item = String> {
        let figures = METRICS.map(|(metric, decimals)| {
            spread(self.rounds.iter().filter_map(metric).map(|both| both[side]), decimals)
        });
        let failed: u64 = self.rounds.iter().map(|round| round.failed(side)).sum();
        figures.into_iter().chain([failed.to_string()])
    }
}

pub(super) fn print(rows: &[Row]) {
    if rows.is_empty() {
        return;
    }
    let mut ratios = table(vec!["", "against", "throughput", "p50", "p99"], 2);
    let mut figures = table(vec!["", "system", "ops/s", "p50, ms", "p99, ms", "failed"], 2);
    for row in rows {
        ratios.add_row([row.name.clone(), row.other.clone()].into_iter().chain(row.ratios()));
        for (side, system) in ["Quorate", &row.other].into_iter().enumerate() {
            figures.add_row([row.name.clone(), system.to_owned()].into_iter().chain(row.figures(side)));
        }
    }
    line(&format!("\n{LEGEND}\n\n{ratios}\n\n{figures}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throughput_comes_from_paired_turns_and_latency_from_uninterrupted_ones() {
        let both = |lines: [&str; 2]| Some(lines.map(|line| line.parse().expect("figures")));
        let (paired, alone) = (both(["300 9 9 0", "100 9 9 1"]), both(["7 1000 2000 0", "7 2000 8000 2"]));
        let row = |round| Row { name: String::new(), other: String::new(), rounds: vec![round] };
        assert_eq!(row(Round { paired, alone }).ratios(), ["3.00", "0.50", "0.25"]);
        assert!(row(Round { paired, alone }).figures(1).eq(["100", "2.00", "8.00", "3"]));
        assert_eq!(row(Round { paired, alone: None }).ratios(), ["3.00", "-", "-"]);
        assert_eq!(row(Round { paired: None, alone }).ratios(), ["1.00", "0.50", "0.25"]);
    }
}
