//! The planner's rules. None undoes the work of an earlier one:
//!
//! - No target is dead, draining or short of disk space, so no move calls for an evacuation.
//! - The leader preference and balancing never worsen a group's spread.
//! - Balancing keeps a voter and the leader on the preferred nodes.
//! - Leadership transfers move no data, and respect explicit priorities.

pub(crate) mod balance;
pub(crate) mod catalog;
pub(crate) mod evacuate;
mod leader_graph;
pub(crate) mod leaders;
pub(crate) mod spread;
