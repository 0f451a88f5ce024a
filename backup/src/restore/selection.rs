//! Resolves a name and a time to the archived state of a group, which may be sharded.

use super::{Restorer, refused};
use crate::{
    BackupError, Progress, Result,
    archive::{Archive, RestorePoint},
    plan::{
        HistoryId, Inventory, Scope, Selector, Target,
        cut::{self, Cut, CutRange, Timeline},
        format_time,
        sharded::{ArchivedRange, ShardedInstant},
    },
    replay::{ReplayOptions, read_timeline},
};
use quorate_proto::errors;
use quorate_types::GroupId;
use std::collections::{BTreeMap, BTreeSet};

/// How far before the requested time a range's log may be cut, to allow for clock skew between the leaders of
/// neighboring ranges.
pub(super) const CLOCK_SKEW_MS_MAX: u64 = 1_000;
/// A restore warns if the archived logs of some ranges extend more than this beyond the latest time that all
/// ranges cover.
const RANGE_LAG_WARNING_MS: u64 = 30_000;

/// The archived state from which a group is created.
#[derive(Clone)]
pub(super) enum Selection {
    Single(Box<RestorePoint>),
    Sharded(RangePoints),
}

/// One restore point for each range of a sharded group. Together they hold every key exactly once.
#[derive(Clone)]
pub(super) struct RangePoints {
    /// The ranges in key order, followed by the ranges without keys.
    pub(super) ranges: Vec<(RestorePoint, CutRange)>,
    /// Every command that was acknowledged before this time is included, unless the backup was local.
    pub(super) time_ms: u64,
    /// The timelines from which the cut was found.
    pub(super) timelines: BTreeMap<GroupId, Timeline>,
}

impl RangePoints {
    fn unarchived_range(&self, inventory: &Inventory) -> Option<GroupId> {
        let id = &self.ranges.first()?.0.history.id;
        let archived_ranges: Vec<_> = self.ranges.iter().map(|(_, cut_range)| cut_range.group).collect();
        inventory.unarchived_range(
            id.cluster,
            ShardedInstant { time_ms: self.time_ms, sharded: id.logical_group() },
            &archived_ranges,
        )
    }
}

impl Selection {
    /// Returns the restore points, excluding ranges without keys.
    pub(super) fn points(&self) -> Vec<&RestorePoint> {
        match self {
            Self::Single(point) => vec![point],
            Self::Sharded(points) => points
                .ranges
                .iter()
                .filter(|(_, cut_range)| !cut_range.bounds.is_empty())
                .map(|(point, _)| point)
                .collect(),
        }
    }

    /// Returns the restore points, including ranges without keys. There is at least one.
    pub(super) fn all_points(&self) -> Vec<&RestorePoint> {
        match self {
            Self::Single(point) => vec![point],
            Self::Sharded(points) => points.ranges.iter().map(|(point, _)| point).collect(),
        }
    }

    pub(super) fn uses_messages(&self) -> bool {
        self.all_points().iter().any(|point| point.history.uses_messages)
    }

    /// Returns the time up to which the state is complete, if it was selected for `target`.
    pub(super) fn until_ms(&self, target: Target) -> u64 {
        match self {
            Self::Single(point) => point.range.until_ms.min(target.time_ms().unwrap_or(u64::MAX)),
            Self::Sharded(points) => points.time_ms,
        }
    }

    /// Moves the points back to a cut of the same logs, which is complete up to `time_ms`.
    pub(super) fn shorten(&mut self, cut: &Cut, time_ms: u64) {
        let shortened = |point: &RestorePoint| {
            let (order, range) =
                cut.ranges.iter().enumerate().find(|(_, range)| range.group == point.history.id.group)?;
            let base = point.history.base_for(range.index).unwrap_or(point.base);
            Some((order, (RestorePoint { base, index: range.index, ..point.clone() }, range.clone())))
        };
        let ranges: BTreeMap<_, _> = self.all_points().into_iter().filter_map(shortened).collect();
        match self {
            Self::Single(point) => ranges.into_values().for_each(|(shorter, _)| **point = shorter),
            Self::Sharded(points) => {
                (points.ranges, points.time_ms) = (ranges.into_values().collect(), time_ms);
            }
        }
    }

    pub(super) fn point_mut(&mut self, id: &HistoryId) -> Option<&mut RestorePoint> {
        match self {
            Self::Single(point) => Some(&mut **point).filter(|point| point.history.id == *id),
            Self::Sharded(points) => {
                points.ranges.iter_mut().map(|(point, _)| point).find(|point| point.history.id == *id)
            }
        }
    }
}

