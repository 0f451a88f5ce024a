//! Watches of a sharded group: one feed of events per range, merged in order for each routing key.

mod consumers;
mod cursor;
mod merge;
mod start;
#[cfg(test)]
mod tests;

pub use consumers::{ConsumerVisits, awaits_first_slice, is_acknowledged};
pub use cursor::{RangeCursor, ShardedCursor};
pub use merge::{FeedPage, Merge, MergeEffect};
pub use start::{FeedStart, MergeRefusal, RangeSet, is_unused};
