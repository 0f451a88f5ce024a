//! Converts ranges and reshardings to API messages.

use quorate_catalog::{FinishedResharding, Resharding, ReshardingGoal, ShardedGroup};
use quorate_proto::{reason, v1};
use quorate_runtime::RangeView;
use quorate_types::{Bounds, GroupName, Partitioning};

/// Nodes measure load in microseconds of CPU time per second.
pub(super) const LOAD_PER_MILLICORE: u64 = 1_000;

/// The summary of a sharded group, with the thresholds in effect.
pub(crate) fn sharding(sharded: &ShardedGroup) -> v1::Sharding {
    let partitioning = match sharded.partitioning {
        Partitioning::Ordered => v1::Partitioning::Ordered,
        Partitioning::Hashed => v1::Partitioning::Hashed,
    };
    let policy = sharded.effective_policy();
    v1::Sharding {
        partitioning: partitioning.into(),
        policy: Some(v1::ShardingPolicy {
            fixed: Some(policy.is_fixed),
            split_bytes: Some(policy.split_bytes),
            split_millicores: Some(policy.split_load / LOAD_PER_MILLICORE),
            split_after_ms: Some(policy.split_after_ms),
            merge_after_ms: Some(policy.merge_after_ms),
        }),
        ranges: u32::try_from(sharded.ranges.len()).unwrap_or(u32::MAX),
        reshardings: u32::try_from(sharded.reshardings.len()).unwrap_or(u32::MAX),
    }
}

pub(crate) fn bounds(bounds: &Bounds) -> v1::Bounds {
    v1::Bounds { start: bounds.start.clone(), end: bounds.end.clone() }
}

pub(super) fn range(view: &RangeView, leader_address: Option<String>) -> v1::Range {
    let (group, entry) = (&view.group, view.entry.as_ref());
    v1::Range {
        name: group.name.to_string(),
        id: group.id.0,
        bounds: entry.map(|entry| bounds(&entry.bounds)),
        generation: entry.map_or(0, |entry| entry.generation),
        manual: entry.is_some_and(|entry| entry.is_manual),
        leader_node: view.leader.map_or(0, |leader| leader.0),
        leader_address: leader_address.unwrap_or_default(),
        nodes: group.members.iter().map(|member| member.node.0).collect(),
        size_bytes: view.bytes,
        millicores: view.load.map(|load| load / LOAD_PER_MILLICORE),
        plugin: group.plugin.to_string(),
        waits_for: view.waits_for.clone(),
    }
}

/// A resharding of `group`, without its progress.
pub(super) fn resharding(group: &GroupName, resharding: &Resharding) -> v1::Resharding {
    v1::Resharding {
        number: resharding.number,
        source: group.range(resharding.source).to_string(),
        target: group.range(resharding.target).to_string(),
        merge: resharding.goal == ReshardingGoal::Merge,
        border: if let ReshardingGoal::At(position) = &resharding.goal {
            Some(position.clone())
        } else {
            None
        },
        stopping: resharding.is_stopping,
        started_ms: resharding.started_ms,
        ..Default::default()
    }
}

pub(super) fn finished(group: &GroupName, ended: &FinishedResharding) -> v1::FinishedResharding {
    let (reason, failure) = match &ended.failure {
        Some(failure) if failure.is_key_too_large => (reason::KEY_TOO_LARGE_TO_MOVE, failure.cause.clone()),
        Some(failure) => (reason::RESHARDING_FAILED, failure.cause.clone()),
        None => ("", String::new()),
    };
    v1::FinishedResharding {
        resharding: Some(v1::Resharding {
            moved_bytes: ended.moved_bytes,
            ..resharding(group, &ended.resharding)
        }),
        ended_ms: ended.ended_ms,
        reason: reason.to_owned(),
        failure,
    }
}
