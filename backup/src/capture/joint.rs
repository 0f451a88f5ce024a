//! Takes a one-off backup of logs that depend on each other: a base of each, and then all logs up to a common instant.
//!
//! These are the ranges of a sharded group, or a tenant's groups that use messages. Keys and messages move while the
//! bases are taken, so the bases alone can miss one or contain it twice. Here, an unsharded group counts as one range.

use super::{
    Capture, ExportOptions, GroupOutcome, SMALL_REQUESTS_MAX,
    base::BaseRequest,
    from_wire,
    view::{CatalogView, ClusterClock, SourceGroup, ViewOptions},
};
use crate::{
    BackupError, Result,
    plan::{
        HistoryId, HistoryPart, Inventory, Mark,
        follow::{FetchResult, Poll, Position},
    },
};
use futures::{StreamExt, stream};
use quorate_proto::errors;
use quorate_types::{GroupId, GroupName};
use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// The interval at which the logs of exported ranges are archived while other ranges are being exported.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of rounds. Another round is needed whenever a new range or a log gap appears.
const ROUNDS_MAX: u32 = 64;
/// How long consecutive failures are retried. A new range takes some time to start, and a merged range to be
/// removed from the catalog.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The outcome of each range.
type Outcomes = Vec<(GroupName, GroupOutcome)>;
/// A failure has one error for each group that failed.
type RoundResult<T> = std::result::Result<T, BTreeMap<GroupId, BackupError>>;

struct JointBackup<'a> {
    capture: &'a Capture,
    inventory: &'a Inventory,
    options: ExportOptions,
    /// The name of the log holds, which keep nodes from compacting unarchived entries.
    holder: String,
    /// The ranges that have a base, with their last archived entries.
    archived: Mutex<BTreeMap<HistoryId, (Position, GroupOutcome)>>,
}

impl Capture {
    /// Backs up the sharded group with this ID. `inventory` lists the bases that may still be current.
    pub(super) async fn store_sharded(
        &self,
        sharded: GroupId,
        inventory: &Inventory,
        options: ExportOptions,
    ) -> Result<Outcomes> {
        let mut results = self.store_jointly([sharded].into(), BTreeSet::new(), inventory, options).await;
        results.remove(&sharded).unwrap_or_else(|| Err(deleted()))
    }

    /// Backs up `members`, and those of `candidates` that use messages before the common instant. Both are IDs of whole
    /// groups. A group that keeps failing is left out, so that the others still get a backup.
    pub(super) async fn store_jointly(
        &self,
        mut members: BTreeSet<GroupId>,
        mut candidates: BTreeSet<GroupId>,
        inventory: &Inventory,
        options: ExportOptions,
    ) -> BTreeMap<GroupId, Result<Outcomes>> {
        let holder = format!("ranges-{}-{}", members.first().map_or(0, |id| id.0), std::process::id());
        let backup = JointBackup { capture: self, inventory, options, holder, archived: Mutex::default() };
        let (mut results, mut failing_since) = (BTreeMap::new(), None);
        let rounds = async {
            for _ in 0..ROUNDS_MAX {
                let view =
                    self.read_view(ViewOptions { with_access_control: false, local: options.local }).await?;
                let joining = self.using_messages(&view, &candidates).await;
                members.extend(candidates.extract_if(.., |id| joining.contains(id)));
                match backup.run_round(&view, &members).await {
                    Ok(Some(outcomes)) => return Ok(outcomes),
                    Ok(None) => failing_since = None,
                    Err(failures)
                        if failing_since.get_or_insert_with(Instant::now).elapsed() > RETRY_TIMEOUT =>
                    {
                        failing_since = None;
                        members.retain(|id| !failures.contains_key(id));
                        results.extend(failures.into_iter().map(|(id, error)| (id, Err(error))));
                    }
                    Err(_) => sleep(RETRY_DELAY).await,
                }
            }
            Err(BackupError::new(
                errors::BACKUP_INCOMPLETE,
                "the ranges of the group or of its partners kept changing during the backup",
            )
            .with_remedy("repeat the backup, or use `quorate backup run`"))
        };
        match rounds.await {
            Ok(outcomes) => results.extend(outcomes.into_iter().map(|(id, outcomes)| (id, Ok(outcomes)))),
            Err(error) => results.extend(members.into_iter().map(|id| (id, Err(error.clone())))),
        }
        results
    }

