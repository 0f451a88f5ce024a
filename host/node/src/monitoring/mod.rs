//! Derives the health of groups, and the cluster's problems, from the catalog and the nodes' reports.

mod conditions;
mod failed_messages;
mod findings;
mod group_problems;
mod health;
mod leases;
mod limits;
mod outbox;
mod problems;
#[cfg(test)]
mod tests;
mod throttled;
mod timers;

pub use conditions::ClusterFacts;
pub use failed_messages::{FailedMessages, RecentFailures, logged_answers};
pub use findings::Findings;
pub use health::{GroupStatus, Health, HealthIssue, Observations, ReplicaReport, ReplicaRunState};
pub use limits::{Limit, LimitUsage, near_limits};
pub use outbox::{BacklogStatus, OutboxReport, backlog_statuses, obstacle_remedy};
pub use problems::{Condition, Problem, quota_conditions};
pub use throttled::ThrottleCause;
pub(crate) use throttled::ThrottledPeriods;
pub use timers::TimerObstacles;

/// The usage, in percent, from which a limit counts as nearly reached.
const NEARLY_FULL_PERCENT: u128 = 80;

/// Whether `used` is at least 80% of `max`.
#[must_use]
pub fn is_nearly_full(used: u64, max: u64) -> bool {
    used > 0 && u128::from(used) * 100 >= u128::from(max) * NEARLY_FULL_PERCENT
}
