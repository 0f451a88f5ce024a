//! Computes the restorable ranges of one history (one group's log in one epoch) from its archived objects.

use crate::{BaseName, HistoryId, HistoryPart, LogName, Mark, Target};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// The archived objects of one history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    pub id: HistoryId,
    /// The bases, ordered by index.
    pub bases: BTreeSet<BaseName>,
    /// The log objects, ordered by first index. In a [summary](Self::is_summary), one name can stand for many
    /// objects.
    pub logs: BTreeSet<LogName>,
    /// The progress marks, ordered by index. Each extends a restorable range in time.
    pub marks: BTreeSet<Mark>,
    /// The [marks of `--local` backups](HistoryPart::LocalMark), which do not extend a restorable range in
    /// time.
    pub(crate) local_marks: BTreeSet<Mark>,
    /// Whether the group has sent or received messages, so that a restore must align it with its partners.
    pub uses_messages: bool,
    /// The total size of all objects.
    pub stored_bytes: u64,
    /// The start times of the backups that uploaded chunks. There are too many chunks to track them by name.
    pub(crate) chunk_times: BTreeSet<u64>,
    pub(crate) has_retired_manifest: bool,
    /// For a range of a sharded group, the time intervals in which its archiving lagged behind that of the
    /// other ranges. Each interval comes from one backup service record, and runs from this range's mark to
    /// the group's newest mark.
    pub(crate) lag_intervals: BTreeSet<(u64, u64)>,
    /// In a summary, the last of the log objects whose names were merged.
    pub(crate) last_merged: Option<LogName>,
}

/// A span of a history in which every index and every time can be restored. All bounds are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorableRange {
    /// The first index, which is always the index of a base.
    pub first: u64,
    pub last: u64,
    /// The earliest restorable time.
    pub from_ms: u64,
    /// The latest restorable time.
    pub until_ms: u64,
}

impl RestorableRange {
    /// Returns the distance to the target, in entries or milliseconds; 0 if the range covers the target.
    #[must_use]
    pub fn distance(&self, target: Target) -> u64 {
        let (low, value, high) = match target {
            Target::Latest => return 0,
            Target::Time(time) => (self.from_ms, time, self.until_ms),
            Target::Before(time) => (self.from_ms, time, u64::MAX),
            Target::Index(index) => (self.first, index, self.last),
        };
        low.saturating_sub(value).max(value.saturating_sub(high))
    }
}

impl History {
    #[must_use]
    pub fn new(id: HistoryId) -> Self {
        Self {
            id,
            bases: BTreeSet::new(),
            logs: BTreeSet::new(),
            marks: BTreeSet::new(),
            local_marks: BTreeSet::new(),
            uses_messages: false,
            stored_bytes: 0,
            chunk_times: BTreeSet::new(),
            has_retired_manifest: false,
            lag_intervals: BTreeSet::new(),
            last_merged: None,
        }
    }

    /// Records a listed object of `bytes` bytes.
    pub fn add(&mut self, part: HistoryPart, bytes: u64) {
        self.stored_bytes = self.stored_bytes.saturating_add(bytes);
        match part {
            HistoryPart::Base(base) => _ = self.bases.insert(base),
            HistoryPart::Log(log) => _ = self.logs.insert(log),
            HistoryPart::Mark(mark) => _ = self.marks.insert(mark),
            HistoryPart::LocalMark(mark) => _ = self.local_marks.insert(mark),
            HistoryPart::Chunk(chunk) => _ = self.chunk_times.insert(chunk.taken_ms),
            HistoryPart::MessagesFlag => self.uses_messages = true,
            HistoryPart::Retired { .. } => self.has_retired_manifest = true,
        }
    }

    /// Returns the object names of all marks, including local marks.
    #[must_use]
    pub fn mark_parts(&self) -> Vec<HistoryPart> {
        let local = self.local_marks.iter().copied().map(HistoryPart::LocalMark);
        self.marks.iter().copied().map(HistoryPart::Mark).chain(local).collect()
    }

