//! Drives a split or a merge from the source range. For each slice, the source releases the keys, the target
//! adopts or refuses them, and the source records that verdict (settles the slice). Finally, the source
//! reports the result to the catalog.

use super::{Facts, Inheritance, RangeContext, Resharder, Step};
use crate::{placement::priorities, planted::planted};
use bytes::Bytes;
use quorate_catalog::{Change, FailureRecord, RangeChange, Resharding, ReshardingEnd, ReshardingGoal};
use quorate_replica::{RangeOrder, Release};
use quorate_types::{Level, ReshardingFailure, ReshardingProgress, Slice, Verdict};
use std::time::Duration;

/// The longest delay between two slices. The duration of a slice that waited for an election does not reflect
/// the load.
const SLICE_DELAY_MAX: Duration = Duration::from_secs(1);
/// A slice is requested at no more than `1 / SLICE_LIMIT_DIVISOR` of `changed_bytes_per_migration_max`, so
/// that only a large key can make it exceed that limit.
const SLICE_LIMIT_DIVISOR: u64 = 8;
/// A split by size ends when less than `1 / GOAL_TOLERANCE_DIVISOR` of its goal is left, because slices are
/// only roughly as large as requested.
const GOAL_TOLERANCE_DIVISOR: u64 = 16;

impl RangeContext<'_> {
    fn progress(&self, resharding: &Resharding) -> Option<&ReshardingProgress> {
        Some(&self.range.progress).filter(|progress| progress.resharding == resharding.number)
    }

    /// Returns whether the range's own bounds can be trusted. They cannot after a recovery or a replacement.
    fn is_intact(&self, resharding: &Resharding) -> bool {
        let matches_map =
            || self.sharded.range(resharding.source).is_some_and(|entry| entry.bounds == self.range.bounds);
        !self.facts.applied.is_fenced() && (self.progress(resharding).is_some() || matches_map())
    }

    /// Returns the `Release` control entry for the next slice, or `None` if the resharding should end.
    fn next_release(&self, resharding: &Resharding) -> Option<Release> {
        let slice = self.range.next_slice(resharding.number).filter(|_| !resharding.is_stopping)?;
        let limit = self.facts.catalog.group(resharding.source)?.limits.changed_bytes_per_migration_max;
        let slice_bytes = u32::try_from(limit / SLICE_LIMIT_DIVISOR)
            .unwrap_or(u32::MAX)
            .min(self.facts.move_rate.slice_bytes);
        let bounds = &self.range.bounds;
        let (floor, bytes) = match &resharding.goal {
            ReshardingGoal::At(position) => (position, slice_bytes),
            ReshardingGoal::Merge => (&bounds.start, slice_bytes),
            ReshardingGoal::Bytes(goal) => {
                let moved = self.progress(resharding).map_or(0, |progress| progress.bytes);
                let remaining =
                    goal.checked_sub(moved).filter(|remaining| *remaining > goal / GOAL_TOLERANCE_DIVISOR)?;
                (&bounds.start, u32::try_from(remaining).unwrap_or(u32::MAX).min(slice_bytes))
            }
        };
        let (target, may_empty) = (resharding.target, resharding.goal == ReshardingGoal::Merge);
        let is_exempt = self.facts.catalog.level() >= Level::RELEASE_0_4;
        bounds.ends_above(floor).then(|| Release {
            slice,
            target,
            floor: floor.clone(),
            bytes,
            may_empty,
            is_exempt,
            relaxes_timers: self.facts.catalog.level() >= Level::RELEASE_0_5,
        })
    }

    /// Returns the settings in this range's log that the target of a split lacks, if any.
    fn inheritance(&self, resharding: &Resharding) -> Option<Inheritance> {
        let Facts { catalog, applied, .. } = *self.facts;
        let is_due = resharding.goal != ReshardingGoal::Merge
            && self.progress(resharding).is_none()
            && catalog.level() >= Level::RELEASE_0_4;
        let target = catalog.group(resharding.target).filter(|_| is_due)?;
        let mut priorities = priorities(&applied.configuration);
        priorities.retain(|(node, _)| target.replica_on(*node).is_some());
        let freeze_after_traps = applied.poison.freeze_after;
        (freeze_after_traps != target.freeze_after_traps || !priorities.is_empty()).then_some(Inheritance {
            target: target.id,
            freeze_after_traps,
            priorities,
        })
    }

    fn finish(
        &self,
        resharding: &Resharding,
        border: Option<Bytes>,
        generation: u64,
        failure: Option<FailureRecord>,
    ) -> Step {
        let Resharding { source, number, .. } = *resharding;
        let moved_bytes = self.progress(resharding).map_or(0, |progress| progress.bytes);
        let end = ReshardingEnd { source, number, border, generation, moved_bytes, failure };
        Step::Change(Change::Ranges(RangeChange::Finish(end)))
    }
}

