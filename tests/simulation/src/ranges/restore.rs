//! Checks the restore planner on the logs of a run, as if each had been archived with a different lag.

use super::{KEYS, key};
use crate::{checks::Invariant, cluster::Simulation};
use quorate_backup_plan::cut::{self, Cut, KeyOwnership, Timeline, TimelineStep};
use quorate_replica::ports::AppliedPoint;
use quorate_types::{GroupId, Partitioning};
use std::collections::{BTreeMap, BTreeSet};

const RESTORES: u64 = 100;
/// The longest lag of an archived log, in entries of all ranges.
pub(super) const LAG_ENTRIES_MAX: u64 = 150;

/// An entry of a range, and the keys that it incremented.
pub(super) struct RecordedEntry {
    pub(super) range: GroupId,
    pub(super) index: u64,
    pub(super) keys: Vec<String>,
}

impl Simulation {
    pub(crate) fn check_range_restores(&mut self) {
        // Skips runs with a recovery, because a recovery starts a new history in the archive. The check
        // also needs the increments of counters, which the messages scenario lacks.
        let Some(sharded) =
            self.ranges.sharded().filter(|_| self.coverage.majorities_lost == 0 && !self.has_messages())
        else {
            return;
        };
        let ranges: BTreeSet<_> = self.ranges.entries.iter().map(|entry| entry.range).collect();
        for _ in 0..RESTORES {
            let moment = self.ranges.random.below(self.ranges.entries.len() as u64);
            let timelines =
                ranges.iter().filter_map(|&range| Some((range, self.archived_timeline(range, moment)?)));
            let timelines: BTreeMap<_, _> = timelines.collect();
            let cut = cut::latest(timelines.clone());
            if !cut.as_ref().is_some_and(|cut| self.is_consistent(cut, sharded.partitioning)) {
                return self
                    .checks
                    .violate(Invariant::Restorable, format!("{timelines:?} are restored as {cut:?}"));
            }
            self.coverage.restores_truncated +=
                u64::from(cut.is_some_and(|cut| cut.omitted_from_ms.is_some()));
        }
    }

    /// Returns a range's log up to a random point before `moment`, which is a position in the entries of all
    /// ranges.
    fn archived_timeline(&mut self, range: GroupId, moment: u64) -> Option<Timeline> {
        let end = usize::try_from(moment.saturating_sub(self.ranges.random.below(LAG_ENTRIES_MAX))).ok()?;
        let last = self.ranges.entries[..end].iter().rfind(|entry| entry.range == range);
        self.timeline_up_to(range, last.map_or(AppliedPoint::FIRST, |entry| entry.index))
    }

    pub(super) fn timeline_up_to(&self, range: GroupId, last: u64) -> Option<Timeline> {
        let mut points = self.checks.points(range);
        let (initial, mut steps) =
            (KeyOwnership::from_range_state(points.next()?.range.as_deref()), Vec::<TimelineStep>::new());
        for point in points.take_while(|point| point.index <= last) {
            let current = KeyOwnership::from_range_state(point.range.as_deref());
            if current != *steps.last().map_or(&initial, |step| &step.ownership) {
                steps.push(TimelineStep { index: point.index, time_ms: point.time_ms, ownership: current });
            }
        }
        Some(Timeline { initial, steps, last })
    }

    /// Returns whether each key is in exactly one restored range, and the restored entries form a prefix of
    /// the key's history.
    fn is_consistent(&self, cut: &Cut, partitioning: Partitioning) -> bool {
        let is_omitted = |entry: &RecordedEntry| {
            !cut.ranges.iter().any(|restored| restored.group == entry.range && entry.index <= restored.index)
        };
        (0..KEYS).map(key).all(|key| {
            let position = partitioning.position(key.as_bytes());
            let history = self.ranges.entries.iter().filter(|entry| entry.keys.contains(&key));
            cut.ranges.iter().filter(|restored| restored.bounds.contains(&position)).count() == 1
                && history.map(is_omitted).is_sorted()
        })
    }
}
