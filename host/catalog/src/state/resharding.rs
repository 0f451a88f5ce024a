//! Starts and ends splits and merges, and adds and removes the ranges that they involve.

use super::{
    CatalogState,
    apply::{ChangeResult, check_capacity, next_id, truncate_text},
    sharded::into_range,
};
use crate::{
    CatalogError, CatalogReply, FailureRecord, FinishedResharding, Group, MembersEdit, NewGroup, Range,
    RangeNodes, RangeOrigin, Resharding, ReshardingEnd, ReshardingGoal, RetiredRange, ShardedGroup,
    limits::{FAILURE_BYTES_MAX, FINISHED_RESHARDINGS_MAX, GROUP_RESHARDINGS_MAX, RANGES_MAX},
};
use bytes::Bytes;
use quorate_types::{Bounds, GroupId, GroupName, Level, MemberRole, POSITION_BYTES_MAX};
use std::{mem, sync::Arc};

const UNCHANGED: ChangeResult = Ok((CatalogReply::Acknowledged, None));

pub(super) fn resharding_refused(name: &GroupName, cause: impl Into<String>) -> CatalogError {
    CatalogError::ReshardingRefused { name: name.clone(), cause: cause.into() }
}

impl CatalogState {
    /// Checks that the range `source` can start a resharding with this goal now. The nodes of a new range are
    /// not checked here.
    pub fn check_resharding(&self, source: &Group, goal: &ReshardingGoal) -> Result<(), CatalogError> {
        let (name, sharded) = (&source.name, self.require_sharded_of(source)?);
        let check_idle = |range: &Group| {
            if sharded.resharding_of(range.id).is_some() {
                Err(resharding_refused(name, format!("range {} is being split or merged", range.name)))
            } else if range.pending_upgrade().or(sharded.record.pending_upgrade()).is_some() {
                Err(resharding_refused(name, "an upgrade or reconfiguration is in progress"))
            } else {
                Ok(())
            }
        };
        check_idle(source)?;
        let bounds =
            &sharded.range(source.id).ok_or_else(|| resharding_refused(name, "it owns no keys"))?.bounds;
        if !source.phase.is_active() {
            return Err(resharding_refused(name, "it is deleted or being imported"));
        }
        if sharded.reshardings.len() >= GROUP_RESHARDINGS_MAX {
            let cause = format!(
                "its group has reached the limit of {GROUP_RESHARDINGS_MAX} concurrent splits and merges"
            );
            return Err(resharding_refused(name, cause));
        }
        match goal {
            ReshardingGoal::At(position) if *position == bounds.start => {
                Err(resharding_refused(name, "it already starts at that key"))
            }
            ReshardingGoal::At(position)
                if !bounds.contains(position) || position.len() > POSITION_BYTES_MAX =>
            {
                Err(resharding_refused(name, "it does not own that key"))
            }
            ReshardingGoal::At(_) | ReshardingGoal::Bytes(_) => {
                check_capacity("ranges of this group", sharded.groups().count(), RANGES_MAX)?;
                if self.level >= Level::RELEASE_0_4 {
                    // Check only the number of groups, because a group may keep limits above a quota that was
                    // lowered later.
                    return self.check_group_count(name.tenant(), 1, 0);
                }
                self.check_group_quotas(name, &source.limits, 0)
            }
            ReshardingGoal::Merge => {
                let above = sharded
                    .upper_neighbor(source.id)
                    .ok_or_else(|| resharding_refused(name, "there is no higher range to merge it into"))?;
                let target = self.require_group(above.group)?;
                check_idle(target)?;
                if target.digest != source.digest {
                    return Err(resharding_refused(
                        name,
                        format!("range {} runs another plugin version", target.name),
                    ));
                }
                Ok(())
            }
        }
    }

    pub(super) fn begin_resharding(
        &mut self,
        source: &Group,
        generation: u64,
        goal: &ReshardingGoal,
        nodes: &RangeNodes,
        is_manual: bool,
        time_ms: u64,
    ) -> ChangeResult {
        self.check_resharding(source, goal)?;
        let mut sharded = self.require_sharded_of(source)?.clone();
        if sharded.range(source.id).is_none_or(|range| range.generation != generation) {
            return Err(resharding_refused(&source.name, "its bounds have just changed"));
        }
        let number = next_id(self.sharded.last_resharding, "reshardings")?;
        let target = match sharded.upper_neighbor(source.id).filter(|_| *goal == ReshardingGoal::Merge) {
            Some(above) => above.group,
            None => self.add_range(&mut sharded, source, nodes, 0, time_ms)?.id,
        };
        let resharding = Resharding {
            number,
            source: source.id,
            target,
            goal: goal.clone(),
            is_manual,
            is_stopping: false,
            started_ms: time_ms,
        };
        sharded.reshardings.push(resharding.clone());
        self.sharded.last_resharding = number;
        self.sharded.insert(sharded);
        let evicted = self.evict_for_group_quota(source.name.tenant(), time_ms);
        let audit_text = format!("{} started{evicted}", describe_resharding(&source.name, &resharding));
        Ok((CatalogReply::Reshardings(vec![resharding]), Some(audit_text)))
    }