impl Resharder {
    /// Sends the outgoing slice until the target has adopted or refused it, and then records that verdict in
    /// this range.
    pub(super) fn deliver(&mut self, context: &RangeContext<'_>, slice: &Slice) -> Step {
        let settle = |verdict| context.order(RangeOrder::Settle { slice: slice.id, verdict });
        let has_timed_out = self.peer == Some((slice.target, None));
        if context.facts.catalog.was_deleted(slice.target)
            || (has_timed_out && planted!(ReclaimSliceOnTimeout))
        {
            return self
                .refresh(context)
                .filter(|_| !planted!(ReclaimSliceOnTimeout))
                .unwrap_or_else(|| settle(Verdict::Refused("it no longer exists".to_owned())));
        }
        let target = self.state_of(slice.target);
        if let Some(verdict) = target.and_then(|target| target.verdict_on(slice)) {
            return settle(verdict);
        }
        // Without a reply, query the target first: it may already have the slice, or be unable to adopt it.
        let part =
            target.and_then(|target| context.facts.applied.outgoing_part(target.received_bytes(slice.id)));
        Step::Call { group: slice.target, order: part.map(RangeOrder::Adopt) }
    }

    /// Releases the next slice, or ends the resharding.
    pub(super) fn advance(
        &mut self,
        now: Duration,
        context: &RangeContext<'_>,
        resharding: &Resharding,
    ) -> Step {
        if !context.is_intact(resharding) {
            return self.refresh(context).unwrap_or_else(|| self.abandon(context, resharding));
        }
        let released_at = self.released_at.take();
        let Some(release) = context.next_release(resharding) else {
            return self.end(context, resharding);
        };
        let percent = context.facts.move_rate.time_percent.clamp(1, 100);
        if let Some(released_at) = released_at.filter(|_| percent < 100) {
            return Step::Wait(
                (now.saturating_sub(released_at) * (100 - percent) / percent).min(SLICE_DELAY_MAX),
            );
        }
        // A slice's keys are unavailable until it is adopted, so the target must be known to work.
        if self.state_of(resharding.target).is_none() {
            return Step::Call { group: resharding.target, order: None };
        }
        if let Some(inheritance) =
            context.inheritance(resharding).filter(|_| self.initialized_target != Some(resharding.target))
        {
            return Step::Inherit(inheritance);
        }
        self.released_at = Some(now);
        context.order(RangeOrder::Release(release))
    }

    fn end(&mut self, context: &RangeContext<'_>, resharding: &Resharding) -> Step {
        let (range, close) = (context.range, RangeOrder::Close { resharding: resharding.number });
        if range.closed_through < resharding.number {
            return context.order(close);
        }
        // A lost target must not block stopping the resharding, so only one attempt is made to close it. A
        // target that misses the `Close` entry closes the resharding itself.
        if self.closed_at_target < resharding.number {
            self.closed_at_target = resharding.number;
            return Step::Call { group: resharding.target, order: Some(close) };
        }
        let failure = context.progress(resharding).and_then(|progress| match progress.failure.as_ref()? {
            // The range was smaller than estimated, but has been split.
            ReshardingFailure::Indivisible if progress.bytes > 0 => None,
            failure => {
                let is_key_too_large = matches!(failure, ReshardingFailure::KeyTooLarge { .. });
                Some(FailureRecord { is_key_too_large, cause: failure.to_string() })
            }
        });
        context.finish(resharding, range.bounds.end.clone(), range.generation, failure)
    }

    /// Ends a resharding of which the source has lost track. Once the target has closed the resharding, the
    /// target's start is the new border.
    fn abandon(&self, context: &RangeContext<'_>, resharding: &Resharding) -> Step {
        let Resharding { target, number, .. } = *resharding;
        let Some(closed) = self.state_of(target).filter(|target| target.closed_through >= number) else {
            return Step::Call { group: target, order: Some(RangeOrder::Close { resharding: number }) };
        };
        let border = (!closed.bounds.is_empty()).then(|| closed.bounds.start.clone());
        let reason = "the source range was recovered or replaced".to_owned();
        context.finish(
            resharding,
            border,
            closed.generation,
            Some(FailureRecord { is_key_too_large: false, cause: reason }),
        )
    }
}
