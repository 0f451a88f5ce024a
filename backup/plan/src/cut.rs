//! Finds a consistent cut of a sharded group: one index in each range's log, such that the restored ranges
//! hold every key exactly once.
//!
//! Logs are archived independently, so their ends can disagree about a slice of keys that was moving between
//! ranges. If the source has settled a slice that the target has not adopted, its keys are missing. If the
//! target has adopted a slice that the source has not released, they exist twice. In both cases one log
//! contains an entry whose cause is missing from the other, and is truncated before that entry.

pub mod joint;
#[cfg(test)]
mod tests;

use crate::Target;
use quorate_types::{Bounds, GroupId, RangeState, SliceId};
use std::collections::BTreeMap;

/// The keys for which a range stores state at one log index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyOwnership {
    /// The keys that the range serves.
    pub bounds: Bounds,
    /// The target range and the bounds of a slice that is released but not yet settled.
    pub outgoing: Option<(GroupId, Bounds)>,
    /// The log time at which the outgoing slice was released, or 0 if there is none.
    pub released_ms: u64,
    /// The generation of the bounds, which orders the successive owners of a key.
    pub generation: u64,
    /// The ID of the outgoing slice, or else of the last slice that the range adopted or refused.
    pub slice: Option<SliceId>,
}

impl KeyOwnership {
    /// Extracts the ownership from a range's state. A group that is not sharded yet (`None`) owns all keys.
    #[must_use]
    pub fn from_range_state(range: Option<&RangeState>) -> Self {
        range.map_or_else(Self::default, |range| Self {
            bounds: range.bounds.clone(),
            outgoing: range.outgoing.as_ref().map(|slice| (slice.target, slice.bounds.clone())),
            released_ms: range.outgoing.as_ref().map_or(0, |slice| slice.time_ms),
            generation: range.generation,
            slice: range
                .outgoing
                .as_ref()
                .map(|slice| slice.id)
                .or(range.last_verdict.as_ref().map(|(id, _)| *id)),
        })
    }

    /// Returns the bounds that the range would have after taking its outgoing slice back.
    fn bounds_with_outgoing(&self) -> Bounds {
        match &self.outgoing {
            None => self.bounds.clone(),
            Some((_, slice)) if self.bounds.is_empty() => slice.clone(),
            Some((_, slice)) => Bounds { start: self.bounds.start.clone(), end: slice.end.clone() },
        }
    }
}

/// A log entry that changed which keys a range owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineStep {
    pub index: u64,
    /// The entry's log time.
    pub time_ms: u64,
    /// The ownership after the entry.
    pub ownership: KeyOwnership,
}

/// The changes of a range's key ownership, from a base up to the last index that may be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// The ownership in the base.
    pub initial: KeyOwnership,
    /// The later changes, in order.
    pub steps: Vec<TimelineStep>,
    /// The last index that may be restored.
    pub last: u64,
}

impl Timeline {
    /// Returns the ownership after the first `steps` steps.
    fn ownership_after(&self, steps: usize) -> &KeyOwnership {
        self.steps[..steps].last().map_or(&self.initial, |step| &step.ownership)
    }

    fn ownership_at(&self, index: u64) -> &KeyOwnership {
        self.ownership_after(self.steps.partition_point(|step| step.index <= index))
    }

    fn current(&self) -> &KeyOwnership {
        self.ownership_after(self.steps.len())
    }

    /// Returns the index of the step in which the range last gained `position` (if `is_gain`) or lost it.
    /// Returns `None` if there is no such step, or if the change was later reversed.
    fn last_change(&self, position: &[u8], is_gain: bool) -> Option<usize> {
        let holds = |steps| self.ownership_after(steps).bounds_with_outgoing().contains(position);
        let current = self.steps.len();
        (0..current).rfind(|steps| holds(*steps) != is_gain).filter(|_| holds(current) == is_gain)
    }
}

/// One range of a [`Cut`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CutRange {
    /// The range's group ID.
    pub group: GroupId,
    /// The index of the last entry to restore.
    pub index: u64,
    /// The bounds of the restored range, which may be empty.
    pub bounds: Bounds,
    /// Whether the range must take its outgoing slice back, because the target has not adopted it.
    pub returns_outgoing: bool,
}

/// A state of a sharded group in which every key is in exactly one range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The ranges in key order, followed by those without keys.
    pub ranges: Vec<CutRange>,
    /// The log time of the earliest entry that had to be excluded; `None` if no log was truncated.
    pub omitted_from_ms: Option<u64>,
}

