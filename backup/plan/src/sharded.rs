//! Finds the times at which a sharded group may be restorable, and the ranges that it had at those times.

use crate::{BaseName, History, HistoryPart, Inventory, ResolveError, RestorableRange, Selector, Target};
use quorate_types::{ClusterId, GroupId};
use std::collections::{BTreeMap, BTreeSet};

/// A candidate restore time of a sharded group. Only a [cut](crate::cut) shows whether the archived ranges
/// cover all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShardedInstant {
    pub time_ms: u64,
    /// The ID of the sharded group.
    pub sharded: GroupId,
}

/// A range whose archived log covers a [`ShardedInstant`].
#[derive(Clone, Copy, Debug)]
pub struct ArchivedRange<'a> {
    pub history: &'a History,
    /// The restorable span that includes the instant.
    pub span: RestorableRange,
    /// The last base before the instant.
    pub base: BaseName,
}

impl ArchivedRange<'_> {
    /// Returns the progress mark that lists the sharded group's ranges as of `time_ms`: a local mark from
    /// exactly that time, or else the first mark at or after that time, or else the last mark.
    #[must_use]
    pub fn mark_for(&self, time_ms: u64) -> Option<HistoryPart> {
        let History { marks, local_marks, .. } = self.history;
        if let Some(mark) = local_marks.iter().rfind(|mark| mark.time_ms == time_ms) {
            return Some(HistoryPart::LocalMark(*mark));
        }
        let nearest =
            marks.iter().rev().min_by_key(|mark| (mark.time_ms < time_ms, mark.time_ms.abs_diff(time_ms)));
        nearest.copied().map(HistoryPart::Mark)
    }
}

/// The archived ranges of the sharded groups that a selector matches.
#[derive(Clone, Debug)]
pub struct RangeHistories<'a> {
    histories: Vec<&'a History>,
    target: Target,
    /// The instant that the selector matches in an unsharded group with the same name, if any.
    unsharded: Option<ShardedInstant>,
}

impl Inventory {
    /// Returns a range that is not in `archived` although it existed at `instant`, according to a backup
    /// service that had no base for it.
    #[must_use]
    pub fn unarchived_range(
        &self,
        cluster: ClusterId,
        instant: ShardedInstant,
        archived: &[GroupId],
    ) -> Option<GroupId> {
        self.unarchived.iter().find_map(|&(range_cluster, range, recorded_ms)| {
            let is_absent = (range_cluster, range.sharded) == (cluster, instant.sharded)
                && (range.created_ms..=recorded_ms).contains(&instant.time_ms)
                && !archived.contains(&range.group);
            is_absent.then_some(range.group)
        })
    }

    /// Collects the histories of the ranges that `selector` matches. A selector with a range name, an index
    /// or an epoch matches none.
    ///
    /// # Errors
    /// Fails if ranges of several clusters could match.
    pub fn range_histories(
        &self,
        cluster: Option<ClusterId>,
        selector: &Selector,
    ) -> Result<RangeHistories<'_>, ResolveError> {
        let target = selector.target;
        let selects_whole_group = selector.name.range_id().is_none()
            && selector.epoch.is_none()
            && !matches!(target, Target::Index(_));
        let all = if selects_whole_group { self.histories_named(cluster, selector) } else { Vec::new() };
        let matching = all.iter().filter(|history| history.find_range(target).is_some());
        let clusters: BTreeSet<_> = matching.map(|history| history.id.cluster).collect();
        let (histories, others): (Vec<&History>, Vec<&History>) = (all.into_iter())
            .filter(|history| clusters.is_empty() || clusters.contains(&history.id.cluster))
            .partition(|history| history.id.sharded.is_some());
        if !histories.is_empty() && clusters.len() > 1 {
            return Err(ResolveError::Ambiguous(clusters.iter().map(|id| format!("cluster {id}")).collect()));
        }
        let unsharded = others
            .iter()
            .filter(|history| history.find_range(target).is_some() && !self.is_continued(history))
            .filter_map(|history| {
                Some(ShardedInstant {
                    time_ms: history.archived_time_before(target.time_ms().unwrap_or(u64::MAX))?,
                    sharded: history.id.group,
                })
            });
        Ok(RangeHistories { histories, target, unsharded: unsharded.max() })
    }

    /// Whether the group's first range continues this unsharded history. The ranges then have the later state,
    /// even if the history covers a later time, because the two overlap or a leader's clock was ahead.
    fn is_continued(&self, unsharded: &History) -> bool {
        let taken_ms = |history: &History| history.newest_base().map(|base| base.taken_ms);
        let range = unsharded.id.first_range().and_then(|id| self.histories.get(&id));
        range.is_some_and(|range| taken_ms(range) >= taken_ms(unsharded))
    }
}

