//! Divides the starting point of a watch among the ranges.

use super::ShardedCursor;
use crate::watching::{EventId, WatchCursor, WatchSpec, WatchStart};
use quorate_catalog::ShardedGroup;
use quorate_replica::{ports::AppliedPoint, tables::RetentionRefusal};
use quorate_types::GroupId;
use std::collections::BTreeSet;

/// The ranges of a sharded group that may hold events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeSet {
    /// The ID of the sharded group, which is also that of its original range.
    pub group: GroupId,
    /// All ranges, including the targets of splits and the retired ones.
    pub ranges: BTreeSet<GroupId>,
    /// The ranges that were emptied and await deletion.
    pub retired: BTreeSet<GroupId>,
    /// The number of ranges deleted so far.
    pub removed: u64,
}

impl From<&ShardedGroup> for RangeSet {
    fn from(sharded: &ShardedGroup) -> Self {
        Self {
            group: sharded.record.id,
            ranges: sharded.groups().collect(),
            retired: sharded.retired.iter().map(|retired| retired.group).collect(),
            removed: sharded.removed_count,
        }
    }
}

/// Why a watch of a sharded group cannot start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MergeRefusal {
    /// The starting point is a log index, and the group has had several logs.
    RangeRequired,
    /// The cursor belongs to another group, or a range with unread events was deleted.
    Retention(RetentionRefusal),
}

/// The starting point in one range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedStart {
    /// Start as a watch of an unsharded group would.
    At(WatchStart),
    /// Start with the first event that the range ever emitted.
    Beginning,
}

/// Returns whether the range is the target of a split and has adopted nothing yet. Such a range has no
/// events, and may lack the consumers.
#[must_use]
pub fn is_unused(point: &AppliedPoint) -> bool {
    point.range.as_ref().is_some_and(|range| range.generation == 0)
}

impl FeedStart {
    /// Returns the equivalent start of an ordinary watch in this state, which reports any gap.
    ///
    /// If the range retains events, `point` must be current. Otherwise, a result of [`WatchStart::Now`] holds
    /// only if the range [is still unused](is_unused) after subscribing.
    #[must_use]
    pub fn resolve(&self, point: &AppliedPoint) -> WatchStart {
        match (self, &point.tables.events) {
            // A restored range that a merge had emptied also counts as unused, but has its consumers.
            (Self::At(WatchStart::Consumer(name)), stream)
                if is_unused(point) && stream.as_ref().and_then(|stream| stream.consumer(name)).is_none() =>
            {
                WatchStart::Oldest
            }
            (Self::At(start), _) => start.clone(),
            (Self::Beginning, Some(stream)) => {
                let first = quorate_types::Cursor { number: 0, stamp: 0, ..stream.oldest() };
                WatchStart::After(WatchCursor::Retained(first))
            }
            (Self::Beginning, None) if is_unused(point) => WatchStart::Now,
            (Self::Beginning, None) => WatchStart::After(WatchCursor::Live(EventId::default())),
        }
    }
}

/// The starting point of a whole watch.
pub(super) enum Origin {
    /// Each range starts here.
    Each(WatchStart),
    /// Each range starts now, after a gap.
    Gap,
    After(ShardedCursor),
}

impl Origin {
    pub(super) fn from_spec(spec: &WatchSpec, set: &RangeSet) -> Result<Self, MergeRefusal> {
        let has_one_log = set.removed == 0 && set.ranges.len() == 1;
        Ok(match &spec.start {
            WatchStart::AfterRanges(cursor) if cursor.group == set.group && cursor.removed <= set.removed => {
                Self::After(cursor.clone())
            }
            WatchStart::AfterRanges(cursor) if spec.is_strict && is_retained(cursor) => {
                return Err(MergeRefusal::Retention(RetentionRefusal::CursorUnknown));
            }
            WatchStart::AfterRanges(_) => Self::Gap,
            start if has_one_log => Self::Each(start.clone()),
            WatchStart::AfterIndex(_) => return Err(MergeRefusal::RangeRequired),
            // Clients of earlier releases derive this ID from the position of an event of any range.
            WatchStart::After(WatchCursor::Live(_)) => Self::Gap,
            WatchStart::After(cursor) => Self::After(ShardedCursor::from_unsharded(set.group, *cursor)),
            start => Self::Each(start.clone()),
        })
    }
}

pub(super) fn is_retained(cursor: &ShardedCursor) -> bool {
    cursor.ranges.values().all(|part| matches!(part.cursor, WatchCursor::Retained(_)))
}
