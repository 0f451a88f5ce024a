//! Defines the record of a plugin's log output for one step.

use quorate_replica::ports::LogLine;

/// The lines that a plugin printed and logged in one step of a case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepLog {
    pub case: String,
    /// The 1-based step number, or `None` for the restart that ends each case.
    pub step: Option<usize>,
    /// A short description of the step.
    pub action: String,
    pub lines: Vec<LogLine>,
}

impl StepLog {
    /// Returns a heading that identifies the step in the same way as a [`CaseFailure`](crate::CaseFailure).
    #[must_use]
    pub fn heading(&self) -> String {
        let Self { case, step, action, .. } = self;
        match step {
            Some(step) => format!("case {case:?}, step {step} ({action})"),
            None => format!("case {case:?}, after the last step ({action})"),
        }
    }
}
