//! Renders results as Markdown.

use super::{Comparison, DiskCost, Results, Round};
use crate::{
    figures::{format_number, format_summary, median, table},
    scenario::Section,
};

type Metric = fn(&Round) -> Option<[f64; 2]>;
/// A column's heading, and the function that renders its cell for a comparison.
type Column = (&'static str, fn(&Comparison) -> String);

const WORKLOAD: Column = ("Workload", |entry| entry.title.clone());
const SCENARIO: Column = ("Scenario", |entry| entry.scenario.clone());
const OTHER: Column = ("Compared with", |entry| entry.other.clone());
const RATIO: Column = ("Throughput ratio", |entry| entry.ratio(Round::per_second));
const P50_RATIO: Column = ("p50 ratio", |entry| entry.ratio(Round::p50_ms));
const P99_RATIO: Column = ("p99 ratio", |entry| entry.ratio(Round::p99_ms));
const THROUGHPUT: Column = ("Operations per second", |entry| entry.medians(Round::per_second));
const THROUGHPUT_ALONE: Column = ("Operations per second", |entry| entry.medians(Round::per_second_alone));
const P50: Column = ("p50, ms", |entry| entry.medians(Round::p50_ms));
const P99: Column = ("p99, ms", |entry| entry.medians(Round::p99_ms));
const MEMORY: Column =
    ("Memory, MB", |entry| format_pair(entry.memory_bytes.map(|bytes| format_number(bytes as f64 / 1e6))));

/// The workloads of [`Section::Basic`] whose absolute figures the page shows.
const BASIC_DETAILS: [&str; 2] = ["put-1", "put-256"];

fn format_pair([ours, theirs]: [String; 2]) -> String {
    format!("{ours} / {theirs}")
}

impl Comparison {
    /// Formats the ratio of the two systems' values of `metric`. The ratio is taken within each round, which
    /// cancels changes in the machine's speed.
    fn ratio(&self, metric: Metric) -> String {
        format_summary(self.rounds.iter().filter_map(metric).map(|[ours, theirs]| ours / theirs))
    }

    fn medians(&self, metric: Metric) -> String {
        let side_median =
            |side: usize| median(self.rounds.iter().filter_map(metric).map(|figures| figures[side]));
        format_pair([0, 1].map(|side| side_median(side).map_or_else(|| "-".to_owned(), format_number)))
    }
}

/// Renders a table with one row per comparison. The first `text_columns` columns hold text.
fn rows<'a>(
    comparisons: impl IntoIterator<Item = &'a Comparison>,
    text_columns: usize,
    columns: &[Column],
) -> String {
    let mut table = table(columns.iter().map(|(heading, _)| *heading).collect(), text_columns);
    for comparison in comparisons {
        table.add_row(columns.iter().map(|(_, cell)| cell(comparison)));
    }
    table.to_string()
}

/// Renders the full report of a run.
pub(super) fn full_report(results: &Results) -> String {
    let columns = [SCENARIO, OTHER, RATIO, P50_RATIO, P99_RATIO, THROUGHPUT, P50, P99, MEMORY];
    let legend = "Ratios divide Quorate by the other system: median of all rounds (min to max). Pairs give Quorate first.";
    format!("{legend}\n\n{}", rows(&results.comparisons, 2, &columns))
}

/// Renders the table for one section of the performance page.
pub(super) fn section(results: &Results, section: Section) -> String {
    let in_section = Vec::from_iter(results.comparisons.iter().filter(|entry| entry.section == section));
    match section {
        Section::Transactions => rows(in_section, 2, &[WORKLOAD, OTHER, RATIO, THROUGHPUT, P50, P99]),
        Section::Typed => rows(in_section, 1, &[WORKLOAD, RATIO, THROUGHPUT, P50, P99]),
        Section::Rewinding => rows(in_section, 1, &[WORKLOAD, RATIO, P50]),
        Section::Basic => ratio_matrix(&in_section),
        Section::Demanding => rows(in_section, 2, &[WORKLOAD, OTHER, RATIO, THROUGHPUT, P50, P99]),
        Section::Distant => rows(in_section, 1, &[WORKLOAD, P50, P99]),
    }
}

pub(super) fn basic_details(results: &Results) -> String {
    let for_scenario = |name| results.comparisons.iter().filter(move |entry| entry.scenario == name);
    rows(
        BASIC_DETAILS.into_iter().flat_map(for_scenario),
        2,
        &[WORKLOAD, OTHER, THROUGHPUT_ALONE, P50, P99, MEMORY],
    )
}

