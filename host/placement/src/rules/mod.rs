//! The planner's rules. No rule undoes the work of an earlier rule:
//!
//! - No target is dead, draining or short of disk space, so no move causes an evacuation.
//! - The leader preference and balancing never worsen a group's spread.
//! - Balancing keeps a voter and the leader on the preferred nodes.
//! - Leadership transfers move no data, and respect explicit priorities.

pub(crate) mod balance;
pub(crate) mod catalog;
pub(crate) mod evacuate;
mod leader_graph;
pub(crate) mod leaders;
pub(crate) mod spread;
