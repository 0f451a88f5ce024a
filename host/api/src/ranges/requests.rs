//! Validates sharding options.

use super::messages::LOAD_PER_MILLICORE;
use crate::{
    ApiError,
    validate::{invalid, routing_key},
};
use bytes::Bytes;
use quorate_catalog::{
    RangePolicy, RangePolicyEdit,
    limits::{RANGES_MAX, RESHARDING_DELAY_MS_MAX, SPLIT_BYTES_MIN},
};
use quorate_proto::v1;
use quorate_runtime::Sharding;
use quorate_types::Partitioning;

/// The highest load threshold: 1,000 cores, which no range reaches.
pub(crate) const SPLIT_MILLICORES_MAX: u64 = 1_000_000;

pub(crate) fn partitioning(value: i32) -> Result<Partitioning, ApiError> {
    match v1::Partitioning::try_from(value) {
        Ok(v1::Partitioning::Ordered) => Ok(Partitioning::Ordered),
        Ok(v1::Partitioning::Hashed) => Ok(Partitioning::Hashed),
        Ok(v1::Partitioning::Unspecified) | Err(_) => {
            Err(invalid("partitioning", "must be ordered or hashed"))
        }
    }
}

pub(crate) fn policy(policy: Option<v1::ShardingPolicy>) -> Result<RangePolicyEdit, ApiError> {
    let policy = policy.unwrap_or_default();
    if (1..SPLIT_BYTES_MIN).contains(&policy.split_bytes()) {
        return Err(invalid(
            "split_bytes",
            format!("must be at least {SPLIT_BYTES_MIN}, or 0 for the default"),
        ));
    }
    let at_most = |field, value: Option<u64>, max| match value {
        Some(value) if value > max => Err(invalid(field, format!("must be at most {max}, got {value}"))),
        _ => Ok(value),
    };
    let millicores = at_most("split_millicores", policy.split_millicores, SPLIT_MILLICORES_MAX)?;
    Ok(RangePolicyEdit {
        is_fixed: policy.fixed,
        split_bytes: policy.split_bytes,
        split_load: millicores.map(|millicores| millicores * LOAD_PER_MILLICORE),
        split_after_ms: at_most("split_after_ms", policy.split_after_ms, RESHARDING_DELAY_MS_MAX)?,
        merge_after_ms: at_most("merge_after_ms", policy.merge_after_ms, RESHARDING_DELAY_MS_MAX)?,
    })
}

pub(crate) fn sharding(options: &v1::ShardingOptions) -> Result<Sharding, ApiError> {
    let count = (options.split_at.len() + 1).max(usize::try_from(options.ranges).unwrap_or(usize::MAX));
    if count > RANGES_MAX {
        return Err(invalid("sharding", format!("a group has at most {RANGES_MAX} ranges, got {count}")));
    }
    let partitioning = partitioning(options.partitioning)?;
    let boundaries = match partitioning {
        Partitioning::Ordered if options.ranges == 0 => borders(options.split_at.clone())?,
        Partitioning::Hashed if options.split_at.is_empty() => Sharding::hashed_boundaries(options.ranges),
        Partitioning::Ordered => return Err(invalid("ranges", "requires hashed partitioning")),
        Partitioning::Hashed => return Err(invalid("split_at", "requires ordered partitioning")),
    };
    Ok(Sharding {
        partitioning,
        boundaries,
        policy: policy(options.policy)?.applied_to(RangePolicy::default()),
    })
}

fn borders(mut keys: Vec<Bytes>) -> Result<Vec<Bytes>, ApiError> {
    keys.iter().try_for_each(|key| routing_key("split_at", key))?;
    keys.sort();
    if keys.iter().any(Bytes::is_empty) || !keys.is_sorted_by(|lower, upper| lower < upper) {
        return Err(invalid("split_at", "the keys must be distinct and not empty"));
    }
    Ok(keys)
}
