//! Finds the commands that changed the answer to a query.

use super::{ReplayContext, Span};
use crate::BackupError;
use bytes::Bytes;
use quorate_replica::{
    ports::Outcome,
    replayer::{AnswerChange, ReplayedEntry, answer_changes, is_same_outcome},
};

/// Whether a search finds only the first change or all changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchMode {
    /// Bisects over the bases, and stops at the first change after the last base that has the initial answer.
    First,
    /// Queries after every entry, and reports all changes.
    All,
}

/// A change in the query's answer, and the entry that caused it.
#[derive(Debug)]
pub struct Change<'a> {
    /// The entry that changed the answer. The state at the previous index does not have the change.
    pub entry: &'a ReplayedEntry,
    /// The call that caused the change, with the answers before and after.
    pub answer: AnswerChange,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bisection {
    /// The answer at the start of the span.
    pub initial: Outcome,
    /// The number of reported changes.
    pub changes: u64,
}

impl ReplayContext {
    /// Searches `span` for changes in the answer to `request`, and calls `report` for each.
    ///
    /// # Errors
    /// Fails if the replay fails, or if `report` does.
    pub fn bisect<E: From<BackupError>>(
        &self,
        span: Span,
        request: &Bytes,
        search: SearchMode,
        mut report: impl FnMut(Change<'_>) -> Result<(), E>,
    ) -> Result<Bisection, E> {
        let (span, changes_max) = match search {
            SearchMode::First => (self.narrow(span, request)?, 1),
            SearchMode::All => (span, usize::MAX),
        };
        let mut replay = self.open(span)?;
        let mut before = replay.query(request)?.outcome;
        let mut result = Bisection { initial: before.clone(), changes: 0 };
        let mut task = Some(self.progress_task("searching", span));
        while search == SearchMode::All || result.changes == 0 {
            let point = replay.machine.replayer.read_point().map_err(BackupError::from)?;
            let Some(entry) = replay.step()? else { break };
            let after = replay.query(request)?.outcome;
            if !is_same_outcome(&before, &after) {
                // Hide the progress bar, which would overwrite the caller's output.
                task = None;
                let changes = answer_changes(&point, &entry, request, (&before, &after), changes_max);
                for answer in changes.map_err(BackupError::from)? {
                    result.changes += 1;
                    report(Change { entry: &entry, answer })?;
                }
                before = after;
            }
            task.iter().for_each(|task| task.advance(1));
        }
        Ok(result)
    }

    /// Bisects over the bases until no base lies strictly inside the span. The answer at the span's start
    /// stays the same.
    fn narrow(&self, mut span: Span, request: &Bytes) -> Result<Span, BackupError> {
        let middle_base = |span: Span| {
            let indexes = self.history.bases.iter().map(|base| base.index);
            let inside: Vec<_> = indexes.filter(|index| span.after < *index && *index < span.last).collect();
            inside.get(inside.len() / 2).copied()
        };
        if middle_base(span).is_none() {
            return Ok(span);
        }
        let initial = self.query_at(span.after, request)?.outcome;
        while let Some(index) = middle_base(span) {
            if is_same_outcome(&initial, &self.query_at(index, request)?.outcome) {
                span.after = index;
            } else {
                span.last = index;
            }
        }
        Ok(span)
    }
}
