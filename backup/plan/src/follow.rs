//! Decides what a backup process reads from a cluster, and in which order it writes to the archive.
//!
//! The caller polls all replicas, passes each group's [`Poll`] to its [`HistoryFollower`], executes the
//! returned [`Action`]s, and reports their results. A [`Schedule`] orders the writes that concern all groups.
//! All times are in milliseconds since the Unix epoch, on the cluster's clock.
//!
//! Sharding a group continues its log in a new history, that of its first range. The old history is
//! [superseded](HistoryFollower::supersede), but still gets its *tail*: the entries up to that range's base, or
//! up to a split if one begins earlier. For example, the old history ends at index 20, a split releases keys at
//! 25, and the range's first base is at 30. The tail is 21 to 24, which makes every time before the split restorable.

mod follower;
mod poll;
mod schedule;
#[cfg(test)]
mod tests;

pub use follower::{Action, FetchResult, HistoryFollower};
pub use poll::{Poll, Position, PositionReport};
pub use schedule::{CatalogWrite, Schedule};
