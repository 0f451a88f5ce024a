use quorate_replica::ports::LogLine;

/// What a plugin printed and logged in one step of a case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepLog {
    pub case: String,
    /// The step, from 1; none of the restart that ends each case.
    pub step: Option<usize>,
    /// What was done.
    pub action: String,
    /// The lines, in order.
    pub lines: Vec<LogLine>,
}

impl StepLog {
    /// Names the step as a [`CaseFailure`](crate::CaseFailure) does.
    #[must_use]
    pub fn heading(&self) -> String {
        let Self { case, step, action, .. } = self;
        match step {
            Some(step) => format!("case {case:?}, step {step} ({action})"),
            None => format!("case {case:?}, after the last step ({action})"),
        }
    }
}
