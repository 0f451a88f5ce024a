//! The metrics of pending messages. No series names a destination, because plugins can invent any number of them.

use super::{Family, groups::labels};
use crate::{clock, replicas::LocalReplica};
use quorate_node::monitoring::{BacklogStatus, backlog_statuses};
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc, time::Duration};

fn age_seconds(backlog: &BacklogStatus) -> f64 {
    Duration::from_millis(backlog.age_ms).as_secs_f64()
}

/// Returns the outbox metrics. Totals cover the groups that this node leads. The `groups_max` of them with
/// the oldest messages also get their own series.
pub(super) fn families(replicas: &[Arc<LocalReplica>], groups_max: usize) -> Vec<Family> {
    let (wall_ms, no_obstacles) = (clock::now().wall_ms, BTreeMap::new());
    let (mut total, mut senders) = (BacklogStatus::default(), Vec::new());
    for shared in replicas.iter().map(|replica| &replica.shared).filter(|shared| shared.leading().is_some()) {
        let (applied, mut sum) = (shared.applied_point(), BacklogStatus::default());
        backlog_statuses(&applied.tables.messages.outbox, &no_obstacles, wall_ms)
            .for_each(|(_, backlog)| sum.merge(backlog));
        if sum.messages > 0 {
            total.merge(sum);
            senders.push((shared, sum));
        }
    }
    senders.sort_by_key(|(_, sum)| Reverse(sum.age_ms));
    senders.truncate(groups_max);
    vec![
        Family::gauge(
            "quorate_outbox_messages",
            "Pending messages of the groups that this node leads.",
            total.messages,
        ),
        Family::gauge(
            "quorate_outbox_bytes",
            "Size of the pending messages of the groups that this node leads.",
            total.bytes,
        ),
        Family::gauge(
            "quorate_outbox_age_seconds",
            "Age of the oldest pending message of the groups that this node leads.",
            age_seconds(&total),
        ),
        Family::gauges(
            "quorate_group_outbox_messages",
            "Pending messages of the group.",
            senders.iter().map(|(shared, sum)| (labels(shared), sum.messages)),
        ),
        Family::gauges(
            "quorate_group_outbox_bytes",
            "Size of the group's pending messages.",
            senders.iter().map(|(shared, sum)| (labels(shared), sum.bytes)),
        ),
        Family::gauges(
            "quorate_group_outbox_age_seconds",
            "Age of the group's oldest pending message.",
            senders.iter().map(|(shared, sum)| (labels(shared), age_seconds(sum))),
        ),
    ]
}
