//! Reports the progress of backup operations, independently of any terminal.

use std::{fmt::Display, sync::Arc};

/// The unit in which a task's progress is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Bytes,
    /// Log entries.
    Entries,
    Groups,
}

/// Displays progress and warnings. Several tasks may run at once.
pub trait ProgressSink: Send + Sync {
    /// Starts displaying a task. `total` may be an estimate.
    fn task(&self, label: String, unit: Unit, total: Option<u64>) -> Task;
    /// Displays a warning.
    fn warn(&self, message: &str);
}

/// A shared handle for reporting progress. The default discards all reports.
#[derive(Clone, Default)]
pub struct Progress(Option<Arc<dyn ProgressSink>>);

impl Progress {
    /// Creates a handle that reports to `sink`.
    pub fn new(sink: impl ProgressSink + 'static) -> Self {
        Self(Some(Arc::new(sink)))
    }

    /// Starts a task. `total` may be an estimate.
    #[must_use]
    pub fn task(&self, label: impl Display, unit: Unit, total: Option<u64>) -> Task {
        self.0.as_ref().map_or_else(|| Task::new(drop), |sink| sink.task(label.to_string(), unit, total))
    }

    /// Reports a problem that does not stop the operation.
    pub fn warn(&self, message: impl Display) {
        if let Some(sink) = &self.0 {
            sink.warn(&message.to_string());
        }
    }
}

/// A running task. It ends when it is dropped.
pub struct Task(Box<dyn Fn(u64) + Send + Sync>);

impl Task {
    /// Creates a task that passes each increment to `advance`.
    pub fn new(advance: impl Fn(u64) + Send + Sync + 'static) -> Self {
        Self(Box::new(advance))
    }

    /// Adds `amount` units to the completed work.
    pub fn advance(&self, amount: u64) {
        (self.0)(amount);
    }
}