/// A cache of the timelines that have been read, by history and base index.
type TimelineCache = BTreeMap<(HistoryId, u64), Timeline>;

/// Finds restorable states in a listed archive, without contacting a cluster.
#[derive(Clone, Copy)]
pub struct StateResolver<'a> {
    pub archive: &'a Archive,
    /// The archive's listing.
    pub inventory: &'a Inventory,
    /// The resources for replaying splits and merges.
    pub replay: &'a ReplayOptions,
    /// Receives a warning if a sharded group's newest backup is incomplete.
    pub progress: &'a Progress,
}

impl Restorer {
    pub(super) async fn select(
        &self,
        archive: &Archive,
        inventory: &Inventory,
        selector: &Selector,
    ) -> Result<Selection> {
        let resolver =
            StateResolver { archive, inventory, replay: &self.options.replay, progress: &self.progress };
        let (selection, problem) = resolver.select(selector).await?;
        if let Some(problem) = problem {
            self.progress.warn(problem);
        }
        let is_latest = selector.target == Target::Latest && selector.epoch.is_none();
        for RestorePoint { history, .. } in selection.points().into_iter().filter(|_| is_latest) {
            if let Some((epoch, last)) = inventory.epoch_with_discarded_entries(history) {
                self.progress.warn(format!(
                    "the recovery of {} discarded entries that the archive has, up to index {last}; to get them, \
                     restore the group with `--epoch {epoch}`, or with `--at` and a time just before it lost its quorum",
                    history.id.name
                ));
            }
        }
        Ok(selection)
    }
}

