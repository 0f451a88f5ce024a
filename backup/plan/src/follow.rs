//! Decides what a backup process reads from a cluster, and in which order it writes to the archive.
//!
//! The caller polls all replicas, passes each group's [`Poll`] to its [`HistoryFollower`], executes the
//! returned [`Action`]s, and reports their results. A [`Schedule`] orders the writes that concern all groups.
//! All times are in milliseconds since the Unix epoch, on the cluster's clock.

mod follower;
mod poll;
mod schedule;
#[cfg(test)]
mod tests;

pub use follower::{Action, FetchResult, HistoryFollower};
pub use poll::{Poll, Position, PositionReport};
pub use schedule::{CatalogWrite, Schedule};
