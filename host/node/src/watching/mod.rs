//! Watches: where they start, and what they send next.
//!
//! In a group with retention, a [`RetainedReader`] delivers every event once and in order, or reports why not. In other groups, a
//! [`LiveReader`] passes on the events that the replica applies, and reports every gap.

mod live;
mod recent;
mod retained;
mod sharded;
mod start;
#[cfg(test)]
mod tests;

pub use live::LiveReader;
pub use recent::{EventId, EventIdError, GroupEvent, RecentEvents};
pub use retained::{EventPage, NextPage, RetainedReader};
pub use sharded::{
    ConsumerVisits, FeedPage, FeedStart, Merge, MergeEffect, MergeRefusal, RangeCursor, RangeSet,
    ShardedCursor, awaits_first_slice, is_acknowledged, is_unused,
};
pub use start::{Opening, WatchCursor, WatchCursorError, WatchSpec, WatchStart};

use quorate_types::GroupId;
use std::{collections::BTreeSet, sync::Arc};

/// The topics that a watcher wants. The empty set matches every topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topics(Arc<BTreeSet<String>>);

impl Topics {
    /// The topics, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Whether the watcher wants events of this topic.
    #[must_use]
    pub fn matches(&self, topic: &str) -> bool {
        self.0.is_empty() || self.0.contains(topic)
    }
}

impl FromIterator<String> for Topics {
    fn from_iter<Names: IntoIterator<Item = String>>(names: Names) -> Self {
        Self(Arc::new(names.into_iter().collect()))
    }
}

/// One message of a watch. Cursors are in the text form of [`WatchCursor`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchMessage {
    /// Always the first message.
    Started { cursor: String, retained: bool },
    /// The next matching event. A watch of a sharded group names the range that emitted it.
    Event { event: GroupEvent, cursor: String, range: Option<GroupId> },
    /// A gap of `count` events; 0 if the number is unknown.
    Missed { count: u64 },
    /// All matching events up to the cursor were sent.
    Progress { cursor: String },
}
