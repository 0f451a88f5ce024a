use super::{length, ranges::RangeSet, successor};
use crate::ports::KeyRange;
use bytes::Bytes;
use std::mem;

/// Once the ranges that were added have so many bytes, those that no scan meets any more are forgotten step
/// by step.
const RECENT_BYTES_MAX: u64 = if cfg!(test) { 100 } else { 128 << 10 };

/// Ranges of keys that scans found empty, so that the next scan jumps over them.
///
/// Without it a command could remove many keys and scan over them again and again: each scan would walk over
/// all that is removed, for the price of one that finds nothing. What a scan gives does not depend on it. It
/// outlives the entry, since the store clears away only by and by what was removed from it: a queue would get
/// slower with every message that it ever had.
#[derive(Default)]
pub(crate) struct EmptyRangeCache {
    /// Ranges that are empty with the commands that are kept.
    entry: RangeSet,
    /// How many bytes were added to them.
    entry_bytes: u64,
    /// The same ranges from before. What a scan meets of them is added again.
    old: RangeSet,
    /// Ranges that are empty with the command that runs as well, if it has changed anything.
    command: RangeSet,
}

impl EmptyRangeCache {
    /// Remembers that a range is empty; `changed` when the command that runs has changed anything.
    pub(super) fn add(&mut self, range: KeyRange, changed: bool) {
        if changed {
            self.command.insert(range);
        } else {
            self.add_to_entry(&range);
        }
    }

    fn add_to_entry(&mut self, range: &KeyRange) {
        if range.is_empty() {
            return;
        }
        self.entry_bytes += length(&range.start) + range.end.as_deref().map_or(0, length);
        // Its ends may be keys of the entry, which share their memory with others.
        let copy = |key: &Bytes| Bytes::copy_from_slice(key);
        self.entry.insert(KeyRange { start: copy(&range.start), end: range.end.as_ref().map(copy) });
        if self.entry_bytes > RECENT_BYTES_MAX {
            self.entry_bytes = 0;
            self.old = mem::take(&mut self.entry);
        }
    }

    /// Notes that a key is set.
    pub(super) fn fill(&mut self, key: &Bytes) {
        for ranges in [&mut self.entry, &mut self.old, &mut self.command] {
            ranges.split(key);
        }
    }

    pub(super) fn keep_command(&mut self) {
        for range in mem::take(&mut self.command).into_ranges() {
            self.add_to_entry(&range);
        }
    }

    pub(super) fn drop_command(&mut self) {
        self.command = RangeSet::default();
    }

    /// Moves the end of a range at which a scan begins behind the empty ranges there; says whether there was
    /// one.
    pub(super) fn jump(&mut self, rest: &mut KeyRange, reverse: bool) -> bool {
        let mut jumped = false;
        while !rest.is_empty() {
            let met = self.entry.at(rest, reverse).or_else(|| self.command.at(rest, reverse));
            let Some(empty) = met.or_else(|| {
                let old = self.old.at(rest, reverse)?;
                self.add_to_entry(&old);
                Some(old)
            }) else {
                break;
            };
            if reverse {
                rest.end = Some(empty.start);
            } else {
                match empty.end {
                    Some(end) => rest.start = end,
                    None => rest.end = Some(rest.start.clone()),
                }
            }
            jumped = true;
        }
        jumped
    }
}

/// What is left of a range behind a key, for a scan that goes this way.
pub(super) fn behind(key: &Bytes, range: &KeyRange, reverse: bool) -> KeyRange {
    if reverse {
        KeyRange { start: range.start.clone(), end: Some(key.clone()) }
    } else {
        KeyRange { start: successor(key), end: range.end.clone() }
    }
}

/// What of a range a scan that goes this way meets before a key.
pub(super) fn before(key: &Bytes, range: &KeyRange, reverse: bool) -> KeyRange {
    if reverse {
        KeyRange { start: successor(key), end: range.end.clone() }
    } else {
        KeyRange { start: range.start.clone(), end: Some(key.clone()) }
    }
}
