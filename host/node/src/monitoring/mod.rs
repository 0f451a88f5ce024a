//! Derives the health of groups, and the cluster's problems, from the catalog and the nodes' reports.

mod health;
mod problems;
#[cfg(test)]
mod tests;

pub use health::{GroupStatus, Health, Observations, ReplicaReport, ReplicaRun, Trouble};
pub use problems::{Condition, Problem, quota_conditions};

/// A limit counts as nearly reached from this share on.
const NEARLY_FULL_PERCENT: u128 = 80;

fn is_nearly_full(used: u64, max: u64) -> bool {
    used > 0 && u128::from(used) * 100 >= u128::from(max) * NEARLY_FULL_PERCENT
}
