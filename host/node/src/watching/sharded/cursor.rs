//! The cursor of a sharded group, which holds one position per range.

use crate::watching::{WatchCursor, WatchCursorError};
use quorate_types::GroupId;
use std::{
    collections::BTreeMap,
    fmt::{self, Write},
    str::FromStr,
};

const PREFIX: &str = "s1-";
/// Terminates a cursor's text form. Without it, a truncated cursor would parse, and restart the ranges that
/// it lost.
const SUFFIX: &str = "_z";

/// A position in the merged events of a sharded group. Clients treat its text form as opaque.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardedCursor {
    /// The ID of the sharded group.
    pub group: GroupId,
    /// The number of ranges that the group had deleted. It reveals a range that was created and deleted
    /// without the watcher seeing it.
    pub removed: u64,
    /// The position in each range. A range that is absent is read from its first event.
    pub ranges: BTreeMap<GroupId, RangeCursor>,
}

/// A position in the events of one range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeCursor {
    pub cursor: WatchCursor,
    /// Whether the range was emptied and read to its end, so that its deletion is no gap.
    pub is_finished: bool,
}

/// Returns the text form of a cursor. Each part is a range, whether it is finished, and the text of its
/// cursor.
pub(super) fn encode(
    group: GroupId,
    removed: u64,
    parts: impl Iterator<Item = (GroupId, bool, impl fmt::Display)>,
) -> String {
    let mut text = format!("{PREFIX}{}-{removed}", group.0);
    for (range, is_finished, cursor) in parts {
        let _ = write!(text, "_{}{}-{cursor}", range.0, if is_finished { "f" } else { "" });
    }
    text + SUFFIX
}

fn decode(text: &str) -> Option<ShardedCursor> {
    let mut parts = text.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.split('_');
    let (group, removed) = parts.next()?.split_once('-')?;
    let ranges = parts.map(|part| {
        let (range, cursor) = part.split_once('-')?;
        let cursor = RangeCursor { cursor: cursor.parse().ok()?, is_finished: range.ends_with('f') };
        Some((GroupId(range.trim_end_matches('f').parse().ok()?), cursor))
    });
    let ranges = ranges.collect::<Option<_>>()?;
    Some(ShardedCursor { group: GroupId(group.parse().ok()?), removed: removed.parse().ok()?, ranges })
}

impl ShardedCursor {
    /// Converts a cursor that `group` returned before it was sharded.
    #[must_use]
    pub fn from_unsharded(group: GroupId, cursor: WatchCursor) -> Self {
        Self { group, removed: 0, ranges: [(group, RangeCursor { cursor, is_finished: false })].into() }
    }
}

impl fmt::Display for ShardedCursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.ranges.iter().map(|(range, part)| (*range, part.is_finished, part.cursor));
        formatter.write_str(&encode(self.group, self.removed, parts))
    }
}

impl FromStr for ShardedCursor {
    type Err = WatchCursorError;

    fn from_str(text: &str) -> Result<Self, WatchCursorError> {
        decode(text).filter(|cursor| cursor.to_string() == text).ok_or(WatchCursorError)
    }
}