    /// Adds an empty range with the plugin, the settings and the learners of `template`.
    fn add_range(
        &mut self,
        sharded: &mut ShardedGroup,
        template: &Group,
        nodes: &RangeNodes,
        replaced: usize,
        time_ms: u64,
    ) -> Result<Group, CatalogError> {
        let new = NewGroup {
            name: template.name.logical(),
            plugin: template.plugin.clone(),
            nodes: nodes.voters.clone(),
            witnesses: nodes.witnesses.clone(),
            placement: template.placement.clone(),
            execution: template.execution,
            limits: template.limits.clone(),
            checkpoints: template.checkpoints,
            freeze_after_traps: template.freeze_after_traps,
        };
        let (partitioning, initial) = (sharded.partitioning, Some(Bounds::empty()));
        let origin = RangeOrigin { sharded: sharded.record.id, partitioning, initial };
        let is_finalized = self.level >= Level::RELEASE_0_4;
        let mut range =
            into_range(self.build_group(&new, (!is_finalized).then_some(replaced), time_ms)?, origin);
        self.add_group(&range);
        let learners = template.desired_nodes(MemberRole::Learner).filter(|node| {
            is_finalized && range.replica_on(*node).is_none() && self.require_active_node(*node).is_ok()
        });
        let add = learners.map(|node| (node, MemberRole::Learner)).collect();
        let edit = MembersEdit::Partial { add, remove: Vec::new(), promote: Vec::new() };
        // If the learners cannot be added, the range is created without them.
        if let Ok((with_learners, _)) = self.change_members(&range.name, &edit, &[], time_ms) {
            range = with_learners;
        }
        if self.access.paused_groups.contains(&template.id) {
            Arc::make_mut(&mut self.access).paused_groups.insert(range.id);
        }
        sharded.version += 1;
        Ok(range)
    }

    pub(super) fn stop_reshardings(&mut self, name: &GroupName) -> ChangeResult {
        let mut sharded = match self.sharded_named(name) {
            Some(sharded) => ShardedGroup::clone(sharded),
            None => self.require_sharded_of(self.require_group_named(name)?)?.clone(),
        };
        let (mut stopping, mut is_changed) = (Vec::new(), false);
        for resharding in &mut sharded.reshardings {
            if name.range_id().is_none_or(|range| resharding.involves(range)) {
                is_changed |= !mem::replace(&mut resharding.is_stopping, true);
                stopping.push(resharding.clone());
            }
        }
        self.sharded.insert(sharded);
        Ok((
            CatalogReply::Reshardings(stopping),
            is_changed.then(|| format!("resharding of {name} asked to stop")),
        ))
    }

    pub(super) fn finish_resharding(&mut self, end: &ReshardingEnd, time_ms: u64) -> ChangeResult {
        let mut sharded = self.require_sharded_of(self.require_group(end.source)?)?.clone();
        let is_match = |pending: &Resharding| (pending.number, pending.source) == (end.number, end.source);
        let Some(index) = sharded.reshardings.iter().position(is_match) else { return UNCHANGED };
        let resharding = sharded.reshardings.remove(index);
        let Resharding { source, target, is_manual, .. } = resharding;
        if let Some(border) = &end.border {
            move_border(
                &mut sharded,
                (source, target),
                border,
                end.generation,
                is_manual,
                self.level,
                time_ms,
            );
        }
        if sharded.range(target).is_none() {
            sharded.retired.push(RetiredRange { group: target, since_ms: time_ms });
        }
        // The cause may quote a key, which does not belong in the audit log.
        let outcome = if end.failure.is_some() { "failed" } else { "ended" };
        let description = describe_resharding(&sharded.record.name, &resharding);
        let audit_text = format!("{description} {outcome} after moving {} bytes", end.moved_bytes);
        let failure = end.failure.as_ref().map(|failure| FailureRecord {
            cause: truncate_text(&failure.cause, FAILURE_BYTES_MAX),
            ..*failure
        });
        sharded.finished.push(FinishedResharding {
            resharding,
            ended_ms: time_ms,
            moved_bytes: end.moved_bytes,
            failure,
        });
        sharded.finished.drain(..sharded.finished.len().saturating_sub(FINISHED_RESHARDINGS_MAX));
        sharded.version += 1;
        self.sharded.insert(sharded);
        self.advance_rollout_of(source, time_ms);
        Ok((CatalogReply::Acknowledged, Some(audit_text)))
    }

