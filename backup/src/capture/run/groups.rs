//! Tracks the groups of a backup service, and executes the actions that each group's `HistoryFollower`
//! returns.

use super::{BackupService, Event};
use crate::{
    BackupError, Result,
    capture::{
        ExportOptions, ExportedBase, SMALL_REQUESTS_MAX, base::BaseRequest, from_wire, view::SourceGroup,
    },
    plan::{
        HistoryId, Inventory, Mark,
        follow::{Action, FetchResult, HistoryFollower, Position},
    },
};
use futures::{StreamExt, TryStreamExt, stream};
use std::{collections::BTreeMap, mem};

pub(super) struct TrackedGroup {
    pub(super) source: SourceGroup,
    pub(super) follower: HistoryFollower,
    /// When the service first saw the group, or saw it deleted or undeleted.
    phase_seen_ms: u64,
    /// Whether the last log fetch failed. Suppresses repeated warnings during an outage.
    is_fetch_failing: bool,
}

impl TrackedGroup {
    fn new(source: SourceGroup, follower: HistoryFollower, now_ms: u64) -> Self {
        Self { source, follower, phase_seen_ms: now_ms, is_fetch_failing: false }
    }

    /// Returns the progress mark to publish, or `None` for a deleted group, whose name may belong to another
    /// group by now.
    pub(super) fn live_mark(&self) -> Option<Mark> {
        self.follower.restorable().filter(|_| !self.source.is_deleted)
    }

    pub(super) fn archived_until_ms(&self) -> u64 {
        // Groups from earlier releases have no creation time.
        let start_ms = if self.source.created_ms == 0 { self.phase_seen_ms } else { self.source.created_ms };
        self.follower.restorable().map_or(start_ms, |mark| mark.time_ms)
    }

    pub(super) fn is_flushed(&self, time_ms: u64) -> bool {
        // Do not wait for a deleted group: it may have been deleted because it is permanently unavailable.
        self.follower.is_flushed(time_ms) || (self.source.is_deleted && !self.follower.is_busy())
    }
}

impl BackupService {
    /// Reconciles the tracked groups with the current catalog view.
    pub(super) fn track_groups(&mut self) {
        let (mut previous, now_ms) = (mem::take(&mut self.groups), self.view.clock.now_ms());
        for source in self.view.groups.clone() {
            let group = previous.remove(&source.history).unwrap_or_else(|| {
                let follower = HistoryFollower::new(self.options.archives_log(&source.history));
                TrackedGroup::new(source.clone(), follower, now_ms)
            });
            self.track(group, source);
        }
        for group in previous.into_values() {
            match self.first_range(&group.source.history) {
                Some(range) if group.follower.has_tail(&range.follower) => {
                    self.track_tail(group, range.source.clone());
                }
                _ => {
                    self.published.retire_mark(&group);
                    self.warn_of_lost_range(&group);
                }
            }
        }
    }

    fn track(&mut self, mut group: TrackedGroup, source: SourceGroup) {
        if group.source.is_deleted != source.is_deleted {
            self.published.retire_mark(&group);
            group.phase_seen_ms = self.view.clock.now_ms();
        }
        group.source = source;
        self.groups.insert(group.source.history.clone(), group);
    }

    fn first_range(&self, unsharded: &HistoryId) -> Option<&TrackedGroup> {
        self.groups.get(&unsharded.first_range()?)
    }

    /// Keeps archiving the log of a group that has been sharded, from the replicas of its first range.
    fn track_tail(&mut self, mut group: TrackedGroup, first_range: SourceGroup) {
        group.follower.supersede();
        let source = SourceGroup { history: group.source.history.clone(), ..first_range };
        self.track(group, source);
    }

    /// Tracks the archived histories of groups that were sharded while no service ran.
    fn track_archived_tails(&mut self, inventory: &Inventory) {
        for id in inventory.histories.keys() {
            let Some(TrackedGroup { source: range, .. }) = self.first_range(id) else { continue };
            // Once the range has a base, the replicas may have compacted the tail long ago, and every start
            // would report that as a new gap.
            if inventory.histories.get(&range.history).is_none_or(|history| history.bases.is_empty()) {
                let source = SourceGroup { history: id.clone(), ..range.clone() };
                let group = TrackedGroup::new(source, HistoryFollower::default(), self.view.clock.now_ms());
                self.groups.insert(id.clone(), group);
            }
        }
    }

    /// Warns about a range that a merge removed before its first base. That loss cannot be detected from the
    /// other ranges.
    fn warn_of_lost_range(&self, TrackedGroup { source, follower, .. }: &TrackedGroup) {
        let (id, current) = (&source.history, || self.groups.keys());
        if follower.restorable().is_none()
            && current().any(|other| id.sharded.is_some() && other.sharded == id.sharded)
            && !current().any(|other| other.group == id.group)
        {
            self.metrics.gaps.inc();
            tracing::warn!(
                group = %source.name,
                "the range was removed before it had a base; the times at which it held keys cannot be restored"
            );
        }
    }

    pub(super) async fn resume_groups(&mut self) -> Result<()> {
        let inventory = &self.capture.archive.inventory(&self.options.scope).await?;
        self.track_archived_tails(inventory);
        let (archive, options) = (&self.capture.archive, &self.options);
        let now_ms = self.view.clock.now_ms();
        let resumes = self.groups.iter_mut().map(|(id, group)| async move {
            if let Some(history) = inventory.histories.get(id)
                && let Some(tip) = archive.tip(history).await?
                && archive.has_base_for(history, tip.index).await?
            {
                group.follower = HistoryFollower::resume(options.archives_log(id), history, from_wire(&tip));
                group.follower.on_check_finished(true, now_ms);
            }
            Ok::<_, BackupError>(())
        });
        stream::iter(resumes).buffer_unordered(SMALL_REQUESTS_MAX).try_collect::<()>().await?;
        // Supersedes the unsharded histories, or drops those that cannot be continued.
        self.track_groups();
        Ok(())
    }

