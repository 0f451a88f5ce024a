//! Decides which ranges a change of a sharded group's consumer must reach, while splits and merges copy it.
//!
//! A split may copy its source's consumers just before they change, so a change is repeated until no range is new.
//! The copy travels in the first slice, and can recreate a deleted consumer in the target. The source therefore
//! confirms a deletion only once that slice is settled, and a second visit deletes the copy.

use super::{RangeSet, ShardedCursor, is_unused};
use crate::{planted::planted, watching::WatchCursor};
use quorate_replica::{ConsumerChange, ConsumerCommand, ports::AppliedPoint};
use quorate_types::GroupId;
use std::collections::BTreeSet;

/// The progress of one creation or deletion of a consumer.
#[derive(Debug)]
pub struct ConsumerVisits {
    change: ConsumerChange,
    /// Each range with the ordinals of its visits.
    visited: BTreeSet<(GroupId, u8)>,
}

impl ConsumerVisits {
    #[must_use]
    pub fn new(change: ConsumerChange) -> Self {
        Self { change, visited: BTreeSet::new() }
    }

    /// Returns the changes to submit next, or none if the change is complete. `set` must come from a linearizable
    /// read that began after all earlier ones were confirmed.
    pub fn next_changes(&mut self, set: &RangeSet) -> Vec<(GroupId, ConsumerChange)> {
        let visits =
            if self.change == ConsumerChange::Delete && !planted!(DeleteConsumerOnce) { 2 } else { 1 };
        let due =
            set.ranges.iter().filter(|range| (0..visits).any(|visit| self.visited.insert((**range, visit))));
        due.map(|range| (*range, self.change)).collect()
    }
}

impl ShardedCursor {
    /// Returns the changes that acknowledge the events up to this cursor, or `None` unless it is from the retained
    /// events of this group. A range that was deleted has nothing left to acknowledge.
    #[must_use]
    pub fn acknowledgements(&self, set: &RangeSet) -> Option<Vec<(GroupId, ConsumerChange)>> {
        let mut changes = Vec::new();
        for (range, part) in self.ranges.iter().filter(|(range, _)| set.ranges.contains(range)) {
            let WatchCursor::Retained(position) = part.cursor else { return None };
            changes.push((*range, ConsumerChange::Acknowledge(position)));
        }
        let deleted = (self.ranges.len() - changes.len()) as u64;
        (self.group == set.group && !self.ranges.is_empty() && deleted <= set.removed).then_some(changes)
    }
}

/// Whether the command acknowledges nothing new. A cursor names every range, and only those that advanced need a write.
#[must_use]
pub fn is_acknowledged(point: &AppliedPoint, command: &ConsumerCommand) -> bool {
    let ConsumerChange::Acknowledge(cursor) = command.change else { return false };
    let consumer = point.tables.events.as_ref().and_then(|stream| stream.consumer(&command.name));
    consumer.map_or(is_unused(point) && cursor.number == 0, |consumer| consumer.cursor == cursor)
}

/// Whether a range that has applied `change` must not confirm it yet, because a copy of its consumers is in flight.
#[must_use]
pub fn awaits_first_slice(point: &AppliedPoint, change: ConsumerChange) -> bool {
    let outgoing = point.range.as_ref().and_then(|range| range.outgoing.as_ref());
    change == ConsumerChange::Delete && outgoing.is_some_and(|slice| slice.id.number == 1)
}
