//! Watches: where they start, and what they send next.
//!
//! In a group with retention, a [`RetainedReader`] delivers every event once and in order, or reports why not. In other groups, a
//! [`LiveReader`] passes on the events that the replica applies, and reports every gap.

mod live;
mod recent;
mod retained;
mod start;
#[cfg(test)]
mod tests;

pub use live::LiveReader;
pub use recent::{EventId, EventIdError, GroupEvent, RecentEvents};
pub use retained::{EventPage, NextPage, RetainedReader};
pub use start::{Opening, WatchCursor, WatchCursorError, WatchSpec, WatchStart};

use std::{collections::BTreeSet, sync::Arc};

/// The topics that a watcher wants. The empty set matches every topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topics(Arc<BTreeSet<String>>);

impl Topics {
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
    /// The next matching event.
    Event { event: GroupEvent, cursor: String },
    /// A gap of `count` events; 0 if the number is unknown.
    Missed { count: u64 },
    /// All matching events up to the cursor were sent.
    Progress { cursor: String },
}
