//! Builds the gauges that count groups with problems. They use the same reports as the cluster's problem
//! list, so the two agree.

use super::Family;
use crate::{
    clock,
    counters::label,
    replicas::{LocalReplica, report::report},
};
use quorate_catalog::{CatalogState, Group};
use quorate_node::monitoring::{Limit, ReplicaReport, ThrottleCause, is_nearly_full};
use quorate_types::NodeId;
use std::{collections::BTreeSet, sync::Arc};

pub(super) fn families(
    replicas: &[Arc<LocalReplica>],
    catalog: &CatalogState,
    reachable: &BTreeSet<NodeId>,
) -> Vec<Family> {
    let led = replicas.iter().map(|replica| &replica.shared).filter(|shared| shared.is_leader());
    let reports: Vec<_> = led
        .filter_map(|shared| {
            catalog.group(shared.group).map(|group| (group, report(shared, catalog, group, reachable)))
        })
        .collect();
    let count = |predicate: &dyn Fn(&Group, &ReplicaReport) -> bool| {
        reports.iter().filter(|(group, report)| predicate(group, report)).count()
    };
    let near = |limits: &[Limit]| {
        count(&|_, report| report.near_limits.iter().any(|near| limits.contains(&near.limit)))
    };
    let now = clock::monotonic();
    let throttled = |cause| {
        replicas.iter().filter(|replica| replica.shared.limiter.throttled_by(now) == Some(cause)).count()
    };
    let findings = || reports.iter().map(|(_, report)| report.findings);
    vec![
        Family::gauge(
            "quorate_groups_stream_nearly_full",
            "Groups led by this node whose unacknowledged events use at least 80% of event_retention_bytes_max.",
            count(&|group, report| {
                is_nearly_full(report.pending_bytes, group.limits.event_retention_bytes_max)
            }),
        ),
        Family::gauge(
            "quorate_groups_idempotency_nearly_full",
            "Groups led by this node that use at least 80% of idempotency_keys_max or idempotency_bytes_max.",
            near(&[Limit::IdempotencyKeys, Limit::IdempotencyBytes]),
        ),
        Family::gauges(
            "quorate_groups_near_limit",
            "Groups led by this node that use at least 80% of a group limit.",
            Limit::ALL.map(|limit| (label("limit", limit.name()), near(&[limit]))),
        ),
        Family::gauge(
            "quorate_groups_trapping",
            "Groups led by this node whose recent commands have all trapped, or that have a trapped timer.",
            count(&|_, report| report.is_trapping() || report.has_trapped_timer),
        ),
        Family::gauge(
            "quorate_failing_calls",
            "Failing scheduled calls and callbacks of the groups that this node leads.",
            findings().map(|found| found.failing_calls).sum::<u64>(),
        ),
        Family::gauge(
            "quorate_failing_calls_age_seconds",
            "Minimum age of the oldest failing call of the groups that this node leads.",
            findings().map(|found| found.failing_age_ms / 1_000).max().unwrap_or(0),
        ),
        Family::gauge(
            "quorate_index_violations",
            "Rows that an index cannot hold, in the groups that this node leads.",
            findings().map(|found| found.violations).sum::<u64>(),
        ),
        Family::gauges(
            "quorate_groups_throttled",
            "Groups whose work on this node has been refused or delayed for at least ten seconds.",
            ThrottleCause::ALL.map(|cause| (label("cause", cause.name()), throttled(cause))),
        ),
        Family::gauge(
            "quorate_groups_outbox_full",
            "Groups led by this node that refuse commands with OUTBOX_FULL.",
            count(&|_, report| report.outbox.is_some_and(|outbox| outbox.refuses_clients)),
        ),
        Family::gauge(
            "quorate_ranges_with_stuck_slice",
            "Ranges led by this node that hold a slice that no range can adopt.",
            count(&|_, report| report.has_stuck_slice),
        ),
        Family::gauge(
            "quorate_ranges_oversized",
            "Ranges led by this node that are over twice their split size, and are not being split.",
            count(&|_, report| report.is_oversized),
        ),
    ]
}
