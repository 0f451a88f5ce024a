//! Tracks which committed entries have been dispatched to apply, and limits the bytes in flight.

use crate::LogEntry;
use std::collections::VecDeque;

/// The number of committed entries that a follower dispatches to apply as one batch. Starting a batch costs
/// as much as applying a dozen entries, because other work has used the CPU in the meantime.
const FOLLOWER_BATCH_ENTRIES: u64 = 8;

#[derive(Default)]
pub(crate) struct ApplyProgress {
    /// The last index dispatched to apply.
    pub(crate) dispatched: u64,
    /// The last index that is both committed and durable, and may therefore be dispatched.
    pub(crate) committed: u64,
    /// The last applied index.
    pub(crate) applied: u64,
    /// The highest index that a local read is waiting for.
    awaited_by_reads: u64,
    /// Whether a tick has elapsed since entries were last dispatched to apply.
    is_due: bool,
    in_flight: VecDeque<(u64, usize)>,
    in_flight_bytes: usize,
    /// The first index of the disk read in progress, if any.
    pub(crate) fetching: Option<u64>,
    pub(crate) fetched: VecDeque<LogEntry>,
}

impl ApplyProgress {
    pub(crate) fn new(applied: u64) -> Self {
        Self { dispatched: applied, committed: applied, applied, ..Self::default() }
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.in_flight.shrink_to_fit();
        self.fetched.shrink_to_fit();
    }

    /// Whether more entries may be dispatched before earlier ones have been applied.
    pub(crate) fn has_capacity(&self, bytes_max: usize) -> bool {
        self.in_flight_bytes < bytes_max
    }

    /// Makes the committed entries due for dispatch to apply.
    pub(crate) fn tick(&mut self) {
        self.is_due = true;
    }

    /// Records that a local read is waiting for `index` to be applied.
    pub(crate) fn record_read(&mut self, index: u64) {
        self.awaited_by_reads = self.awaited_by_reads.max(index);
    }

    /// Whether a follower whose log ends at `last` should dispatch its committed entries now. Entries wait
    /// for at most one tick, and not at all if the whole log is committed.
    pub(crate) fn should_dispatch(&self, last: u64) -> bool {
        self.is_due
            || self.committed == last
            || self.dispatched < self.awaited_by_reads
            || self.committed - self.dispatched >= FOLLOWER_BATCH_ENTRIES
    }

    pub(crate) fn record_dispatch(&mut self, index: u64, bytes: usize) {
        (self.dispatched, self.is_due) = (index, false);
        self.in_flight.push_back((index, bytes));
        self.in_flight_bytes += bytes;
    }

    pub(crate) fn applied(&mut self, index: u64) {
        self.applied = self.applied.max(index.min(self.dispatched));
        while let Some((_, bytes)) = self.in_flight.pop_front_if(|(dispatched, _)| *dispatched <= index) {
            self.in_flight_bytes -= bytes;
        }
    }

    /// Skips to `index`, because a snapshot replaces all entries up to it.
    pub(crate) fn restore(&mut self, index: u64) {
        let applied = self.applied;
        *self = Self { applied, ..Self::new(index) };
    }
}
