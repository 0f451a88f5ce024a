//! Checks a benchmark's results against its goals.

use crate::figures::print_line;
use std::process::ExitCode;

/// Prints figures next to their goals, and counts the missed ones.
#[derive(Default)]
pub(crate) struct Goals {
    missed: usize,
}

impl Goals {
    pub(crate) fn require_at_most(&mut self, label: &str, value: f64, max: f64, digits: usize) {
        self.require(&format!("{label}: {value:.digits$} (goal: at most {max})"), value <= max);
    }

    pub(crate) fn require_zero(&mut self, label: &str, count: usize) {
        self.require(&format!("{label}: {count} (goal: 0)"), count == 0);
    }

    pub(crate) fn require(&mut self, label: &str, is_met: bool) {
        self.missed += usize::from(!is_met);
        print_line(&format!("  {label}{}", if is_met { "" } else { "  MISSED" }));
    }

    pub(crate) fn finish(self) -> ExitCode {
        print_line(&format!("goals missed: {}", self.missed));
        if self.missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}
