//! Tracks the term of each entry in a replica's log, including entries that are not on disk yet.

use quorate_consensus::{LogEntry, LogPoint};

/// The term of each entry in a log.
#[derive(Clone, Debug)]
pub(crate) struct LogTerms {
    start: LogPoint,
    terms: Vec<u64>,
}

impl LogTerms {
    pub(crate) fn new<'a>(start: LogPoint, entries: impl IntoIterator<Item = &'a LogEntry>) -> Self {
        Self { start, terms: entries.into_iter().map(|entry| entry.term).collect() }
    }

    fn offset(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.start.index + 1)?).ok()
    }

    pub(crate) fn term_at(&self, index: u64) -> Option<u64> {
        if index == self.start.index {
            return Some(self.start.term);
        }
        self.terms.get(self.offset(index)?).copied()
    }

    /// Returns the index after which the log starts.
    pub(crate) fn compacted_index(&self) -> u64 {
        self.start.index
    }

    pub(crate) fn restore(&mut self, start: LogPoint) {
        *self = Self { start, terms: Vec::new() };
    }

    pub(crate) fn append(&mut self, entries: &[LogEntry]) {
        if let Some(offset) = entries.first().and_then(|first| self.offset(first.index)) {
            self.terms.truncate(offset);
            self.terms.extend(entries.iter().map(|entry| entry.term));
        }
    }
}
