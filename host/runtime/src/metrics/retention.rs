//! The metrics of retained events, consumers and idempotency keys.

use super::{Family, groups::labels};
use crate::replicas::LocalReplica;
use quorate_replica::tables::{EventStream, Tables};
use std::sync::Arc;

fn backlog_bytes(tables: &Tables) -> u64 {
    tables.events.as_ref().map_or(0, EventStream::pending_bytes)
}

/// Returns the retention metrics. Totals cover all `replicas`. Among the first `groups_max` groups, each that
/// retains any data also gets its own series.
pub(super) fn families(replicas: &[Arc<LocalReplica>], groups_max: usize) -> Vec<Family> {
    let groups = replicas.iter().map(|replica| &replica.shared).filter(|shared| !shared.group.is_catalog());
    let groups: Vec<_> = groups.map(|shared| (shared, shared.applied_point())).collect();
    let series = |value: fn(&Tables) -> u64| -> Vec<_> {
        let shown = groups.iter().take(groups_max);
        let retaining =
            shown.filter(|(_, point)| point.tables.events.is_some() || point.tables.keys.count() > 0);
        retaining.map(|(shared, point)| (labels(shared), value(&point.tables))).collect()
    };
    vec![
        Family::gauge(
            "quorate_retained_bytes",
            "Size of the retained events and idempotency keys that this node holds, in memory or on disk.",
            groups.iter().map(|(_, point)| point.tables.retained_bytes()).sum::<u64>(),
        ),
        Family::gauges(
            "quorate_group_retained_event_bytes",
            "Size of the group's retained events.",
            series(|tables| tables.events.as_ref().map_or(0, EventStream::bytes)),
        ),
        Family::gauges(
            "quorate_group_consumer_backlog_bytes",
            "Size of the events that the group's slowest consumer has not acknowledged.",
            series(backlog_bytes),
        ),
        Family::gauges(
            "quorate_group_idempotency_keys",
            "Idempotency keys that the group retains.",
            series(|tables| tables.keys.count()),
        ),
        Family::gauges(
            "quorate_group_idempotency_bytes",
            "Size of the group's idempotency keys and their outcomes.",
            series(|tables| tables.keys.bytes()),
        ),
    ]
}
