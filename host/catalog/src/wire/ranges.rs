//! Protobuf conversions for sharded groups and their changes.

use super::{malformed, nodes, parse, wire_nodes};
use crate::{
    CatalogError, FailureRecord, FinishedResharding, NewRange, NewSharded, NewShardedImport, Range,
    RangeChange, RangeNodes, RangeOrigin, RangePolicy, RangePolicyEdit, Resharding, ReshardingEnd,
    ReshardingGoal, RetiredRange, ShardedGroup,
};
use quorate_proto::catalog::v1::{self, change_ranges::Change as Wire, goal::Keys};
use quorate_types::{GroupId, Partitioning};

fn partitioning(hashed: bool) -> Partitioning {
    if hashed { Partitioning::Hashed } else { Partitioning::Ordered }
}

fn wire_edit(edit: RangePolicyEdit) -> v1::RangePolicy {
    let RangePolicyEdit { is_fixed, split_bytes, split_load, split_after_ms, merge_after_ms } = edit;
    v1::RangePolicy { is_fixed, split_bytes, split_load, split_after_ms, merge_after_ms }
}

fn edit(wire: Option<v1::RangePolicy>) -> RangePolicyEdit {
    let v1::RangePolicy { is_fixed, split_bytes, split_load, split_after_ms, merge_after_ms } =
        wire.unwrap_or_default();
    RangePolicyEdit { is_fixed, split_bytes, split_load, split_after_ms, merge_after_ms }
}

fn wire_policy(policy: RangePolicy) -> v1::RangePolicy {
    v1::RangePolicy {
        is_fixed: Some(policy.is_fixed),
        split_bytes: Some(policy.split_bytes),
        split_load: Some(policy.split_load),
        split_after_ms: Some(policy.split_after_ms),
        merge_after_ms: Some(policy.merge_after_ms),
    }
}

fn wire_goal(goal: &ReshardingGoal) -> v1::Goal {
    let keys = match goal {
        ReshardingGoal::At(position) => Some(Keys::At(position.clone())),
        ReshardingGoal::Bytes(bytes) => Some(Keys::Bytes(*bytes)),
        ReshardingGoal::Merge => None,
    };
    v1::Goal { keys }
}

fn goal(wire: Option<v1::Goal>) -> ReshardingGoal {
    match wire.and_then(|goal| goal.keys) {
        Some(Keys::At(position)) => ReshardingGoal::At(position),
        Some(Keys::Bytes(bytes)) => ReshardingGoal::Bytes(bytes),
        None => ReshardingGoal::Merge,
    }
}

fn wire_failure(FailureRecord { is_key_too_large, cause }: FailureRecord) -> v1::ReshardingFailure {
    v1::ReshardingFailure { is_key_too_large, why: cause }
}

fn failure(v1::ReshardingFailure { is_key_too_large, why: cause }: v1::ReshardingFailure) -> FailureRecord {
    FailureRecord { is_key_too_large, cause }
}

impl From<&RangeOrigin> for v1::RangeOrigin {
    fn from(origin: &RangeOrigin) -> Self {
        Self {
            sharded: origin.sharded.0,
            hashed: origin.partitioning == Partitioning::Hashed,
            initial: origin.initial.as_ref().map(Into::into),
        }
    }
}

impl From<v1::RangeOrigin> for RangeOrigin {
    fn from(v1::RangeOrigin { sharded, hashed, initial }: v1::RangeOrigin) -> Self {
        Self {
            sharded: GroupId(sharded),
            partitioning: partitioning(hashed),
            initial: initial.map(Into::into),
        }
    }
}

impl From<&Resharding> for v1::Resharding {
    fn from(resharding: &Resharding) -> Self {
        let Resharding { number, source, target, ref goal, is_manual, is_stopping, started_ms } = *resharding;
        let goal = Some(wire_goal(goal));
        Self {
            number,
            source: source.0,
            target: target.0,
            goal,
            is_manual,
            is_stopping,
            began_ms: started_ms,
        }
    }
}

