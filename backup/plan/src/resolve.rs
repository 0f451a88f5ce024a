//! Resolves a group name and a time or index to an archived history.

use crate::{History, HistoryId, Inventory, Mark, RestorableRange, Scope};
use quorate_types::{ClusterId, GroupName};
use std::{
    cmp::Reverse,
    fmt,
    ops::RangeInclusive,
    time::{Duration, UNIX_EPOCH},
};

/// The end of the year 9999, the last time that RFC 3339 can express.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// Formats a time as RFC 3339 in UTC, with milliseconds.
#[must_use]
pub fn format_time(time_ms: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time_ms.min(TIME_MS_MAX))).to_string()
}

/// The point in a group's history to restore or replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The last archived entry.
    Latest,
    /// The last entry at or before this time.
    Time(u64),
    /// The newest archived point at or before this time, which may be much earlier.
    Before(u64),
    /// The entry with this index.
    Index(u64),
}

impl Target {
    /// Returns the time, if the target is specified by time.
    #[must_use]
    pub fn time_ms(self) -> Option<u64> {
        match self {
            Self::Time(time) | Self::Before(time) => Some(time),
            Self::Latest | Self::Index(_) => None,
        }
    }
}

/// Selects a group and a point in its history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    /// `tenant/name` for any group that had the name, or `tenant/name~ID` for one specific group.
    pub name: GroupName,
    /// Restricts the search to one epoch.
    pub epoch: Option<u64>,
    pub target: Target,
}

impl Selector {
    /// Selects a point in any epoch.
    #[must_use]
    pub fn new(name: GroupName, target: Target) -> Self {
        Self { name, epoch: None, target }
    }
}

/// The reason why a request matches no single restorable point.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResolveError {
    /// The scope has no backup, or none in the given epoch.
    #[error("the archive has no backup of {}{}", .0, .1.map_or_default(|epoch| format!(" in epoch {epoch}")))]
    NotFound(Scope, Option<u64>),
    /// No restorable range covers the target. Holds the nearest range.
    #[error("the archive does not cover {1} of {0}; the nearest range is {2}")]
    NotCovered(Scope, Target, RestorableRange),
    /// Several histories or clusters match. Holds a description of each.
    #[error("the archive has more than one match: {}", .0.join(", "))]
    Ambiguous(Vec<String>),
    /// The request needs a single log, but names a sharded group.
    #[error("group {0} is sharded, and each of its ranges has its own log and indexes")]
    Sharded(GroupName),
    /// The target is in a span of indexes that cannot be restored, because an object is lost.
    #[error("indexes {} to {} of group {} cannot be restored: a manifest or log object is missing from {}", .1.start(), .1.end(), .0.name, .0.prefix())]
    Missing(HistoryId, RangeInclusive<u64>),
}

impl Inventory {
    /// Finds the history and the restorable range that contain the selected point, in `cluster` or else in
    /// any cluster.
    ///
    /// # Errors
    /// Fails if several clusters match, or several histories have the selected index. Also fails if the point
    /// is lost or not covered: an earlier point is never substituted.
    pub fn resolve(
        &self,
        cluster: Option<ClusterId>,
        selector: &Selector,
    ) -> Result<(&History, RestorableRange), ResolveError> {
        let (scope, target) = (Scope::Group(selector.name.clone()), selector.target);
        let (candidates, ranges): (Vec<&History>, Vec<&History>) = self
            .histories_named(cluster, selector)
            .into_iter()
            .filter(|history| selector.epoch.is_none_or(|epoch| epoch == history.id.epoch))
            .partition(|history| history.id.name == selector.name.base());
        let mut matches: Vec<_> =
            candidates.iter().filter_map(|history| Some((*history, history.find_range(target)?))).collect();
        if let (Target::Index(_), None, &[(unsharded, _)]) =
            (target, selector.name.detached_id(), &matches[..])
        {
            // The index may refer to the log of a range. Only the first range continues the log from before
            // the group was sharded.
            let others = ranges.iter().filter(|range| range.id.group != unsharded.id.group);
            matches.extend(others.filter_map(|range| Some((*range, range.find_range(target)?))));
        }
        let spans_clusters = matches.windows(2).any(|pair| pair[0].0.id.cluster != pair[1].0.id.cluster);
        if spans_clusters || matches!(target, Target::Index(_)) && matches.len() > 1 {
            return Err(ResolveError::Ambiguous(
                matches.iter().map(|(history, _)| history.id.to_string()).collect(),
            ));
        }
        let chosen = match target {
            // A recovered group's first state dates from before the recovery, when the earlier epoch was still serving.
            Target::Time(time) | Target::Before(time) => matches.into_iter().max_by_key(|(history, _)| {
                let point =
                    if target == Target::Before(time) { history.archived_time_before(time) } else { None };
                (point, history.id.group, Reverse(history.id.epoch))
            }),
            _ => matches.into_iter().next_back(),
        };
        match chosen {
            Some((history, Ok(range))) => Ok((history, range)),
            Some((history, Err(span))) => Err(ResolveError::Missing(history.id.clone(), span)),
            None => Err(match nearest_range(candidates.into_iter(), target) {
                Some(range) => ResolveError::NotCovered(scope, target, range),
                None if !ranges.is_empty() => ResolveError::Sharded(selector.name.clone()),
                None => ResolveError::NotFound(scope, selector.epoch),
            }),
        }
    }