    pub(super) fn restore_border(
        &mut self,
        (source, target): (GroupId, GroupId),
        border: &Bytes,
        generation: u64,
        time_ms: u64,
    ) -> ChangeResult {
        let mut sharded = self.require_sharded_of(self.require_group(source)?)?.clone();
        let is_missing = sharded.range(source).is_some_and(|range| range.bounds.ends_above(border))
            && sharded.upper_neighbor(source).is_some_and(|above| above.group == target);
        if !is_missing || sharded.resharding_of(source).is_some() {
            return UNCHANGED;
        }
        move_border(&mut sharded, (source, target), border, generation, false, self.level, time_ms);
        sharded.version += 1;
        let audit_text =
            format!("bounds of range {} restored from its log", sharded.record.name.range(source));
        self.sharded.insert(sharded);
        self.advance_rollout_of(source, time_ms);
        Ok((CatalogReply::Acknowledged, Some(audit_text)))
    }

    pub(super) fn remove_range(&mut self, id: GroupId, time_ms: u64) -> ChangeResult {
        let Some(range) = self.group(id).filter(|range| range.phase.is_active()).cloned() else {
            return UNCHANGED;
        };
        let mut sharded = self.require_sharded_of(&range)?.clone();
        if sharded.owners().any(|owner| owner == id) {
            return Err(resharding_refused(&range.name, "it may still own keys"));
        }
        sharded.retired.retain(|retired| retired.group != id);
        self.drop_range(sharded, &range.name, time_ms);
        Ok((CatalogReply::Acknowledged, Some(format!("empty range {} deleted", range.name))))
    }

    /// Replaces a lost range with an empty one. The new range starts without bounds, and adopts those in the
    /// map, as a recovered range does.
    pub(super) fn replace_range(
        &mut self,
        name: &GroupName,
        nodes: &RangeNodes,
        time_ms: u64,
    ) -> ChangeResult {
        let lost = self.require_group_named(name)?.clone();
        let mut sharded = self.require_sharded_of(&lost)?.clone();
        if !lost.phase.is_active() {
            return Err(resharding_refused(name, "it is deleted or being imported"));
        }
        let range = self.add_range(&mut sharded, &lost, nodes, 1, time_ms)?;
        for resharding in sharded.reshardings.iter_mut().filter(|resharding| resharding.involves(lost.id)) {
            resharding.is_stopping = true;
            *(if resharding.source == lost.id { &mut resharding.source } else { &mut resharding.target }) =
                range.id;
        }
        for entry in sharded.ranges.iter_mut().filter(|entry| entry.group == lost.id) {
            (entry.group, entry.generation) = (range.id, entry.generation.saturating_add(1));
        }
        for retired in sharded.retired.iter_mut().filter(|retired| retired.group == lost.id) {
            retired.group = range.id;
        }
        self.drop_range(sharded, name, time_ms);
        let audit_text = format!("range {name} replaced by the empty range {}; its data is lost", range.name);
        Ok((CatalogReply::Group(range), Some(audit_text)))
    }

    /// Stores a sharded group that no longer refers to this range, and purges the range.
    fn drop_range(&mut self, mut sharded: ShardedGroup, range: &GroupName, time_ms: u64) {
        sharded.version += 1;
        sharded.removed_count += 1;
        let first = sharded.ranges[0].group;
        self.sharded.insert(sharded);
        self.purge(range, time_ms);
        self.advance_rollout_of(first, time_ms);
    }

    fn require_sharded_of(&self, range: &Group) -> Result<&ShardedGroup, CatalogError> {
        self.sharded_of(range)
            .map(Arc::as_ref)
            .ok_or_else(|| resharding_refused(&range.name, "it is not sharded"))
    }
}

/// Assigns the source's positions from `border` on to the target, which is either new or its upper neighbor.
fn move_border(
    sharded: &mut ShardedGroup,
    (source, target): (GroupId, GroupId),
    border: &Bytes,
    generation: u64,
    is_manual: bool,
    level: Level,
    time_ms: u64,
) {
    let ranges = &mut sharded.ranges;
    let shrinks = |range: &Range| range.group == source && range.bounds.ends_above(border);
    let Some(index) = ranges.iter().position(shrinks) else { return };
    let is_new_border = ranges.get(index + 1).is_none_or(|above| above.group != target);
    if is_new_border {
        ranges.insert(index + 1, Range { group: target, ..ranges[index].clone() });
    }
    let [lower, upper, ..] = &mut ranges[index..] else { return };
    let border = border.max(&lower.bounds.start).clone();
    (lower.bounds.end, upper.bounds.start) = (Some(border.clone()), border);
    lower.generation = generation.max(lower.generation.saturating_add(1));
    upper.generation = lower.generation.max(upper.generation.saturating_add(1));
    // A border that only moves, as in an unfinished merge, keeps its origin. Earlier releases overwrite it.
    if is_new_border || level < Level::RELEASE_0_5 {
        upper.is_manual = is_manual;
    }
    if lower.bounds.is_empty() {
        upper.is_manual = lower.is_manual;
        ranges.remove(index);
        sharded.retired.push(RetiredRange { group: source, since_ms: time_ms });
    }
}

fn describe_resharding(name: &GroupName, resharding: &Resharding) -> String {
    let kind = if resharding.goal == ReshardingGoal::Merge { "merge" } else { "split" };
    format!("{kind} of range {} into {}", name.range(resharding.source), name.range(resharding.target))
}
