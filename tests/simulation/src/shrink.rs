//! Shrinks a failing run to fewer steps and fewer fault kinds, as long as it violates the same invariant.

use crate::{FaultKind, Settings, Violation, run};

/// The maximum number of runs that one search may use.
const RUNS_MAX: u32 = 66;

/// Returns the settings and the violation of the smallest run found that violates the same invariant.
#[must_use]
pub fn shrink(settings: &Settings, violation: &Violation) -> (Settings, Violation) {
    let mut search = ShrinkSearch { best: (settings.clone(), violation.clone()), runs: 0 };
    search.best.0.keeps_trace = false;
    // If the violation occurred while faults were active, the steps after it are unnecessary.
    search.minimize_steps();
    for kind in FaultKind::ALL {
        let mut candidate = search.best.0.clone();
        if candidate.disabled_faults.insert(*kind) {
            // Disabling this fault kind changes the course of the run, so all the original steps may be
            // needed again.
            candidate.steps = candidate.steps.max(settings.steps);
            if !search.try_candidate(candidate) {
                let mut candidate = search.best.0.clone();
                candidate.disabled_faults.insert(*kind);
                search.try_candidate(candidate);
            }
        }
    }
    search.minimize_steps();
    search.best
}

struct ShrinkSearch {
    best: (Settings, Violation),
    runs: u32,
}

impl ShrinkSearch {
    /// Runs `settings`, and returns whether it violates the same invariant. If so, it becomes the best run.
    fn try_candidate(&mut self, settings: Settings) -> bool {
        if self.runs >= RUNS_MAX {
            return false;
        }
        self.runs += 1;
        let Some(violation) = run(&settings).violation else { return false };
        if violation.invariant != self.best.1.invariant {
            return false;
        }
        self.best = (Settings { steps: settings.steps.min(violation.step), ..settings }, violation);
        true
    }

    /// Reduces the number of steps: first to the step of the violation, if that occurred before the faults
    /// stopped, and then by bisection.
    fn minimize_steps(&mut self) {
        let steps = self.best.0.steps.min(self.best.1.step);
        self.best.0.steps = steps;
        let (mut good, mut bad) = (0, steps);
        while bad - good > 1 && self.runs < RUNS_MAX {
            let middle = good + (bad - good) / 2;
            if self.try_candidate(Settings { steps: middle, ..self.best.0.clone() }) {
                bad = middle;
            } else {
                good = middle;
            }
        }
    }
}