impl<'a> RangeHistories<'a> {
    /// Returns the instants to try, newest first. Instants that a newer unsharded group with the same name
    /// supersedes are omitted.
    #[must_use]
    pub fn candidate_instants(&self) -> Vec<ShardedInstant> {
        let (limit, mut instants) = (self.target.time_ms(), BTreeSet::new());
        for history in &self.histories {
            // Only a mark proves that an idle range still existed, so entry timestamps are not candidates.
            let marks = history
                .marks
                .union(&history.local_marks)
                .map(|mark| mark.time_ms)
                .filter(|_| !self.has_exact_time());
            let times = marks.filter(|time| limit.is_none_or(|limit| *time <= limit)).chain(limit);
            instants
                .extend(times.map(|time_ms| ShardedInstant { time_ms, sharded: history.id.logical_group() }));
        }
        instants.into_iter().rev().filter(|instant| Some(*instant) >= self.unsharded).collect()
    }

    /// Whether a `--local` backup ended at this instant.
    #[must_use]
    pub fn is_local(&self, ShardedInstant { time_ms, sharded }: ShardedInstant) -> bool {
        self.histories.iter().any(|history| {
            history.id.logical_group() == sharded
                && history.local_marks.iter().any(|mark| mark.time_ms == time_ms)
        })
    }