impl From<v1::Resharding> for Resharding {
    fn from(wire: v1::Resharding) -> Self {
        let v1::Resharding { number, is_manual, is_stopping, began_ms: started_ms, .. } = wire;
        let (source, target) = (GroupId(wire.source), GroupId(wire.target));
        Self { number, source, target, goal: goal(wire.goal), is_manual, is_stopping, started_ms }
    }
}

impl From<&ShardedGroup> for v1::ShardedGroup {
    fn from(sharded: &ShardedGroup) -> Self {
        let range = |range: &Range| v1::Range {
            group: range.group.0,
            bounds: Some((&range.bounds).into()),
            generation: range.generation,
            is_manual: range.is_manual,
        };
        let retired = |&RetiredRange { group, since_ms }| v1::RetiredRange { group: group.0, since_ms };
        let finished = |finished: &FinishedResharding| v1::FinishedResharding {
            resharding: Some((&finished.resharding).into()),
            ended_ms: finished.ended_ms,
            moved_bytes: finished.moved_bytes,
            failure: finished.failure.clone().map(wire_failure),
        };
        Self {
            record: Some((&sharded.record).into()),
            hashed: sharded.partitioning == Partitioning::Hashed,
            policy: Some(wire_policy(sharded.policy)),
            version: sharded.version,
            ranges: sharded.ranges.iter().map(range).collect(),
            reshardings: sharded.reshardings.iter().map(Into::into).collect(),
            retired: sharded.retired.iter().map(retired).collect(),
            removed: sharded.removed_count,
            finished: sharded.finished.iter().map(finished).collect(),
        }
    }
}

impl TryFrom<v1::ShardedGroup> for ShardedGroup {
    type Error = CatalogError;

    fn try_from(wire: v1::ShardedGroup) -> Result<Self, CatalogError> {
        if wire.ranges.is_empty() {
            return Err(malformed("a sharded group has no ranges"));
        }
        let range = |v1::Range { group, bounds, generation, is_manual }| Range {
            group: GroupId(group),
            bounds: bounds.unwrap_or_default().into(),
            generation,
            is_manual,
        };
        let retired = |v1::RetiredRange { group, since_ms }| RetiredRange { group: GroupId(group), since_ms };
        let finished = |wire: v1::FinishedResharding| FinishedResharding {
            resharding: wire.resharding.unwrap_or_default().into(),
            ended_ms: wire.ended_ms,
            moved_bytes: wire.moved_bytes,
            failure: wire.failure.map(failure),
        };
        Ok(Self {
            record: wire.record.unwrap_or_default().try_into()?,
            partitioning: partitioning(wire.hashed),
            policy: edit(wire.policy).applied_to(RangePolicy::default()),
            version: wire.version,
            ranges: wire.ranges.into_iter().map(range).collect(),
            reshardings: wire.reshardings.into_iter().map(Into::into).collect(),
            retired: wire.retired.into_iter().map(retired).collect(),
            removed_count: wire.removed,
            finished: wire.finished.into_iter().map(finished).collect(),
        })
    }
}

impl From<&NewSharded> for v1::CreateSharded {
    fn from(new: &NewSharded) -> Self {
        let range = |range: &NewRange| v1::NewRange {
            group: Some((&range.group).into()),
            bounds: range.bounds.as_ref().map(Into::into),
            generation: range.generation,
            is_manual: range.is_manual,
        };
        Self {
            hashed: new.partitioning == Partitioning::Hashed,
            policy: Some(wire_policy(new.policy)),
            ranges: new.ranges.iter().map(range).collect(),
        }
    }
}

impl TryFrom<v1::CreateSharded> for NewSharded {
    type Error = CatalogError;

    fn try_from(wire: v1::CreateSharded) -> Result<Self, CatalogError> {
        let range = |v1::NewRange { group, bounds, generation, is_manual }| {
            let group = group.unwrap_or_default().try_into()?;
            Ok(NewRange { group, bounds: bounds.map(Into::into), generation, is_manual })
        };
        Ok(Self {
            partitioning: partitioning(wire.hashed),
            policy: edit(wire.policy).applied_to(RangePolicy::default()),
            ranges: wire.ranges.into_iter().map(range).collect::<Result<_, CatalogError>>()?,
        })
    }
}

