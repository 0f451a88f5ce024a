//! Prints benchmark results and their goals as human-readable tables.

use crate::figures::print_line;
use comfy_table::{CellAlignment, ContentArrangement, presets::UTF8_FULL_CONDENSED};
use std::time::Duration;

/// A table of benchmark results, which counts the goals that were missed.
pub(crate) struct Table {
    title: String,
    header: Vec<&'static str>,
    rows: Vec<Vec<String>>,
    missed: usize,
}

/// The target for a measured value.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    /// The value is only reported.
    None,
    /// The value is a duration of at most this many microseconds.
    MicrosecondsAtMost(f64),
    /// The value is a ratio with this lower bound.
    RatioAtLeast(f64),
    /// The value is a ratio with this upper bound.
    RatioAtMost(f64),
}

impl Table {
    pub(crate) fn new(title: &str, header: &[&'static str]) -> Self {
        Self { title: title.to_owned(), header: header.to_vec(), rows: Vec::new(), missed: 0 }
    }

    /// Adds a row that has no goal.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().collect());
    }

    /// Adds a row whose last two cells are the formatted value and its goal, marked as met or missed.
    pub(crate) fn row_with_goal(
        &mut self,
        cells: impl IntoIterator<Item = String>,
        value: f64,
        formatted: String,
        goal: Goal,
    ) {
        let (goal, met) = match goal {
            Goal::None => (String::new(), None),
            Goal::MicrosecondsAtMost(max) => (format!("≤ {max} µs"), Some(value <= max)),
            Goal::RatioAtLeast(min) => (format!("≥ {min}"), Some(value >= min)),
            Goal::RatioAtMost(max) => (format!("≤ {max}"), Some(value <= max)),
        };
        let verdict = match met {
            None => String::new(),
            Some(true) => format!("{goal} ✓"),
            Some(false) => {
                self.missed += 1;
                format!("{goal} ✗")
            }
        };
        self.row(cells.into_iter().chain([formatted, verdict]));
    }

    /// Prints the table, and returns the number of missed goals.
    pub(crate) fn print(self) -> usize {
        let mut table = comfy_table::Table::new();
        table.load_style(UTF8_FULL_CONDENSED).set_content_arrangement(ContentArrangement::Disabled);
        table.set_header(self.header.clone()).add_rows(self.rows);
        for column in table.column_iter_mut().skip(1) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        print_line(&format!("\n{}\n{table}", self.title));
        self.missed
    }
}

/// Converts a duration to microseconds.
pub(crate) fn microseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e6
}

/// Formats a number of microseconds with a suitable unit: µs, ms or s.
pub(crate) fn format_microseconds(microseconds: f64) -> String {
    match microseconds.abs() {
        small if small < 10.0 => format!("{microseconds:.3} µs"),
        medium if medium < 1_000.0 => format!("{microseconds:.1} µs"),
        large if large < 1e6 => format!("{:.2} ms", microseconds / 1e3),
        _ => format!("{:.2} s", microseconds / 1e6),
    }
}
