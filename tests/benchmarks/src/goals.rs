//! Checks a benchmark's results against its goals.

use crate::figures::line;
use std::process::ExitCode;

/// Prints figures next to their goals, and counts the missed ones.
#[derive(Default)]
pub(crate) struct Goals {
    missed: usize,
}

impl Goals {
    pub(crate) fn at_most(&mut self, what: &str, value: f64, max: f64, digits: usize) {
        self.require(&format!("{what}: {value:.digits$} (goal: at most {max})"), value <= max);
    }

    pub(crate) fn none(&mut self, what: &str, count: usize) {
        self.require(&format!("{what}: {count} (goal: 0)"), count == 0);
    }

    pub(crate) fn require(&mut self, what: &str, is_met: bool) {
        self.missed += usize::from(!is_met);
        line(&format!("  {what}{}", if is_met { "" } else { "  MISSED" }));
    }

    pub(crate) fn finish(self) -> ExitCode {
        line(&format!("goals missed: {}", self.missed));
        if self.missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}