/// Renders a table with one row per workload, and one column per other system.
fn ratio_matrix(comparisons: &[&Comparison]) -> String {
    let distinct = |field: fn(&Comparison) -> &str| {
        comparisons.iter().map(|entry| field(entry)).fold(Vec::new(), |mut seen, value| {
            seen.extend((!seen.contains(&value)).then_some(value));
            seen
        })
    };
    let others = distinct(|entry| &entry.other);
    let mut table = table([&[WORKLOAD.0], &others[..]].concat(), 1);
    for title in distinct(|entry| &entry.title) {
        let find =
            |other: &&str| comparisons.iter().find(|entry| entry.title == title && entry.other == *other);
        let ratios =
            others.iter().map(|other| find(other).map_or_else(|| "-".to_owned(), |entry| RATIO.1(entry)));
        table.add_row([title.to_owned()].into_iter().chain(ratios));
    }
    table.to_string()
}

pub(super) fn disk(results: &Results) -> String {
    let mut table = table(vec!["Loaded", "On disk per replica, GB", "Written per replica, GB"], 1);
    if let Some(usage) = &results.disk {
        let gigabytes = |bytes: fn(&DiskCost) -> u64| {
            format_summary(usage.nodes.iter().map(|node| bytes(node) as f64 / 1e9))
        };
        let loaded = format!("{} MB in {} key order", format_number(usage.megabytes.into()), usage.key_order);
        table.add_row([loaded, gigabytes(|node| node.on_disk), gigabytes(|node| node.written)]);
    }
    table.to_string()
}

/// Describes the machine, the versions, and all failures.
pub(crate) fn conditions(results: &Results) -> String {
    let Results { machine, rounds, seconds, cpu_steal_percent, .. } = results;
    let versions = results.versions.iter().map(|(system, version)| format!("{system} {version}"));
    let failed = results.comparisons.iter().flat_map(|entry| {
        let sides = ["Quorate", &entry.other].into_iter().enumerate();
        sides.filter_map(move |(side, system)| {
            let count: u64 = entry.rounds.iter().map(|round| round.failed(side)).sum();
            (count > 0).then(|| format!("{count} of {system} in `{}`", entry.scenario))
        })
    });
    let list = |items: Vec<String>| if items.is_empty() { "none".to_owned() } else { items.join(", ") };
    let mut lines = vec![
        format!("- Machine: {machine}, with {cpu_steal_percent:.1}% CPU steal."),
        format!("- Versions: {}.", list(versions.collect())),
        format!("- Rounds: {rounds} per comparison, of {seconds} s per system."),
        format!("- Failed operations: {}.", list(failed.collect())),
    ];
    if !results.failures.is_empty() {
        lines.push(format!("- Not measured: {}.", results.failures.join(", ")));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(paired: Option<[&str; 2]>, alone: Option<[&str; 2]>) -> Round {
        let parse = |lines: [&str; 2]| lines.map(|line| line.parse().expect("figures"));
        Round { paired: paired.map(parse), alone: alone.map(parse) }
    }

    fn comparison(title: &str, other: &str, rounds: Vec<Round>) -> Comparison {
        let (scenario, title, other) = (title.to_owned(), title.to_owned(), other.to_owned());
        Comparison {
            scenario,
            title,
            section: Section::Basic,
            other,
            warm_up_seconds: 0,
            memory_bytes: [0; 2],
            rounds,
        }
    }

    #[test]
    fn throughput_comes_from_time_sliced_runs_and_latency_from_uninterrupted_runs() {
        let (paired, alone) = (Some(["300 9 9 0", "100 9 9 1"]), Some(["7 1000 2000 0", "7 2000 8000 2"]));
        let cells = |round| {
            let entry = comparison("", "", vec![round]);
            [RATIO, P50_RATIO, P99_RATIO, P99].map(|(_, cell)| cell(&entry))
        };
        assert_eq!(cells(round(paired, alone)), ["3.00", "0.50", "0.25", "2.00 / 8.00"]);
        assert_eq!(cells(round(paired, None)), ["3.00", "-", "-", "- / -"]);
        assert_eq!(cells(round(None, alone)), ["1.00", "0.50", "0.25", "2.00 / 8.00"]);
    }

    #[test]
    fn throughput_ratios_compare_results_from_the_same_benchmark_round() {
        let rounds = [["100 0 0 0", "100 0 0 0"], ["200 0 0 0", "100 0 0 0"], ["300 0 0 0", "300 0 0 0"]];
        let entry = comparison("", "", rounds.map(|format_pair| round(Some(format_pair), None)).into());
        assert_eq!(RATIO.1(&entry), "1.00 (1.00 to 2.00)");
    }

    #[test]
    fn failed_operations_and_missing_comparisons_are_shown() {
        let rounds = || vec![round(Some(["300 9 9 0", "100 9 9 1"]), None)];
        let comparisons = vec![comparison("a", "etcd", rounds()), comparison("b", "RheaKV", rounds())];
        let results =
            Results { comparisons, failures: vec!["a against RheaKV".to_owned()], ..Results::default() };
        let expected = "1 of etcd in `a`, 1 of RheaKV in `b`.\n- Not measured: a against RheaKV.";
        assert!(conditions(&results).ends_with(expected));
        assert!(section(&results, Section::Basic).replace(' ', "").ends_with("|a|3.00|-|\n|b|-|3.00|"));
    }
}