impl Cut {
    /// Returns the time up to which this cut of `timelines`, which are archived up to `archived_ms`, has every
    /// acknowledged command. Returns `None` if `target` is an exact time that needs a missing range.
    #[must_use]
    pub fn complete_until_ms(
        &self,
        timelines: &BTreeMap<GroupId, Timeline>,
        archived_ms: u64,
        target: Target,
    ) -> Option<u64> {
        // A range without a timeline may have adopted a slice, and accepted commands, at any time after the release.
        let releases = self.ranges.iter().filter_map(|range| {
            let ownership = timelines.get(&range.group)?.ownership_at(range.index);
            let (receiver, _) = ownership.outgoing.as_ref()?;
            (!timelines.contains_key(receiver)).then_some(ownership.released_ms)
        });
        let unknown_from_ms = releases.min();
        if unknown_from_ms.is_some() && matches!(target, Target::Time(_)) {
            return None;
        }
        [Some(archived_ms), self.omitted_from_ms, unknown_from_ms].into_iter().flatten().min()
    }
}

/// Finds the latest consistent cut. Returns `None` if a range is missing, or if the logs do not reach a
/// common state.
#[must_use]
pub fn latest(mut timelines: BTreeMap<GroupId, Timeline>) -> Option<Cut> {
    let mut omitted_from_ms = None;
    loop {
        let ranges = ranges(&timelines);
        let (group, step) = if let Some((position, is_overlap)) = first_gap_or_overlap(&ranges) {
            // For an overlap, drop the newest step that gained the position, and for a gap the newest step
            // that lost it. The matching step is missing from the other range's log.
            timelines
                .iter()
                .filter_map(|(group, timeline)| Some((*group, timeline.last_change(position, is_overlap)?)))
                .max_by_key(|(group, step)| timelines[group].steps[*step].ownership.generation)?
        } else if let Some(settlement) = unadopted_settlement(&timelines) {
            settlement
        } else {
            return Some(Cut { ranges, omitted_from_ms });
        };
        let timeline = timelines.get_mut(&group)?;
        let TimelineStep { index, time_ms, .. } = timeline.steps[step];
        timeline.steps.truncate(step);
        timeline.last = index.saturating_sub(1);
        omitted_from_ms = Some(time_ms.min(omitted_from_ms.unwrap_or(u64::MAX)));
    }
}

/// Finds a step that settles a slice although the target's log ends before the adoption. If a third range has
/// since taken the keys from that target, they are covered, but the events emitted for them in between would
/// be missing.
fn unadopted_settlement(timelines: &BTreeMap<GroupId, Timeline>) -> Option<(GroupId, usize)> {
    timelines.iter().find_map(|(&group, timeline)| {
        (0..timeline.steps.len()).find_map(|step| {
            let (target, slice) = timeline.ownership_after(step).outgoing.as_ref()?;
            // A range's lower bound never rises, so the target's bound proves an adoption even if the target
            // has since released the keys.
            let target = timelines.get(target)?.current();
            let is_adopted = target.generation > 0 && target.bounds.start <= slice.start;
            let holds = |later: &TimelineStep| later.ownership.bounds_with_outgoing().contains(&slice.start);
            (!is_adopted && !timeline.steps[step..].iter().any(holds)).then_some((group, step))
        })
    })
}

fn ranges(timelines: &BTreeMap<GroupId, Timeline>) -> Vec<CutRange> {
    let is_adopted = |(target, slice): &(GroupId, Bounds), id| {
        timelines.get(target).is_some_and(|target| {
            // The target may have refused this slice, and adopted the same keys in a later slice.
            let gain = target.last_change(&slice.start, true);
            target.current().bounds_with_outgoing().contains(&slice.start)
                && gain.is_none_or(|step| target.steps[step].ownership.slice == id)
        })
    };
    let ranges = timelines.iter().map(|(&group, timeline)| {
        let ownership = timeline.current();
        let returns_outgoing =
            ownership.outgoing.as_ref().is_some_and(|outgoing| !is_adopted(outgoing, ownership.slice));
        let bounds =
            if returns_outgoing { ownership.bounds_with_outgoing() } else { ownership.bounds.clone() };
        CutRange { group, index: timeline.last, bounds, returns_outgoing }
    });
    let mut ranges: Vec<_> = ranges.collect();
    ranges.sort_by_key(|range| (range.bounds.is_empty(), range.bounds.start.clone()));
    ranges
}

/// Returns the lowest position that is not in exactly one range, with `true` for an overlap and `false` for a
/// gap.
fn first_gap_or_overlap(ranges: &[CutRange]) -> Option<(&[u8], bool)> {
    let mut next: Option<&[u8]> = Some(&[]);
    for Bounds { start, end } in ranges.iter().map(|range| &range.bounds).filter(|bounds| !bounds.is_empty())
    {
        match next {
            Some(expected) if expected == &start[..] => next = end.as_deref(),
            Some(expected) if expected < &start[..] => break,
            _ => return Some((start, true)),
        }
    }
    next.map(|position| (position, false))
}
