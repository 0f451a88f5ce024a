//! Runs the stages that follow a scenario's faults.

use crate::{checks::Invariant, cluster::Simulation};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) type CheckResult<T = ()> = Result<T, (Invariant, String)>;

pub(super) fn require(holds: bool, invariant: Invariant, describe: impl FnOnce() -> String) -> CheckResult {
    if holds { Ok(()) } else { Err((invariant, describe())) }
}

impl Simulation {
    /// Runs the cluster for as long as `pending` describes remaining work. Work that outlasts `timeout` violates
    /// `invariant`.
    pub(super) fn run_stage(
        &mut self,
        invariant: Invariant,
        timeout: Duration,
        mut pending: impl FnMut(&mut Self) -> Option<String>,
    ) -> CheckResult {
        let deadline = self.now + timeout;
        while let Some(work) = pending(self) {
            if self.now > deadline || self.checks.violation().is_some() {
                return Err((invariant, work));
            }
            self.pass_time(POLL_INTERVAL);
        }
        Ok(())
    }

    pub(super) fn pass_time(&mut self, duration: Duration) {
        let until = self.now + duration;
        while self.now < until && self.run_next_event() {}
    }
}