    /// Returns those of `groups` in which a range has sent or received messages.
    pub(super) async fn using_messages(
        &self,
        view: &CatalogView,
        groups: &BTreeSet<GroupId>,
    ) -> BTreeSet<GroupId> {
        let ranges: Vec<_> = ranges_of(view, groups).into_iter().map(|range| (range, None)).collect();
        if ranges.is_empty() {
            return BTreeSet::new();
        }
        let polls = self.poll(&ranges, "").await;
        let using = ranges.iter().zip(polls).filter(|(_, poll)| poll.uses_messages);
        using.map(|((range, _), _)| range.history.logical_group()).collect()
    }
}

fn ranges_of<'a>(view: &'a CatalogView, groups: &BTreeSet<GroupId>) -> Vec<&'a SourceGroup> {
    view.groups.iter().filter(|range| groups.contains(&range.history.logical_group())).collect()
}

fn deleted() -> BackupError {
    BackupError::new(errors::GROUP_NOT_FOUND, "the group was deleted during the backup")
}

impl JointBackup<'_> {
    fn archived(&self) -> MutexGuard<'_, BTreeMap<HistoryId, (Position, GroupOutcome)>> {
        self.archived.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn cursor(&self, range: &SourceGroup) -> Option<Position> {
        self.archived().get(&range.history).map(|(cursor, _)| *cursor)
    }

    /// Runs one round of the backup. Returns `None` if another round is needed, because ranges without a base
    /// were exported or a log had a gap. Once all ranges have a base, the view's time is later than all
    /// bases, so archiving the logs up to that time completes the backup.
    async fn run_round(
        &self,
        view: &CatalogView,
        members: &BTreeSet<GroupId>,
    ) -> RoundResult<Option<BTreeMap<GroupId, Outcomes>>> {
        let ranges = ranges_of(view, members);
        let new: Vec<_> = ranges.iter().copied().filter(|range| self.cursor(range).is_none()).collect();
        if !new.is_empty() {
            let bases =
                self.for_each_range(&new, async |range, poll| self.store_base(range, poll, view.clock).await);
            return tokio::select! {
                stored = bases => stored.map(|()| None),
                never = self.follow_logs(&ranges) => match never {},
            };
        }
        self.for_each_range(&ranges, async |range, poll| self.catch_up(range, poll).await).await?;
        if ranges.iter().any(|range| self.cursor(range).is_none()) {
            return Ok(None);
        }
        let mut outcomes = BTreeMap::new();
        for &id in members {
            let marked = self.write_marks(view, &ranges_of(view, &[id].into())).await;
            outcomes.insert(id, marked.map_err(|error| BTreeMap::from([(id, error)]))?);
        }
        Ok(Some(outcomes))
    }

    /// Completes the backup of one group, all of whose ranges are archived up to the view's time.
    async fn write_marks(&self, view: &CatalogView, ranges: &[&SourceGroup]) -> Result<Outcomes> {
        let is_deleted = ranges.first().ok_or_else(deleted)?.is_deleted;
        let archived: Vec<_> = ranges.iter().map(|range| self.archived()[&range.history].clone()).collect();
        // A local export may be stale, and a deleted group's name may belong to another group by now.
        let time_ms = if self.options.local || is_deleted {
            archived.iter().map(|(end, _)| end.time_ms).fold(0, u64::max)
        } else {
            // The final marks must be newer than all bases, even if another node's clock timed the bases.
            let base_times = archived.iter().filter_map(|(_, outcome)| match outcome {
                GroupOutcome::Exported(base) => Some(base.taken_ms),
                _ => None,
            });
            base_times.fold(view.catalog.time_ms, u64::max)
        };
        let mut outcomes = Vec::new();
        for (range, (end, outcome)) in ranges.iter().zip(archived) {
            let mark = Mark { index: end.index, time_ms };
            // Write a `LocalMark` for `--local`: `time_ms` may come from another range's newer entry, which
            // does not prove that this range's replica was current at that time.
            let mark =
                if self.options.local { HistoryPart::LocalMark(mark) } else { HistoryPart::Mark(mark) };
            self.capture.archive.write_mark_with_ranges(&range.history, mark, &range.ranges).await?;
            outcomes.push((range.name.clone(), outcome));
        }
        Ok(outcomes)
    }

    /// Polls the ranges, which renews their log holds, and runs `step` for each. A failure does not cancel the others.
    async fn for_each_range(
        &self,
        ranges: &[&SourceGroup],
        step: impl AsyncFn(&SourceGroup, &Poll) -> Result<()>,
    ) -> RoundResult<()> {
        let cursors: Vec<_> = ranges.iter().map(|range| (*range, self.cursor(range))).collect();
        let polls = self.capture.poll(&cursors, &self.holder).await;
        let step = &step;
        let steps = ranges.iter().zip(&polls).map(|(range, poll)| async move {
            step(range, poll).await.err().map(|error| (range.history.logical_group(), error))
        });
        let steps: Vec<_> = steps.collect();
        let failures: Vec<_> = stream::iter(steps).buffer_unordered(SMALL_REQUESTS_MAX).collect().await;
        let failures: BTreeMap<_, _> = failures.into_iter().flatten().collect();
        if failures.is_empty() { Ok(()) } else { Err(failures) }
    }

    async fn follow_logs(&self, ranges: &[&SourceGroup]) -> Infallible {
        loop {
            sleep(FOLLOW_INTERVAL).await;
            // Errors are ignored here, because the final round reports any failure that persists.
            let _ = self.for_each_range(ranges, async |range, poll| self.catch_up(range, poll).await).await;
        }
    }

    async fn store_base(&self, range: &SourceGroup, poll: &Poll, clock: ClusterClock) -> Result<()> {
        let Self { capture, options, holder, .. } = self;
        let archived = match self.unchanged_position(range, poll).await? {
            Some(end) => (end, GroupOutcome::Unchanged(end.index)),
            None => {
                let sources = &if options.local { poll.newest_sources() } else { poll.sources() };
                let request = BaseRequest {
                    group: range,
                    sources,
                    options: *options,
                    holder,
                    clock,
                    on_start: &|_| (),
                };
                let exported = capture.store_base(&request).await?;
                (exported.end, GroupOutcome::Exported(exported))
            }
        };
        self.archived().insert(range.history.clone(), archived);
        Ok(())
    }

    /// Returns the end of the newest base, if both its state and its sharding policy are current.
    async fn unchanged_position(&self, range: &SourceGroup, poll: &Poll) -> Result<Option<Position>> {
        let history = self.inventory.histories.get(&range.history).filter(|_| !self.options.full);
        let index = self.capture.unchanged_index(history, poll).await?;
        let Some(name) = index.and_then(|_| history?.newest_base()) else { return Ok(None) };
        let base = self.capture.archive.read_base(&range.history, name).await?;
        let is_current = base.description.group.is_some_and(|group| group.range == range.membership);
        Ok(is_current.then(|| from_wire(&base.end)))
    }

    /// Archives the log up to the polled index. After a gap, the range needs a new base.
    async fn catch_up(&self, range: &SourceGroup, poll: &Poll) -> Result<()> {
        let goal = if self.options.local { Some(poll.newest().index) } else { poll.confirmed_index() };
        while let Some(cursor) =
            self.cursor(range).filter(|cursor| goal.is_none_or(|goal| cursor.index < goal))
        {
            let sources = poll.sources_after(cursor.index);
            let no_leader = || BackupError::new(errors::NO_QUORUM, format!("{} has no leader", range.name));
            if sources.is_empty() {
                return Err(no_leader());
            }
            match self.capture.store_log(range, cursor, &sources).await? {
                FetchResult::CaughtUp(end) | FetchResult::Partial(end) => {
                    self.archived().entry(range.history.clone()).and_modify(|(cursor, _)| *cursor = end);
                    goal.ok_or_else(no_leader)?;
                }
                FetchResult::Split { .. } | FetchResult::Gap | FetchResult::Failed => {
                    _ = self.archived().remove(&range.history);
                }
            }
        }
        Ok(())
    }
}
