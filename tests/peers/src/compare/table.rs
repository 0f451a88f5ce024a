//! The report: ratios, the figures behind them, and what is unequal.

use super::turns::TURN;
use crate::{
    figures::{Figures, line, spread},
    load::{Arrival, Load},
    systems::System,
};
use anyhow::Error;
use comfy_table::{CellAlignment, ContentArrangement, Table, presets::ASCII_MARKDOWN};

const RATIOS: &str = "Quorate's throughput divided by the other system's: median of all rounds (min to max).";
/// What all have in common.
const SETTING: &str = "Each system ran three nodes on loopback with its default settings and a synced \
 log, sharing CPUs and disk with the load generator.";

/// Systems that could not be measured, and why.
pub(super) type LeftOut = Vec<(System, Error)>;

/// A system, and its figures: for each round, those of each load.
#[derive(Clone)]
pub(super) struct Measured {
    pub(super) system: System,
    version: String,
    pub(super) rounds: Vec<Vec<Figures>>,
    /// Memory of the node that held most, at the end of each round.
    pub(super) memory_bytes: Vec<u64>,
}

impl Measured {
    pub(super) fn new(system: System, version: String) -> Self {
        Self { system, version, rounds: Vec::new(), memory_bytes: Vec::new() }
    }

    /// A figure of a load, in each round.
    fn figures(&self, load: usize, of: impl Fn(Figures) -> f64) -> impl Iterator<Item = f64> {
        self.rounds.iter().map(move |figures| of(figures[load]))
    }

    fn per_second(&self, load: usize) -> String {
        spread(self.figures(load, |figures| figures.per_second as f64), 0)
    }

    fn failed(&self, load: usize) -> String {
        self.figures(load, |figures| figures.failed as f64).sum::<f64>().to_string()
    }

    fn megabytes(&self) -> String {
        let megabytes = spread(self.memory_bytes.iter().map(|bytes| *bytes as f64 / 1e6), 0);
        format!("{} {megabytes}", self.system.title())
    }
}

/// Prints that of systems which ran one after the other. Quorate comes first.
pub(super) fn print(loads: &[Load], measured: &[Measured], left_out: &LeftOut) {
    if let [quorate, others @ ..] = measured
        && !others.is_empty()
    {
        line(RATIOS);
        line("At a fixed rate: the other system's p99 latency divided by Quorate's.\n");
        let pairs: Vec<_> = others.iter().map(|other| [quorate, other]).collect();
        line(&format!("{}\n", ratios(loads, &pairs)));
    }
    line(&format!("{}\n", all_figures(loads, measured)));
    let memory: Vec<String> = measured.iter().map(Measured::megabytes).collect();
    line(&format!("Highest memory usage of any node after all workloads, in MB: {}.\n", memory.join(", ")));
    line(&format!("One system ran at a time. {SETTING}"));
    print_systems(measured, left_out);
}

/// Prints that of pairs, in each of which Quorate comes first.
pub(super) fn print_paired(loads: &[Load], pairs: &[[Measured; 2]], left_out: &LeftOut) {
    let pairs: Vec<_> = pairs.iter().map(<[Measured; 2]>::each_ref).collect();
    if !pairs.is_empty() {
        line(&format!("{RATIOS}\n\n{}\n\n{}\n", ratios(loads, &pairs), paired_figures(loads, &pairs)));
        line(&format!("Quorate and one other system were suspended alternately every {TURN:?}. {SETTING}"));
    }
    let quorate = pairs.first().map(|[quorate, _]| *quorate);
    let peers = pairs.iter().map(|[_, other]| *other).filter(|other| other.system != System::Quorate);
    print_systems(quorate.into_iter().chain(peers), left_out);
}

fn print_systems<'a>(measured: impl IntoIterator<Item = &'a Measured>, left_out: &LeftOut) {
    for Measured { system, version, .. } in measured {
        line(&format!("- {}, {version}: {}.", system.title(), system.differs()));
    }
    for (system, why) in left_out {
        line(&format!("- {} was skipped: {why:#}", system.title()));
    }
}

/// A Markdown table whose first `names` columns are aligned left.
pub(crate) fn table(titles: Vec<&str>, names: usize) -> Table {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_content_arrangement(ContentArrangement::Disabled).set_header(titles);
    table.column_iter_mut().skip(names).for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    table
}

fn ratios(loads: &[Load], pairs: &[[&Measured; 2]]) -> Table {
    let titles = pairs.iter().map(|[_, other]| other.system.title());
    let mut table = table([""].into_iter().chain(titles).collect(), 1);
    for (place, load) in loads.iter().enumerate() {
        let ratio = |[quorate, other]: &[&Measured; 2]| {
            let rounds = quorate.rounds.iter().zip(&other.rounds);
            spread(rounds.map(|(ours, theirs)| ahead(load.arrival, ours[place], theirs[place])), 2)
        };
        table.add_row([load.title()].into_iter().chain(pairs.iter().map(ratio)));
    }
    table
}

/// How many times Quorate is ahead of another.
fn ahead(arrival: Arrival, quorate: Figures, other: Figures) -> f64 {
    let (more, less) = match arrival {
        Arrival::Rate(_) | Arrival::Poisson(_) => (other.p99_us, quorate.p99_us),
        Arrival::Callers(_) | Arrival::Pipeline(_) => (quorate.per_second, other.per_second),
    };
    more as f64 / less as f64
}

fn all_figures(loads: &[Load], measured: &[Measured]) -> Table {
    let mut table = table(vec!["", "system", "ops/s", "p50, ms", "p99, ms", "failed"], 2);
    for (place, load) in loads.iter().enumerate() {
        for one in measured {
            table.add_row([
                load.title(),
                one.system.title().to_owned(),
                one.per_second(place),
                spread(one.figures(place, |figures| figures.p50_us as f64 / 1_000.0), 2),
                spread(one.figures(place, |figures| figures.p99_us as f64 / 1_000.0), 2),
                one.failed(place),
            ]);
        }
    }
    table
}

fn paired_figures(loads: &[Load], pairs: &[[&Measured; 2]]) -> Table {
    let mut table = table(vec!["", "beside", "Quorate, ops/s", "failed", "other, ops/s", "failed"], 2);
    for (place, load) in loads.iter().enumerate() {
        for pair in pairs {
            let figures = pair.iter().flat_map(|one| [one.per_second(place), one.failed(place)]);
            table.add_row([load.title(), pair[1].system.title().to_owned()].into_iter().chain(figures));
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(per_second: u64, p99_us: u64) -> Figures {
        Figures { per_second, p50_us: 1, p99_us, failed: 0 }
    }

    #[test]
    fn more_than_one_is_always_better_for_quorate() {
        let (quorate, other) = (figures(300, 10), figures(100, 20));
        assert_eq!(ahead(Arrival::Callers(1), quorate, other), 3.0);
        assert_eq!(ahead(Arrival::Rate(100), quorate, other), 2.0);
    }

    #[test]
    fn rounds_are_held_against_the_same_round() {
        let load: Load = "put:callers:1".parse().expect("a load");
        let measured = |system, speeds: [u64; 3]| Measured {
            rounds: speeds.map(|speed| vec![figures(speed, 1)]).to_vec(),
            ..Measured::new(system, String::new())
        };
        let quorate = measured(System::Quorate, [100, 200, 300]);
        let table = ratios(&[load], &[[&quorate, &measured(System::Etcd, [100, 100, 300])]]);
        assert!(table.to_string().contains("1.00 (1.00 to 2.00)"), "{table}");
    }
}