impl From<&RangeChange> for v1::ChangeRanges {
    fn from(change: &RangeChange) -> Self {
        let change = match change {
            RangeChange::Create(new) => Wire::Create(new.into()),
            RangeChange::BeginImport(new) => Wire::BeginImport(v1::BeginShardedImport {
                sharded: Some((&new.sharded).into()),
                sources: new.sources.iter().map(Into::into).collect(),
                replace: new.replace,
                paused: new.paused,
            }),
            RangeChange::Shard { name, edit } => {
                Wire::Shard(v1::ShardGroup { name: name.to_string(), edit: Some(wire_edit(*edit)) })
            }
            RangeChange::Begin { range, generation, goal, nodes } => Wire::Begin(v1::BeginResharding {
                range: range.to_string(),
                generation: *generation,
                goal: Some(wire_goal(goal)),
                voters: wire_nodes(&nodes.voters),
                witnesses: wire_nodes(&nodes.witnesses),
            }),
            RangeChange::Stop(name) => Wire::Stop(name.to_string()),
            RangeChange::Finish(end) => Wire::Finish(v1::FinishResharding {
                source: end.source.0,
                number: end.number,
                border: end.border.clone(),
                generation: end.generation,
                moved_bytes: end.moved_bytes,
                failure: end.failure.clone().map(wire_failure),
            }),
            RangeChange::RestoreBorder { source, target, border, generation } => {
                Wire::RestoreBorder(v1::RestoreBorder {
                    source: source.0,
                    target: target.0,
                    border: border.clone(),
                    generation: *generation,
                })
            }
            RangeChange::Remove(range) => Wire::Remove(range.0),
            RangeChange::Replace { range, nodes } => Wire::Replace(v1::ReplaceRange {
                range: range.to_string(),
                voters: wire_nodes(&nodes.voters),
                witnesses: wire_nodes(&nodes.witnesses),
            }),
        };
        Self { change: Some(change) }
    }
}

impl TryFrom<v1::ChangeRanges> for RangeChange {
    type Error = CatalogError;

    fn try_from(change: v1::ChangeRanges) -> Result<Self, CatalogError> {
        Ok(match change.change.ok_or_else(|| malformed("the change is empty"))? {
            Wire::Create(wire) => Self::Create(wire.try_into()?),
            Wire::BeginImport(wire) => Self::BeginImport(Box::new(NewShardedImport {
                sharded: wire.sharded.unwrap_or_default().try_into()?,
                sources: wire.sources.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
                replace: wire.replace,
                paused: wire.paused,
            })),
            Wire::Shard(wire) => Self::Shard { name: parse(&wire.name)?, edit: edit(wire.edit) },
            Wire::Begin(wire) => Self::Begin {
                range: parse(&wire.range)?,
                generation: wire.generation,
                goal: goal(wire.goal),
                nodes: RangeNodes { voters: nodes(wire.voters), witnesses: nodes(wire.witnesses) },
            },
            Wire::Stop(name) => Self::Stop(parse(&name)?),
            Wire::Finish(wire) => Self::Finish(ReshardingEnd {
                source: GroupId(wire.source),
                number: wire.number,
                border: wire.border,
                generation: wire.generation,
                moved_bytes: wire.moved_bytes,
                failure: wire.failure.map(failure),
            }),
            Wire::RestoreBorder(v1::RestoreBorder { source, target, border, generation }) => {
                Self::RestoreBorder { source: GroupId(source), target: GroupId(target), border, generation }
            }
            Wire::Remove(range) => Self::Remove(GroupId(range)),
            Wire::Replace(wire) => Self::Replace {
                range: parse(&wire.range)?,
                nodes: RangeNodes { voters: nodes(wire.voters), witnesses: nodes(wire.witnesses) },
            },
        })
    }
}
