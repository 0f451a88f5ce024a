//! Formats the results next to their goals.

use crate::figures::{format_summary, median, table};
use comfy_table::Table;

/// A bound on the median of a comparison's rounds.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    AtLeast(f64),
    AtMost(f64),
}

impl Goal {
    fn is_met_by(self, ratio: f64) -> bool {
        match self {
            Self::AtLeast(min) => ratio >= min,
            Self::AtMost(max) => ratio <= max,
        }
    }

    fn title(self) -> String {
        match self {
            Self::AtLeast(min) => format!("at least {min}"),
            Self::AtMost(max) => format!("at most {max}"),
        }
    }
}

pub(crate) struct Report {
    pub(crate) table: Table,
    pub(crate) goals_missed: usize,
}

impl Report {
    pub(crate) fn new() -> Self {
        Self { table: table(vec!["Comparison", "Medians", "Ratio", "Goal", "Result"], 1), goals_missed: 0 }
    }

    /// Adds the ratio of each round's first figure to its second. There must be at least one round.
    pub(crate) fn add_ratio(&mut self, title: &str, rounds: &[[f64; 2]], goal: Option<Goal>) {
        let ratios = || rounds.iter().map(|[ours, theirs]| ours / theirs);
        let medians = [0, 1].map(|side| format_summary(median(rounds.iter().map(|round| round[side]))));
        let [goal, result] = self.judge(&Vec::from_iter(ratios()), goal);
        self.table.add_row([title.to_owned(), medians.join(" / "), format_summary(ratios()), goal, result]);
    }

    /// Adds a figure that has no baseline. The goal applies to the figure itself.
    pub(crate) fn add_figure(&mut self, title: &str, rounds: impl Iterator<Item = f64>, goal: Option<Goal>) {
        let rounds = Vec::from_iter(rounds);
        let [goal, result] = self.judge(&rounds, goal);
        self.table.add_row([title.to_owned(), format_summary(rounds), String::new(), goal, result]);
    }

    /// Returns the cells of the goal and of the result.
    fn judge(&mut self, rounds: &[f64], goal: Option<Goal>) -> [String; 2] {
        let Some(goal) = goal else { return Default::default() };
        let verdict =
            self.verdict(median(rounds.iter().copied()).is_some_and(|figure| goal.is_met_by(figure)));
        let met = rounds.iter().filter(|figure| goal.is_met_by(**figure)).count();
        [goal.title(), format!("{verdict} ({met} of {} rounds pass)", rounds.len())]
    }

    pub(crate) fn add_check(&mut self, title: &str, goal: &str, is_met: bool) {
        let verdict = self.verdict(is_met);
        self.table.add_row([title, "", "", goal, verdict]);
    }

    fn verdict(&mut self, is_met: bool) -> &'static str {
        self.goals_missed += usize::from(!is_met);
        if is_met { "met" } else { "MISSED" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goal_applies_to_median_of_ratios() {
        // The ratio of the medians is 4.
        let rounds = [[2.0, 1.0], [8.0, 2.0], [9.0, 3.0]];
        for (goal, missed, result) in [
            (Goal::AtLeast(3.0), 0, "met (2 of 3"),
            (Goal::AtLeast(3.5), 1, "MISSED (1 of 3"),
            (Goal::AtMost(3.0), 0, "met (2 of 3"),
            (Goal::AtMost(1.0), 1, "MISSED (0 of 3"),
        ] {
            let mut report = Report::new();
            report.add_ratio("", &rounds, Some(goal));
            assert_eq!(report.goals_missed, missed);
            assert!(report.table.to_string().contains(result), "{}", report.table);
        }
    }
}