    pub(super) async fn poll_groups(&mut self) -> Result<()> {
        let now_ms = self.view.clock.now_ms();
        let histories: Vec<_> = self.groups.keys().cloned().collect();
        // An unsharded history and its first range share one log, which must be held from the earlier cursor.
        let mut logs = BTreeMap::new();
        for TrackedGroup { source, follower, .. } in self.groups.values() {
            let (_, cursor) = logs.entry(source.history.group).or_insert((source, None));
            *cursor = follower.cursor().into_iter().chain(*cursor).min_by_key(|cursor| cursor.index);
        }
        let (ids, cursors): (Vec<_>, Vec<_>) = logs.into_iter().unzip();
        let polls: BTreeMap<_, _> =
            ids.into_iter().zip(self.capture.poll(&cursors, &self.holder).await).collect();
        // Handle finished tasks first, so that a group whose fetch ended during a slow poll can fetch again
        // without waiting for the next poll.
        while let Some(event) = self.tasks.try_join_next() {
            self.handle(event?)?;
        }
        for history in &histories {
            let Some((group, poll)) = self.groups.get_mut(history).zip(polls.get(&history.group)) else {
                continue;
            };
            let due_ms = match (group.source.is_deleted, self.options.archives_log(history)) {
                (false, _) if !self.is_stopping => self.schedule.due_ms(now_ms),
                // Without log archiving, only a new base preserves a deleted group's last changes.
                (true, false) => group.phase_seen_ms.min(now_ms),
                _ => 0,
            };
            for action in group.follower.on_poll(poll, now_ms, due_ms) {
                self.execute(history, action);
            }
        }
        Ok(())
    }

    fn execute(&mut self, history: &HistoryId, action: Action) {
        let (capture, group) = (self.capture.clone(), self.groups[history].source.clone());
        match action {
            Action::Fetch { after, sources } => self.tasks.spawn(async move {
                let result = capture.store_log(&group, after, &sources).await;
                Event::Fetched(group.history, result)
            }),
            Action::Check { index } => self.tasks.spawn(async move {
                let _permit = capture.checks.acquire().await;
                let result = capture.archive.is_restorable(&group.history, index).await;
                Event::Checked(group.history, result)
            }),
            Action::Export { sources, holds_log } => {
                let holder = if holds_log { self.holder.clone() } else { String::new() };
                let (clock, starts) = (self.view.clock, self.export_starts_sender.clone());
                self.tasks.spawn(async move {
                    let request = BaseRequest {
                        group: &group,
                        sources: &sources,
                        options: ExportOptions::default(),
                        holder: &holder,
                        clock,
                        on_start: &|state| _ = starts.send((group.history.clone(), state)),
                    };
                    Event::Exported(group.history.clone(), capture.store_base(&request).await)
                })
            }
        };
    }

    pub(super) fn on_export_started(&mut self, history: &HistoryId, state: Position) {
        if let Some(group) = self.groups.get_mut(history) {
            tracing::info!(group = %group.source.name, index = state.index, "started a base");
            group.follower.on_export_started(state);
        }
    }

    pub(super) fn on_export_finished(&mut self, history: &HistoryId, result: Result<ExportedBase>) {
        let Some(group) = self.groups.get_mut(history) else { return };
        match result {
            Ok(ExportedBase { end, taken_ms, node, uploaded_bytes, .. }) => {
                tracing::info!(group = %group.source.name, index = end.index, %node, uploaded_bytes, "archived a base");
                self.published.retire_mark(group);
                group.follower.on_export_finished(end, taken_ms);
            }
            Err(error) => {
                group.follower.on_export_failed(self.view.clock.now_ms());
                self.report_failure(format_args!("back up group {}", history.name), &error);
            }
        }
    }

    pub(super) fn on_check_finished(&mut self, history: &HistoryId, result: Result<bool>) {
        let (Some(group), now_ms) = (self.groups.get_mut(history), self.view.clock.now_ms()) else { return };
        match result {
            Ok(is_restorable) => {
                group.follower.on_check_finished(is_restorable, now_ms);
                if !is_restorable {
                    self.metrics.gaps.inc();
                    tracing::warn!(group = %history.name, "the archive has lost the latest backup; a new base will follow");
                }
            }
            Err(error) => {
                group.follower.on_check_failed(now_ms);
                self.report_failure(format_args!("check the backup of group {}", history.name), &error);
            }
        }
    }

    pub(super) fn on_fetch_finished(&mut self, history: &HistoryId, result: Result<FetchResult>) {
        let Some(group) = self.groups.get_mut(history) else { return };
        let was_failing = mem::replace(&mut group.is_fetch_failing, result.is_err());
        if let Some(action) =
            group.follower.on_fetch_finished(*result.as_ref().unwrap_or(&FetchResult::Failed))
        {
            self.execute(history, action);
        }
        match result {
            Ok(FetchResult::Gap) => {
                self.metrics.gaps.inc();
                tracing::warn!(group = %history.name, "no replica has the next entry; a new base will follow the gap");
            }
            Ok(_) if was_failing => tracing::info!(group = %history.name, "log archiving has resumed"),
            Ok(_) => {}
            Err(_) if was_failing => _ = self.metrics.failures.inc(),
            Err(error) => {
                self.report_failure(format_args!("archive the log of group {}", history.name), &error);
            }
        }
    }
}