impl StateResolver<'_> {
    /// Returns an error for each sharded group in `scope` that has no complete backup, or whose newer local
    /// backup cannot be restored. If several groups have had the same name, only the last is checked, because
    /// pruning removes the ranges of the others one at a time.
    pub async fn verify_sharded(self, scope: &Scope) -> Vec<BackupError> {
        let ranges = self.inventory.histories_in(scope).filter(|history| history.id.sharded.is_some());
        let groups: BTreeSet<_> = ranges.map(|range| (range.id.cluster, range.id.name.logical())).collect();
        let mut errors = Vec::new();
        for (cluster, name) in groups {
            let resolver = StateResolver { archive: &self.archive.for_cluster(cluster), ..self };
            match resolver.select(&Selector::new(name, Target::Latest)).await {
                Ok((_, problem)) => errors.extend(problem.map(incomplete)),
                Err(error) => errors.push(error),
            }
        }
        errors
    }

    /// Resolves `selector`. Also returns any problem that fails a verification but causes only a warning in a
    /// restore.
    async fn select(self, selector: &Selector) -> Result<(Selection, Option<String>)> {
        let Self { archive, inventory, .. } = self;
        let Selector { name, target, .. } = selector;
        if name.range_id().is_some() {
            let remedy = format!("restore {}, or inspect the range with `quorate replay`", name.logical());
            return Err(refused(format!("{name} is only one range of a sharded group"), &remedy));
        }
        let histories = inventory.range_histories(archive.selected_cluster(), selector)?;
        let (instants, mut timelines) = (histories.candidate_instants(), TimelineCache::new());
        let (mut best, mut newest_ms) = (None::<RangePoints>, 0);
        // `partial` is the newest cut that has all keys but lacks a range. `unusable_ms` is the time of the
        // newest local backup that has no complete cut.
        let (mut partial, mut unusable_ms) = (None::<(RangePoints, GroupId)>, 0);
        for &instant in &instants {
            if best.as_ref().is_some_and(|best| best.time_ms >= instant.time_ms) {
                break;
            }
            let archived_ranges = histories.ranges_at(instant)?;
            if !archived_ranges.is_empty() || *target == Target::Latest {
                newest_ms = newest_ms.max(instant.time_ms);
            }
            let points = self.find_cut(&archived_ranges, instant.time_ms, *target, &mut timelines).await?;
            if let Some(points) = points {
                let Some(range) = self.absent_range(&archived_ranges, instant.time_ms).await? else {
                    best = best.filter(|best| best.time_ms >= points.time_ms).or(Some(points));
                    continue;
                };
                partial = partial.or(Some((points, range)));
            }
            if histories.is_local(instant) {
                unusable_ms = unusable_ms.max(instant.time_ms);
            }
        }
        let partial_ms = partial.as_ref().map_or(0, |(points, _)| points.time_ms);
        // Do not fall back to an older backup for a range that a service has yet to archive, because that
        // could lose hours of commands.
        let mut absent = best.as_ref().and_then(|points| points.unarchived_range(inventory));
        if best.is_none()
            && let Some((points, range)) = partial
        {
            (best, absent) = (Some(points), Some(range));
        }
        let mut problem = absent.map(|range| {
            format!("the backup of {name} lacks range {range}; it has all keys, but may lack retained events")
        });
        if let Target::Time(time_ms) = target {
            best = best.filter(|best| time_ms.saturating_sub(best.time_ms) <= CLOCK_SKEW_MS_MAX);
        }
        let (time_ms, selection) = match best {
            Some(points) => (points.time_ms, Selection::Sharded(points)),
            None => {
                let point = archive.resolve_in(inventory, selector).await;
                let point =
                    point.map_err(|error| if instants.is_empty() { error } else { not_covered(selector) })?;
                (point.range.until_ms, Selection::Single(Box::new(point)))
            }
        };
        let time = format_time(time_ms);
        if problem.is_none() && unusable_ms > time_ms {
            problem = Some(format!(
                "the ranges in a local backup of {name} are inconsistent; a restore falls back to {time}"
            ));
        } else if partial_ms > time_ms || newest_ms.saturating_sub(time_ms) > RANGE_LAG_WARNING_MS {
            self.progress.warn(format!(
                "the later backups of {name} lack some ranges; it is complete only up to {time}"
            ));
        }
        Ok((selection, problem))
    }

    /// Returns a range that existed at `time_ms` but is not in `archived_ranges`. A cut cannot detect a
    /// missing range that has no keys.
    async fn absent_range(
        self,
        archived_ranges: &[ArchivedRange<'_>],
        time_ms: u64,
    ) -> Result<Option<GroupId>> {
        let mut absent = BTreeSet::<GroupId>::new();
        for archived_range in archived_ranges {
            if let Some(mark) = archived_range.mark_for(time_ms) {
                absent
                    .extend(self.archive.read_mark_ranges(&archived_range.history.id, mark, time_ms).await?);
            }
        }
        for archived_range in archived_ranges {
            absent.remove(&archived_range.history.id.group);
        }
        Ok(absent.pop_first())
    }

    async fn find_cut(
        self,
        archived_ranges: &[ArchivedRange<'_>],
        time_ms: u64,
        target: Target,
        cache: &mut TimelineCache,
    ) -> Result<Option<RangePoints>> {
        let (archive, mut timelines) = (self.archive, BTreeMap::new());
        for archived_range in archived_ranges {
            let key = (archived_range.history.id.clone(), archived_range.base.index);
            if !cache.contains_key(&key) {
                let last = archive
                    .index_at(
                        archived_range.history,
                        archived_range.span,
                        target.time_ms().unwrap_or(u64::MAX),
                    )
                    .await?;
                cache.insert(
                    key.clone(),
                    read_timeline(archive, archived_range, last, self.replay, self.progress).await?,
                );
            }
            timelines.insert(archived_range.history.id.group, cache[&key].clone());
        }
        let point = |cut_range: CutRange| {
            let &ArchivedRange { history, span, .. } = archived_ranges
                .iter()
                .find(|archived_range| archived_range.history.id.group == cut_range.group)?;
            let base = history.base_for(cut_range.index)?;
            Some((
                RestorePoint { history: history.clone(), range: span, base, index: cut_range.index },
                cut_range,
            ))
        };
        Ok(cut::latest(timelines.clone()).and_then(|cut| {
            let time_ms = cut.complete_until_ms(&timelines, time_ms, target)?;
            Some(RangePoints {
                ranges: cut.ranges.into_iter().map(point).collect::<Option<_>>()?,
                time_ms,
                timelines,
            })
        }))
    }
}

fn incomplete(problem: String) -> BackupError {
    BackupError::new(errors::BACKUP_INCOMPLETE, problem)
        .with_cause("the backup did not finish, or it read stale replicas with `--local`")
        .with_remedy("repeat the backup, without `--local` if every range has a quorum")
}

fn not_covered(Selector { name, target, .. }: &Selector) -> BackupError {
    BackupError::new(
        errors::BACKUP_POINT_NOT_COVERED,
        format!("the archive does not cover all keys of {name} for {target}"),
    )
    .with_cause("a sharded group can be restored only to a time at which all its ranges are archived")
    .with_remedy(
        "see the ranges with `quorate backup list`; `--before TIME` selects the newest complete backup",
    )
}
