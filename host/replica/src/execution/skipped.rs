use crate::range::RangeChange;
use quorate_types::Position;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What an instance that is made again from its base is not asked, of the entries since: the commands that
/// trapped, those that their session had done before, and those that were refused because the group was
/// frozen or their entry was full.
#[derive(Clone, Debug, Default)]
pub(crate) struct Skipped {
    /// Calls by index and ordinal.
    calls: BTreeSet<(u64, u32)>,
    /// The ordinal from which on nothing of an entry was done, by the index of the entry.
    ends: BTreeMap<u64, u32>,
    /// The range orders that changed the bounds, by index. All others are skipped.
    range_changes: BTreeMap<u64, Arc<RangeChange>>,
}

impl Skipped {
    /// Notes that the call at this position trapped, or was not made.
    pub(crate) fn add(&mut self, position: Position) {
        self.calls.insert((position.index, position.ordinal));
    }

    /// Notes that nothing of an entry was done from this position on.
    pub(crate) fn add_from(&mut self, position: Position) {
        self.ends.entry(position.index).or_insert(position.ordinal);
    }

    /// Tells the ordinals of the skipped calls of an entry, and the one from which on nothing was done.
    pub(crate) fn of_entry(&self, index: u64) -> (Vec<u32>, Option<u32>) {
        let calls = self.calls.range((index, 0)..=(index, u32::MAX)).map(|(_, ordinal)| *ordinal);
        (calls.collect(), self.ends.get(&index).copied())
    }

    /// Reads what [`of_entry`](Self::of_entry) told.
    pub(crate) fn in_entry(index: u64, calls: Vec<u32>, end: Option<u32>) -> Self {
        Self {
            calls: calls.into_iter().map(|ordinal| (index, ordinal)).collect(),
            ends: end.map(|ordinal| (index, ordinal)).into_iter().collect(),
            range_changes: BTreeMap::new(),
        }
    }

    pub(crate) fn add_range_change(&mut self, index: u64, change: RangeChange) {
        self.range_changes.insert(index, Arc::new(change));
    }

    pub(crate) fn range_change(&self, index: u64) -> Option<&RangeChange> {
        self.range_changes.get(&index).map(Arc::as_ref)
    }

    pub(super) fn has(&self, position: Position) -> bool {
        self.calls.contains(&(position.index, position.ordinal))
    }

    pub(super) fn has_ended(&self, position: Position) -> bool {
        self.ends.get(&position.index).is_some_and(|end| position.ordinal >= *end)
    }
}
