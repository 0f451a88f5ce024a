//! Chooses one index in each range's log, so that the restored ranges hold every key exactly once.
//!
//! Logs are archived independently, so their ends can disagree about a slice. If the source has settled a slice that the
//! target has not adopted, its keys are missing. If the target has adopted a slice that the source has not released, they
//! exist twice. Either way one log is ahead of its cause, and is cut before the offending entry.

#[cfg(test)]
mod tests;

use quorate_types::{Bounds, GroupId, RangeState, SliceId};
use std::collections::BTreeMap;

/// The keys whose state a range has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holding {
    /// The keys that the range serves.
    pub bounds: Bounds,
    /// The target and the keys of a slice that is released but not settled.
    pub outgoing: Option<(GroupId, Bounds)>,
    /// Orders the successive holders of a key.
    pub generation: u64,
    /// The outgoing slice, or else the last one on which the range decided.
    pub slice: Option<SliceId>,
}

impl Holding {
    /// The holding of a range. A group that is not sharded yet holds all keys.
    #[must_use]
    pub fn of(range: Option<&RangeState>) -> Self {
        range.map_or_else(Self::default, |range| Self {
            bounds: range.bounds.clone(),
            outgoing: range.outgoing.as_ref().map(|slice| (slice.target, slice.bounds.clone())),
            generation: range.generation,
            slice: range
                .outgoing
                .as_ref()
                .map(|slice| slice.id)
                .or(range.last_verdict.as_ref().map(|(id, _)| *id)),
        })
    }

    /// The bounds after taking the outgoing slice back.
    fn with_outgoing(&self) -> Bounds {
        match &self.outgoing {
            None => self.bounds.clone(),
            Some((_, slice)) if self.bounds.is_empty() => slice.clone(),
            Some((_, slice)) => Bounds { start: self.bounds.start.clone(), end: slice.end.clone() },
        }
    }
}

/// An entry that changed a range's holding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The entry's index.
    pub index: u64,
    /// The entry's log time.
    pub time_ms: u64,
    /// The holding after the entry.
    pub holding: Holding,
}

/// A range's holdings from a base up to the last index that may be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// The holding in the base.
    pub initial: Holding,
    /// The later changes, in order.
    pub steps: Vec<Step>,
    /// The last index.
    pub last: u64,
}

impl Timeline {
    /// The holding after this many steps.
    fn after(&self, steps: usize) -> &Holding {
        self.steps[..steps].last().map_or(&self.initial, |step| &step.holding)
    }

    fn current(&self) -> &Holding {
        self.after(self.steps.len())
    }

    /// The last step by which the range gained a position, or else lost it.
    fn last_change(&self, position: &[u8], is_gain: bool) -> Option<usize> {
        let holds = |steps| self.after(steps).with_outgoing().contains(position);
        let current = self.steps.len();
        (0..current).rfind(|steps| holds(*steps) != is_gain).filter(|_| holds(current) == is_gain)
    }
}

/// One range of a [`Cut`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The range.
    pub group: GroupId,
    /// The last entry to include.
    pub index: u64,
    /// The keys of the restored range. They may be empty.
    pub bounds: Bounds,
    /// Whether the range must take its outgoing slice back, because the target has not adopted it.
    pub returns_outgoing: bool,
}

/// A state of a sharded group in which every key is in exactly one range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The ranges in key order, followed by those without keys.
    pub pieces: Vec<Piece>,
    /// The time of the earliest entry that had to be left out.
    pub omitted_from_ms: Option<u64>,
}

/// Finds the latest cut. Returns `None` if a range is missing, or if the logs do not reach a common state.
#[must_use]
pub fn latest(mut timelines: BTreeMap<GroupId, Timeline>) -> Option<Cut> {
    let mut omitted_from_ms = None;
    loop {
        let pieces = pieces(&timelines);
        let (group, step) = if let Some((position, is_overlap)) = first_fault(&pieces) {
            // The newest change of the position's holder is the one whose cause is missing.
            timelines
                .iter()
                .filter_map(|(group, timeline)| Some((*group, timeline.last_change(position, is_overlap)?)))
                .max_by_key(|(group, step)| timelines[group].steps[*step].holding.generation)?
        } else if let Some(settlement) = unadopted_settlement(&timelines) {
            settlement
        } else {
            return Some(Cut { pieces, omitted_from_ms });
        };
        let timeline = timelines.get_mut(&group)?;
        let Step { index, time_ms, .. } = timeline.steps[step];
        timeline.steps.truncate(step);
        timeline.last = index.saturating_sub(1);
        omitted_from_ms = Some(time_ms.min(omitted_from_ms.unwrap_or(u64::MAX)));
    }
}

/// A step that settles a slice whose target's log ends before the adoption. If a third range has taken the keys from
/// that target, they are covered, but the events that they emitted in between would be missing.
fn unadopted_settlement(timelines: &BTreeMap<GroupId, Timeline>) -> Option<(GroupId, usize)> {
    timelines.iter().find_map(|(&group, timeline)| {
        (0..timeline.steps.len()).find_map(|step| {
            let (target, slice) = timeline.after(step).outgoing.as_ref()?;
            // A range's start never rises, so it shows an adoption even after the keys have left again.
            let target = timelines.get(target)?.current();
            let is_adopted = target.generation > 0 && target.bounds.start <= slice.start;
            let holds = |later: &Step| later.holding.with_outgoing().contains(&slice.start);
            (!is_adopted && !timeline.steps[step..].iter().any(holds)).then_some((group, step))
        })
    })
}

fn pieces(timelines: &BTreeMap<GroupId, Timeline>) -> Vec<Piece> {
    let is_adopted = |(target, slice): &(GroupId, Bounds), id| {
        timelines.get(target).is_some_and(|target| {
            // The target may have refused this slice, and adopted the same keys in a later one.
            let gain = target.last_change(&slice.start, true);
            target.current().with_outgoing().contains(&slice.start)
                && gain.is_none_or(|step| target.steps[step].holding.slice == id)
        })
    };
    let pieces = timelines.iter().map(|(&group, timeline)| {
        let holding = timeline.current();
        let returns_outgoing =
            holding.outgoing.as_ref().is_some_and(|outgoing| !is_adopted(outgoing, holding.slice));
        let bounds = if returns_outgoing { holding.with_outgoing() } else { holding.bounds.clone() };
        Piece { group, index: timeline.last, bounds, returns_outgoing }
    });
    let mut pieces: Vec<_> = pieces.collect();
    pieces.sort_by_key(|piece| (piece.bounds.is_empty(), piece.bounds.start.clone()));
    pieces
}

/// The lowest position that is not in exactly one piece, and whether it is in several.
fn first_fault(pieces: &[Piece]) -> Option<(&[u8], bool)> {
    let mut next: Option<&[u8]> = Some(&[]);
    for Bounds { start, end } in pieces.iter().map(|piece| &piece.bounds).filter(|bounds| !bounds.is_empty())
    {
        match next {
            Some(expected) if expected == &start[..] => next = end.as_deref(),
            Some(expected) if expected < &start[..] => break,
            _ => return Some((start, true)),
        }
    }
    next.map(|position| (position, false))
}