    /// Returns the group's previous epoch and its last archived index, if that epoch has entries that the
    /// recovery discarded.
    #[must_use]
    pub fn epoch_with_discarded_entries(&self, history: &History) -> Option<(u64, u64)> {
        let id = &history.id;
        let start = history.bases.iter().map(|base| base.end).min()?;
        let previous = HistoryId { epoch: id.epoch.checked_sub(1)?, ..id.clone() };
        let last = self.histories.get(&previous)?.ranges().pop()?.last;
        (last > start).then_some((previous.epoch, last))
    }

    /// Finds the cluster whose catalog snapshots describe `scope` at `target`.
    ///
    /// # Errors
    /// Fails unless exactly one cluster has such snapshots and covers the target.
    pub fn resolve_cluster(
        &self,
        cluster: Option<ClusterId>,
        scope: &Scope,
        target: Target,
    ) -> Result<ClusterId, ResolveError> {
        let (mut matches, mut error) = (Vec::new(), ResolveError::NotFound(scope.clone(), None));
        for (id, _) in self.catalogs.keys().filter(|(id, catalog_scope)| {
            catalog_scope == scope && cluster.is_none_or(|selected| selected == *id)
        }) {
            match nearest_range(self.histories_in(scope).filter(|history| history.id.cluster == *id), target)
            {
                Some(range) if range.distance(target) > 0 => {
                    error = ResolveError::NotCovered(scope.clone(), target, range);
                }
                _ => matches.push(*id),
            }
        }
        match matches[..] {
            [] => Err(error),
            [cluster] => Ok(cluster),
            _ => Err(ResolveError::Ambiguous(matches.iter().map(|id| format!("cluster {id}")).collect())),
        }
    }
}

fn nearest_range<'a>(
    histories: impl Iterator<Item = &'a History>,
    target: Target,
) -> Option<RestorableRange> {
    histories.flat_map(History::ranges).min_by_key(|range| range.distance(target))
}

impl History {
    /// Returns the latest time up to `time_ms` that was archived, even if its objects have since been lost.
    pub(crate) fn archived_time_before(&self, time_ms: u64) -> Option<u64> {
        if self.find_range(Target::Time(time_ms)).is_some() {
            return Some(time_ms);
        }
        let missing = self.missing_spans();
        let lost = self.known_points().filter(|point| missing.iter().any(|span| span.contains(&point.index)));
        let ends = self.ranges().into_iter().map(|range| range.until_ms);
        ends.chain(lost.map(|point| point.time_ms)).filter(|time| *time <= time_ms).max()
    }

    /// Returns the indexes whose times are known from the names of log objects and marks.
    fn known_points(&self) -> impl Iterator<Item = Mark> {
        let logs = self.logs.iter().map(|log| Mark { index: log.last, time_ms: log.time_ms });
        logs.chain(self.marks.iter().copied())
    }

    /// Returns the restorable range that covers the target, or `Err` with the lost span that would have
    /// covered it.
    pub(crate) fn find_range(&self, target: Target) -> Option<Result<RestorableRange, RangeInclusive<u64>>> {
        let target = match target {
            Target::Before(time) => Target::Time(self.archived_time_before(time)?),
            exact => exact,
        };
        let ranges = self.ranges();
        let covering = ranges.iter().rfind(|range| range.distance(target) == 0);
        let lost = self.missing_spans().into_iter().find(|span| match target {
            Target::Latest => covering.is_none_or(|range| range.last < *span.start()),
            Target::Index(index) => span.contains(&index),
            Target::Time(time) | Target::Before(time) => {
                let before = ranges.iter().rfind(|range| range.last < *span.start());
                covering.is_none()
                    && before.is_none_or(|range| range.until_ms < time)
                    && self.known_points().any(|point| span.contains(&point.index) && time <= point.time_ms)
            }
        });
        lost.map(Err).or(covering.copied().map(Ok))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => formatter.write_str("the latest state"),
            Self::Time(time) => write!(formatter, "time {}", format_time(*time)),
            Self::Before(time) => write!(formatter, "any time up to {}", format_time(*time)),
            Self::Index(index) => write!(formatter, "index {index}"),
        }
    }
}

impl fmt::Display for RestorableRange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, until) = (format_time(self.from_ms), format_time(self.until_ms));
        write!(formatter, "{from} to {until} (indexes {} to {})", self.first, self.last)
    }
}