    /// Returns the ranges whose archived logs cover an instant. The result is empty if a backup service knew
    /// of a range that it had not archived up to that instant.
    ///
    /// # Errors
    /// Fails if an object that covers the instant is lost.
    pub fn ranges_at(
        &self,
        ShardedInstant { time_ms, sharded }: ShardedInstant,
    ) -> Result<Vec<ArchivedRange<'a>>, ResolveError> {
        let mut archived = BTreeMap::new();
        for history in self.histories.iter().copied().filter(|history| history.id.logical_group() == sharded)
        {
            match self.span_at(history, time_ms)? {
                // If two epochs cover the time, the earlier one was still serving, as for unsharded groups.
                Some(span) => _ = archived.entry(history.id.group).or_insert((history, span)),
                None if history
                    .lag_intervals
                    .iter()
                    .any(|&(own_ms, newest_ms)| own_ms < time_ms && time_ms <= newest_ms) =>
                {
                    return Ok(Vec::new());
                }
                None => {}
            }
        }
        let archived = archived.into_values().filter_map(|(history, span)| {
            let is_earlier = |base: &&BaseName| {
                base.index == span.first || base.index <= span.last && base.time_ms <= time_ms
            };
            Some(ArchivedRange { history, span, base: *history.bases.iter().rfind(is_earlier)? })
        });
        Ok(archived.collect())
    }

    fn span_at(&self, history: &History, time_ms: u64) -> Result<Option<RestorableRange>, ResolveError> {
        // If the leader's clock is ahead, a base has a later timestamp than the mark that follows it.
        let marks = history.marks.union(&history.local_marks);
        let mark = marks.filter(|mark| mark.time_ms == time_ms && !self.has_exact_time()).max();
        let found = history.find_range(mark.map_or(Target::Time(time_ms), |mark| Target::Index(mark.index)));
        let span = found.transpose().map_err(|lost| ResolveError::Missing(history.id.clone(), lost))?;
        // A base's mark dates from before the export, so the base can have commands from after the requested time.
        Ok(span.filter(|span| self.target.time_ms().is_none_or(|limit| span.from_ms <= limit)))
    }

    fn has_exact_time(&self) -> bool {
        matches!(self.target, Target::Time(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{HistoryId, Mark, ObjectName};
    use quorate_types::GroupName;

    /// Adds a base of range `id` of sharded group 1, or of the unsharded group `id`.
    fn back_up(
        inventory: &mut Inventory,
        id: u64,
        is_range: bool,
        time_ms: u64,
        marked_ms: u64,
    ) -> HistoryId {
        let (name, group): (GroupName, _) = ("a/kv".parse().unwrap(), GroupId(id));
        let name = if is_range { name.range(group) } else { name };
        let cluster = "1".repeat(32).parse().unwrap();
        let history = HistoryId { cluster, name, group, epoch: 0, sharded: is_range.then_some(GroupId(1)) };
        let base = BaseName { index: time_ms, time_ms, end: time_ms, taken_ms: time_ms, state_bytes: 0 };
        for part in [HistoryPart::Base(base), HistoryPart::Mark(Mark { index: time_ms, time_ms: marked_ms })]
        {
            inventory.add(ObjectName::parse(&history.object(part).to_string()).unwrap(), 0);
        }
        history
    }

    fn instants(inventory: &Inventory, target: Target) -> Vec<(u64, Vec<u64>)> {
        let ranges =
            inventory.range_histories(None, &Selector::new("a/kv".parse().unwrap(), target)).unwrap();
        let ids = |instant| {
            ranges.ranges_at(instant).unwrap().iter().map(|range| range.history.id.group.0).collect()
        };
        ranges.candidate_instants().into_iter().map(|instant| (instant.time_ms, ids(instant))).collect()
    }

    #[test]
    fn each_sharded_backup_lists_its_own_ranges_until_unsharded_group_reuses_the_name() {
        let mut inventory = Inventory::default();
        for (id, time_ms, marked_ms) in [(1, 10, 20), (2, 12, 20), (2, 30, 40), (3, 45, 40)] {
            back_up(&mut inventory, id, true, time_ms, marked_ms);
        }
        assert_eq!(instants(&inventory, Target::Latest), [(40, vec![2, 3]), (20, vec![1, 2])]);
        back_up(&mut inventory, 4, false, 50, 60);
        assert_eq!(instants(&inventory, Target::Latest), []);
        assert_eq!(instants(&inventory, Target::Before(25)), [(25, vec![]), (20, vec![1, 2])]);
        assert_eq!(instants(&inventory, Target::Time(15)), [(15, vec![1, 2])]);
    }

    #[test]
    fn ranges_take_precedence_over_their_own_unsharded_history_that_covers_a_later_time() {
        let mut inventory = Inventory::default();
        back_up(&mut inventory, 1, false, 10, 90);
        back_up(&mut inventory, 1, true, 30, 40);
        assert_eq!(instants(&inventory, Target::Latest), [(40, vec![1])]);
    }

    #[test]
    fn base_from_after_requested_time_is_not_selected_by_its_earlier_mark() {
        let mut inventory = Inventory::default();
        back_up(&mut inventory, 1, true, 10, 50);
        back_up(&mut inventory, 2, true, 30, 20);
        assert_eq!(instants(&inventory, Target::Before(29)), [(29, vec![1]), (20, vec![1])]);
        assert_eq!(instants(&inventory, Target::Before(31)), [(31, vec![1]), (20, vec![1, 2])]);
    }

    #[test]
    fn key_range_whose_backup_lags_is_not_treated_as_deleted() {
        let mut inventory = Inventory::default();
        let marks = [(1, 30), (2, 20)]
            .map(|(id, time_ms)| (back_up(&mut inventory, id, true, 10, 10), Mark { index: 10, time_ms }));
        inventory.add_run_marks(&marks);
        assert_eq!(instants(&inventory, Target::Latest)[..2], [(30, vec![]), (20, vec![1, 2])]);
    }

    #[test]
    fn progress_record_of_stopped_backup_service_does_not_block_later_restore_points() {
        let mut inventory = Inventory::default();
        let [kept, removed] = [1, 2].map(|id| back_up(&mut inventory, id, true, 10, 10));
        let mark = |time_ms| Mark { index: 10, time_ms };
        inventory.add_run_marks(&[(kept.clone(), mark(21)), (removed, mark(20))]);
        inventory.add_run_marks(&[(kept, mark(50))]);
        assert_eq!(instants(&inventory, Target::Latest)[..2], [(50, vec![1]), (21, vec![])]);
        assert_eq!(instants(&inventory, Target::Time(40)), [(40, vec![1])]);
    }

    #[test]
    fn backup_of_possibly_stale_local_replicas_is_restorable_but_not_treated_as_current() {
        let mut inventory = Inventory::default();
        for (id, index) in [(1, 10), (2, 30)] {
            let history = back_up(&mut inventory, id, true, index, index);
            let path = history.object(HistoryPart::LocalMark(Mark { index, time_ms: 30 })).to_string();
            inventory.add(ObjectName::parse(&path).unwrap(), 0);
        }
        assert_eq!(instants(&inventory, Target::Latest)[0], (30, vec![1, 2]));
        assert_eq!(instants(&inventory, Target::Time(30)), [(30, vec![2])]);
    }

    #[test]
    fn key_range_that_existed_at_restore_time_without_base_backup_is_reported() {
        let mut inventory = Inventory::default();
        let cluster = back_up(&mut inventory, 1, true, 10, 50).cluster;
        let (sharded, group) = (GroupId(1), GroupId(2));
        inventory.unarchived.push((cluster, crate::UnarchivedRange { sharded, group, created_ms: 20 }, 50));
        let absent =
            |time_ms| inventory.unarchived_range(cluster, ShardedInstant { time_ms, sharded }, &[sharded]);
        assert_eq!([19, 20, 50, 51].map(absent), [None, Some(group), Some(group), None]);
    }

    #[test]
    fn end_marker_of_local_replica_backup_expires_with_its_base_backup() {
        let mut inventory = Inventory::default();
        let id = back_up(&mut inventory, 1, true, 10, 10);
        let mark = HistoryPart::LocalMark(Mark { index: 10, time_ms: 20 });
        inventory.add(id.object(mark), 0);
        back_up(&mut inventory, 1, true, 30, 30);
        let expires = |exists, cutoff_ms| {
            inventory.plan_expiry(&inventory.histories[&id], exists, cutoff_ms, 100).concat().contains(&mark)
        };
        assert_eq!([expires(true, 29), expires(true, 30), expires(false, 31)], [false, true, true]);
    }

    #[test]
    fn backups_from_before_sharding_expire_once_first_sharded_backup_is_older_than_retention_window() {
        let mut inventory = Inventory::default();
        let unsharded = back_up(&mut inventory, 1, false, 10, 10);
        let range = back_up(&mut inventory, 1, true, 30, 30);
        // This history sorts between the other two, so the range cannot be found by scanning for a later
        // epoch.
        back_up(&mut inventory, 2, false, 40, 40);
        let expired = |id: &HistoryId, cutoff_ms| {
            inventory.plan_expiry(&inventory.histories[id], true, cutoff_ms, 100).concat().len()
        };
        assert_eq!([expired(&unsharded, 29), expired(&unsharded, 30), expired(&range, 50)], [0, 2, 0]);
    }
}
