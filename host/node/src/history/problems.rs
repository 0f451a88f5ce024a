//! Decides which problems of tenants and groups a node records.
//!
//! Each check only reports what it finds, and the timeline joins these reports into periods. A problem therefore stays
//! one entry across restarts and changes of leader, and its end needs no witness.

use super::{
    events::{event, shorten, tenant_created_ms},
    timeline::{GROUPS_NAMED_MAX, PROBLEM_GAP_MS},
};
use crate::monitoring::{ClusterFacts, Condition, HealthIssue, Problem};
use quorate_catalog::{BackupScope, CatalogState, Group};
use quorate_proto::v1::{TimelineEvent, TimelineKind};
use quorate_types::{GroupName, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// A check visits every group, so it is rarer in a cluster with more than `FEW_GROUPS_MAX`.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const RARE_CHECK_INTERVAL: Duration = Duration::from_secs(20);
const FEW_GROUPS_MAX: usize = 1_000;
/// The problems that one check records, in all and for each tenant.
const PROBLEMS_MAX: usize = 256;
const TENANT_PROBLEMS_MAX: usize = 32;

/// What stays the same while a problem lasts, in the order of preference within a tenant.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    tenant: String,
    is_warning: bool,
    group: Option<GroupName>,
    kind: &'static str,
    subject: String,
    node: Option<NodeId>,
}

/// Remembers the problems that recent checks have found.
#[derive(Debug, Default)]
pub struct ProblemTracker {
    /// The monotonic time of the next check.
    due_at: Duration,
    last_found_ms: BTreeMap<Key, u64>,
}

impl ProblemTracker {
    /// Returns whether a check is due at the monotonic time `now`, and if so, schedules the next one.
    pub fn start_check(&mut self, now: Duration, state: &CatalogState) -> bool {
        let is_due = now >= self.due_at;
        if is_due {
            let has_few_groups = state.groups().nth(FEW_GROUPS_MAX).is_none();
            self.due_at = now + if has_few_groups { CHECK_INTERVAL } else { RARE_CHECK_INTERVAL };
        }
        is_due
    }

    /// Returns the current problems that `node` can judge, given only its own report. Without a quorum of the
    /// catalog, it judges only its own replicas, because the rest of the cluster may be fine.
    pub fn check(&mut self, node: NodeId, facts: &ClusterFacts<'_>, has_quorum: bool) -> Vec<TimelineEvent> {
        let leads = |group: &Group| facts.observations.status(group).leader == Some(node);
        let mut conditions = facts.conditions(|_| true);
        conditions.retain(|condition| match condition {
            Condition::Group { name, issue, .. } => match issue {
                HealthIssue::ReplicaFailed(_) | HealthIssue::SnapshotFailed(_) => true,
                HealthIssue::NoQuorum | HealthIssue::NoReplica => has_quorum,
                // A follower's state may be old.
                _ => facts.state.group_named(name).is_some_and(leads),
            },
            Condition::MessagesFailed(sender, _) => facts.state.group_named(sender).is_some_and(leads),
            _ => has_quorum,
        });
        self.record(facts, conditions)
    }

    /// Returns the conditions that an earlier check has found too, so that a single odd measurement leaves no entry.
    pub(super) fn record(
        &mut self,
        facts: &ClusterFacts<'_>,
        conditions: Vec<Condition<'_>>,
    ) -> Vec<TimelineEvent> {
        let now_ms = facts.now_ms;
        self.last_found_ms
            .retain(|_, time_ms| now_ms.checked_sub(*time_ms).is_some_and(|age| age <= PROBLEM_GAP_MS));
        let found: BTreeMap<_, _> =
            conditions.into_iter().filter_map(|one| Some((describe(one)?.0, one))).collect();
        let (mut ranked, mut counts) = (Vec::new(), BTreeMap::<String, usize>::new());
        for (key, condition) in found {
            let (count, is_warning) = (counts.entry(key.tenant.clone()).or_default(), key.is_warning);
            if let Some(time_ms) =
                self.last_found_ms.insert(key, now_ms).filter(|_| *count < TENANT_PROBLEMS_MAX)
            {
                ranked.push(((*count, is_warning), time_ms, condition));
                *count += 1;
            }
        }
        // Every tenant's first problem comes before any tenant's second.
        ranked.sort_by_key(|(rank, ..)| *rank);
        let events = ranked.into_iter().take(PROBLEMS_MAX).filter_map(|(_, time_ms, condition)| {
            let mut event = problem_event(facts.state, condition, time_ms, now_ms)?;
            if let Condition::Quota { tenant, quota: "stored_bytes", .. } = condition {
                event.groups =
                    facts.largest_groups(tenant).take(GROUPS_NAMED_MAX).map(ToString::to_string).collect();
            }
            Some(event)
        });
        events.collect()
    }
}

/// Returns `None` unless the condition belongs to a tenant, because every caller can see an event without one.
fn describe(condition: Condition<'_>) -> Option<(Key, Problem)> {
    let subject = match condition {
        Condition::Quota { quota, .. } => quota.to_owned(),
        Condition::Group { issue: HealthIssue::Limit(usage), .. } => usage.limit.name().to_owned(),
        Condition::UserKeysAboveQuota { .. } => "idempotency_bytes_max".to_owned(),
        Condition::MessagesFailed(_, failed) => format!("{} {}", failed.destination, failed.outcome.name()),
        Condition::IssuerKeysStale(issuer) => issuer.to_string(),
        Condition::BackupOverdue(BackupScope::Group(group)) => group.to_string(),
        _ => String::new(),
    };
    let problem = condition.problem()?;
    let (tenant, group) = (problem.tenant.clone()?, problem.group.clone());
    let Problem { kind, node, is_critical, .. } = problem;
    Some((Key { tenant, is_warning: !is_critical, group, kind, subject, node }, problem))
}

pub(super) fn problem_event(
    state: &CatalogState,
    condition: Condition<'_>,
    time_ms: u64,
    last_ms: u64,
) -> Option<TimelineEvent> {
    let (Key { tenant, group, subject, node, .. }, problem) = describe(condition)?;
    Some(TimelineEvent {
        last_ms,
        node: node.map_or(0, |node| node.0),
        tenant_created_ms: tenant_created_ms(state, &tenant),
        tenant,
        groups: group.iter().map(ToString::to_string).collect(),
        after: subject,
        problem: Some(Problem { text: shorten(&problem.text), remedy: String::new(), ..problem }.into()),
        ..event(TimelineKind::Problem, time_ms)
    })
}
