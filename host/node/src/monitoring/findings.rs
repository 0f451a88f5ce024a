//! What an inspection has found in a replica's store. The API inspects stores, because only it knows their layout.

use super::HealthIssue;

/// The work that a plugin has recorded as failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The number of scheduled calls and callbacks that keep trapping or rejecting.
    pub failing_calls: u64,
    /// The time for which the oldest of them has been failing, at least.
    pub failing_age_ms: u64,
    /// The number of rows that an index cannot hold.
    pub violations: u64,
    /// The traps of timers below this ID are obsolete, because their work has since succeeded or been canceled.
    pub resolved_timers: u64,
}

impl Findings {
    pub(super) fn issues(self) -> impl Iterator<Item = HealthIssue> {
        let calls = HealthIssue::CallsFailing { calls: self.failing_calls, age_ms: self.failing_age_ms };
        [(self.failing_calls, calls), (self.violations, HealthIssue::IndexViolated(self.violations))]
            .into_iter()
            .filter_map(|(count, issue)| (count > 0).then_some(issue))
    }
}
