//! Decides where replicas and leaders belong.
//!
//! Every function is pure and deterministic: the same facts give the same result, in any order. [`plan()`] is
//! the placement driver's planner, [`place`] chooses the nodes of a new group, and [`members_step`] computes
//! the next step of a membership change.

mod creation;
mod domain_tree;
mod drain;
mod explain;
mod facts;
mod members;
mod model;
mod outcome;
mod plan;
mod reasons;
mod rules;
mod targets;
mod topology;
mod warnings;

pub use creation::{Candidate, PlacementError, Requirements, most_common_engine, place, place_witnesses};
pub use drain::plan_drain;
pub use explain::{availability_problems, explain};
pub use facts::{
    CatalogFacts, ChangeFacts, ClusterFacts, DiskFacts, GroupFacts, GroupPhase, LeaderHold, NodeFacts,
    NodeHealth, NodeIntent,
};
pub use members::{MemberFacts, MembersStep, MembersWait, members_step, same_members, successor};
pub use outcome::{
    DrainMove, DrainStep, Explanation, GroupCounts, NodeStats, NodeVerdict, Plan, PlannedTransfer, Rebalance,
};
pub use plan::{PlanOptions, plan};
pub use reasons::{Obstacle, Problem, Wait, bytes_text, load_text, nodes_text};
pub use rules::leaders::rebalance_leaders;
pub use topology::DEFAULT_SPREAD;
pub use warnings::{disk_warnings, placement_warnings};

#[cfg(test)]
mod tests;
