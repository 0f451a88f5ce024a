//! The parts of the benchmark: their users, loads, figures and goals.

use super::sample::{HOT_ROW, Load, Sample};
use crate::report::{
    Goal::{AtLeast, AtMost},
    Report,
};
use clap::ValueEnum;

const MODERATE_PER_SECOND: u32 = 500;
const SPREAD: Load = Load { has_hot_row: false, per_second: None };
const SPREAD_MODERATE: Load = Load { per_second: Some(MODERATE_PER_SECOND), ..SPREAD };
const HOT: Load = Load { has_hot_row: true, ..SPREAD };
const HOT_MODERATE: Load = Load { has_hot_row: true, ..SPREAD_MODERATE };

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Part {
    /// Commands with a cached JWT against commands with a token
    Jwt,
    /// 5,000 live queries of different rows against none
    Live,
    /// 1,000 live queries of one row against none
    FanOut,
}

impl Part {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Jwt => "JWT / token",
            Self::Live => "5,000 live queries / none",
            Self::FanOut => "1,000 readers of a row / none",
        }
    }

    /// Returns the number of users, which is also that of rows.
    pub(super) fn users(self) -> usize {
        if self == Self::Live { 5_000 } else { 1_000 }
    }

    /// Returns the multiple of `--rounds` to run. A difference of 10% is close to the noise of a round.
    pub(super) fn rounds_factor(self) -> usize {
        if self == Self::Jwt { 2 } else { 1 }
    }

    /// Returns the row that each user's live query reads.
    pub(super) fn followed_rows(self) -> Vec<usize> {
        match self {
            Self::Jwt => Vec::new(),
            Self::Live => (0..self.users()).collect(),
            Self::FanOut => vec![HOT_ROW; self.users()],
        }
    }

    pub(super) fn loads(self) -> &'static [Load] {
        match self {
            Self::Jwt => &[SPREAD],
            Self::Live => &[SPREAD, SPREAD_MODERATE, HOT, HOT_MODERATE],
            Self::FanOut => &[HOT, HOT_MODERATE],
        }
    }

    pub(super) fn report(self, load: Load, rounds: &[[Sample; 2]], report: &mut Report) {
        let both = |figure: fn(Sample) -> f64| Vec::from_iter(rounds.iter().map(|round| round.map(figure)));
        let measured = |figure: fn(Sample) -> f64| rounds.iter().map(move |round| figure(round[0]));
        report.table.add_row([format!("**{}: {load}**", self.title())]);
        let goal = (self == Self::Live && load.per_second.is_none()).then_some(AtLeast(0.8));
        report.add_ratio("Commands per second", &both(|sample| sample.commands_per_second), goal);
        report.add_ratio("Nodes' CPU cores", &both(|sample| sample.node_cores), None);
        report.add_ratio("Generator's share of CPU time, in %", &both(Sample::generator_percent), None);
        if self == Self::Jwt {
            report.add_ratio(
                "Nodes' CPU µs per command",
                &both(Sample::cpu_us_per_command),
                Some(AtMost(1.1)),
            );
            return;
        }
        let answers = measured(|sample| sample.answers_per_second);
        if self == Self::FanOut {
            report.add_figure(
                "Answers per second and user",
                answers.map(|all| all / self.users() as f64),
                None,
            );
        } else {
            report.add_figure("Answers per second", answers, None);
        }
        report.add_figure("Delay, p50 in ms", measured(|sample| sample.delay_p50_ms), None);
        let goal = (self == Self::Live).then_some(AtMost(200.0));
        report.add_figure("Delay, p99 in ms", measured(|sample| sample.delay_p99_ms), goal);
    }
}