    /// Whether the history contains only leftovers of unfinished or expired backups.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.expected_indexes().next().is_none()
    }

    /// The restorable ranges, in order. Within a range, the log is complete.
    #[must_use]
    pub fn ranges(&self) -> Vec<RestorableRange> {
        let mut ranges: Vec<RestorableRange> = Vec::new();
        let mut logs = self.logs.iter().peekable();
        for base in &self.bases {
            if ranges.last().is_some_and(|range| base.index <= range.last) {
                continue;
            }
            let mut range = RestorableRange {
                first: base.index,
                last: base.index,
                from_ms: base.time_ms,
                until_ms: base.time_ms,
            };
            while let Some(log) = logs.next_if(|log| log.first <= range.last + 1) {
                range.last = range.last.max(log.last);
                range.until_ms = range.until_ms.max(log.time_ms);
            }
            let marks =
                Mark { index: range.first, time_ms: 0 }..=Mark { index: range.last, time_ms: u64::MAX };
            range.until_ms = self.marks.range(marks).map(|mark| mark.time_ms).fold(range.until_ms, u64::max);
            ranges.push(range);
        }
        ranges
    }

    /// The range that contains `index`.
    #[must_use]
    pub fn range_of(&self, index: u64) -> Option<RestorableRange> {
        self.ranges().into_iter().find(|range| (range.first..=range.last).contains(&index))
    }

    /// The base with the shortest replay to `index`; `None` if the index cannot be restored.
    #[must_use]
    pub fn base_for(&self, index: u64) -> Option<BaseName> {
        self.range_of(index)?;
        self.bases.iter().rfind(|base| base.index <= index).copied()
    }

    /// Returns the base to use if `damaged` cannot be read: the previous base, provided that the log connects
    /// the two.
    #[must_use]
    pub fn fallback_base(&self, damaged: BaseName) -> Option<BaseName> {
        let range = self.range_of(damaged.index)?;
        self.bases.range(..damaged).next_back().filter(|base| base.index >= range.first).copied()
    }

    /// Returns the most recently taken base.
    #[must_use]
    pub fn newest_base(&self) -> Option<BaseName> {
        self.bases.iter().max_by_key(|base| base.taken_ms).copied()
    }

    /// Returns the smallest set of log objects that holds the entries `first..=last`, in order.
    ///
    /// # Errors
    /// Returns the first index that no object holds.
    pub fn logs_for(&self, first: u64, last: u64) -> Result<Vec<LogName>, u64> {
        let (mut chosen, mut next) = (Vec::new(), first);
        let mut logs = self.logs.iter().peekable();
        while next <= last {
            let candidates = std::iter::from_fn(|| logs.next_if(|log| log.first <= next));
            let best = candidates.max_by_key(|log| log.last).filter(|log| log.last >= next).ok_or(next)?;
            chosen.push(*best);
            next = best.last + 1;
        }
        Ok(chosen)
    }

    /// Returns the highest index in `range` that is known from object names alone to be at or before
    /// `time_ms`. The exact index for that time is either this index or in the next log object.
    #[must_use]
    pub fn index_before(&self, range: RestorableRange, time_ms: u64) -> u64 {
        let earlier = self.logs.iter().filter(|log| log.time_ms <= time_ms && log.last <= range.last);
        earlier.map(|log| log.last).fold(range.first, u64::max)
    }

    /// Returns the index spans that cannot be restored because a manifest or a log object is lost.
    /// Interrupted backups, interrupted pruning and periods without log archiving do not count as losses.
    #[must_use]
    pub fn missing_spans(&self) -> Vec<RangeInclusive<u64>> {
        let (ranges, expected_indexes) = (self.ranges(), self.expected_indexes().collect::<BTreeSet<_>>());
        if ranges.is_empty() {
            return expected_indexes
                .first()
                .zip(expected_indexes.last())
                .map(|(first, last)| *first..=*last)
                .into_iter()
                .collect();
        }
        // Objects before the first restorable range are left over from pruning.
        let ends = ranges.iter().skip(1).map(|range| range.first).chain([u64::MAX]);
        let gaps = ranges.iter().zip(ends).map(|(range, end)| range.last + 1..end);
        gaps.filter(|gap| !self.predates_lower_bases(gap.end))
            .filter_map(|gap| Some(gap.start..=*expected_indexes.range(gap).next_back()?))
            .collect()
    }

    /// Whether the base at `index` was taken before all bases with lower indexes. If so, those bases came
    /// from a stale replica, and the log up to `index` may already have been pruned.
    fn predates_lower_bases(&self, index: u64) -> bool {
        let earliest = self.bases.iter().filter(|base| base.index <= index).min_by_key(|base| base.taken_ms);
        earliest.is_some_and(|base| base.index == index)
    }

    /// Returns the indexes that must have been restorable when one of the listed objects was written.
    fn expected_indexes(&self) -> impl Iterator<Item = u64> {
        let continuous_logs = self.logs.iter().filter(|log| log.export_ms.is_none());
        let bases = self.bases.iter().map(|base| base.end);
        bases
            .chain(continuous_logs.flat_map(|log| [log.first.saturating_sub(1), log.last]))
            .chain(self.marks.union(&self.local_marks).map(|mark| mark.index))
    }
}
