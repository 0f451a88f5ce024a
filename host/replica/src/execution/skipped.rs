//! Records the calls that a memory machine's replay must leave out.

use crate::range::RangeChange;
use quorate_types::Position;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The calls since the last checkpoint that a replay must leave out: commands that trapped, duplicates that a
/// session answered, and commands that were refused because the group was frozen or their entry's output
/// limit was reached.
#[derive(Clone, Debug, Default)]
pub(crate) struct SkippedCalls {
    /// Individual skipped calls, as `(index, ordinal)`.
    calls: BTreeSet<(u64, u32)>,
    /// For each entry that was cut short, by index: the first ordinal that was not executed.
    end_ordinals: BTreeMap<u64, u32>,
    /// The resharding entries (`RangeOrder`) that changed the bounds of the group's key range, by log index.
    /// A replay skips all other resharding entries.
    range_changes: BTreeMap<u64, Arc<RangeChange>>,
}

impl SkippedCalls {
    /// Records that the call at `position` trapped or was not made.
    pub(crate) fn add(&mut self, position: Position) {
        self.calls.insert((position.index, position.ordinal));
    }

    /// Records that the rest of an entry was not executed, starting at `position`.
    pub(crate) fn add_from(&mut self, position: Position) {
        self.end_ordinals.entry(position.index).or_insert(position.ordinal);
    }

    /// Returns the ordinals of an entry's skipped calls, and the ordinal at which the entry was cut short, if
    /// it was.
    pub(crate) fn for_entry(&self, index: u64) -> (Vec<u32>, Option<u32>) {
        let calls = self.calls.range((index, 0)..=(index, u32::MAX)).map(|(_, ordinal)| *ordinal);
        (calls.collect(), self.end_ordinals.get(&index).copied())
    }

    /// Creates the set for a single entry from the result of [`for_entry`](Self::for_entry).
    pub(crate) fn from_entry(index: u64, calls: Vec<u32>, end: Option<u32>) -> Self {
        Self {
            calls: calls.into_iter().map(|ordinal| (index, ordinal)).collect(),
            end_ordinals: end.map(|ordinal| (index, ordinal)).into_iter().collect(),
            range_changes: BTreeMap::new(),
        }
    }

    pub(crate) fn add_range_change(&mut self, index: u64, change: RangeChange) {
        self.range_changes.insert(index, Arc::new(change));
    }

    pub(crate) fn range_change(&self, index: u64) -> Option<&RangeChange> {
        self.range_changes.get(&index).map(Arc::as_ref)
    }

    pub(super) fn contains(&self, position: Position) -> bool {
        self.calls.contains(&(position.index, position.ordinal))
    }

    pub(super) fn is_past_end(&self, position: Position) -> bool {
        self.end_ordinals.get(&position.index).is_some_and(|end| position.ordinal >= *end)
    }
}
