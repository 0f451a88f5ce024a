//! Runs the backup service: scheduled bases, continuous log archiving and retention.
//!
//! One loop owns all state. Transfers run as separate tasks and report [`Event`]s, so a slow store or a large
//! base delays neither the polls nor the log holds that they renew.

mod groups;
mod publish;
mod waiting;

use super::{
    Capture, ExportedBase, Metrics,
    view::{CatalogView, ViewOptions, millis},
};
use crate::{
    BackupError, Progress, Result,
    archive::{Archive, PruneResult, Retention},
    plan::{
        HistoryId, Scope,
        follow::{CatalogWrite, FetchResult, Position, Schedule},
    },
};
use groups::TrackedGroup;
use publish::PublishState;
use quorate_client::Client;
use quorate_proto::{errors, v1::Plugin};
use std::{collections::BTreeMap, fmt::Display, pin::pin, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until, timeout},
};

/// How long a poll waits for a fresh list of groups before it uses the previous one.
const REFRESH_WAIT: Duration = Duration::from_secs(2);
/// How long a stopping service tries to archive the remaining entries.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(20);
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a stopping service tries to write its final record.
const FINAL_RECORD_TIMEOUT: Duration = Duration::from_secs(5);
/// The lowest lag that counts as a problem.
const LAG_LIMIT_MIN: Duration = Duration::from_secs(60);

/// The settings of a backup service.
#[derive(Clone, Debug)]
pub struct ServiceOptions {
    pub scope: Scope,
    /// The interval between bases.
    pub base_interval: Duration,
    /// The period that must stay restorable; `None` deletes nothing.
    pub retention_period: Option<Duration>,
    /// Whether to archive the log between bases.
    pub is_continuous: bool,
    /// The interval between polls. Nodes release their log holds after ten minutes without a poll.
    pub poll_interval: Duration,
}

impl ServiceOptions {
    /// Whether the history's log is archived. The logs of ranges always are, because their bases alone are
    /// not consistent with each other.
    fn archives_log(&self, history: &HistoryId) -> bool {
        self.is_continuous || history.sharded.is_some()
    }

    /// Returns the highest archiving lag that is normal for these options.
    pub(super) fn lag_limit(&self) -> Duration {
        let bases = if self.is_continuous { Duration::ZERO } else { self.base_interval.saturating_mul(2) };
        bases.saturating_add(self.poll_interval.saturating_mul(3)).max(LAG_LIMIT_MIN)
    }
}

/// The result of a task.
enum Event {
    ViewRefreshed(Result<Box<CatalogView>>),
    Exported(HistoryId, Result<ExportedBase>),
    Fetched(HistoryId, Result<FetchResult>),
    /// A check has finished. Carries whether the history is still restorable.
    Checked(HistoryId, Result<bool>),
    /// A catalog write has finished. Carries the plugins of the archived catalog.
    CatalogWritten(CatalogWrite, Result<Vec<Plugin>>),
    /// A write of the service's record has finished. Carries the number of retired marks that were stored.
    RecordWritten(Result<usize>),
    Pruned(Result<PruneResult>),
    ProgressReported,
    /// The archive's format objects have disappeared, so the archive was probably emptied.
    ArchiveEmptied,
}

/// A backup service. It keeps no local state, and resumes from the archive.
pub struct BackupService {
    capture: Arc<Capture>,
    options: ServiceOptions,
    metrics: Arc<Metrics>,
    /// The name of the service's log holds, which keep nodes from compacting unarchived entries. The holds
    /// outlive the process, so a prompt restart leaves no gap.
    holder: String,
    view: CatalogView,
    is_refreshing: bool,
    is_stopping: bool,
    groups: BTreeMap<HistoryId, TrackedGroup>,
    schedule: Schedule,
    published: PublishState,
    tasks: JoinSet<Event>,
    /// Receives the position of the exported state at the start of each export attempt.
    export_starts: mpsc::UnboundedReceiver<(HistoryId, Position)>,
    export_starts_sender: mpsc::UnboundedSender<(HistoryId, Position)>,
}

impl BackupService {
    /// Reads the progress of earlier backups, and records the retention period in the archive.
    async fn try_start(client: &Client, archive: &Archive, options: ServiceOptions) -> Result<Self> {
        let view = CatalogView::read(client, &options.scope, ViewOptions::default()).await?;
        let capture = Capture::prepare(client, archive, &options.scope, &view, &Progress::default()).await?;
        if let Some(warning) = view.omission(&options.scope) {
            tracing::warn!("{warning}");
        }
        let (export_starts_sender, export_starts) = mpsc::unbounded_channel();
        let mut service = Self {
            capture: Arc::new(capture),
            schedule: Schedule::new(millis(options.base_interval), view.clock.now_ms()),
            holder: format!("backup-{}-{}", view.catalog.time_ms, std::process::id()),
            metrics: Arc::new(Metrics::new(&options)),
            options,
            view,
            is_refreshing: false,
            is_stopping: false,
            groups: BTreeMap::new(),
            published: PublishState::default(),
            tasks: JoinSet::new(),
            export_starts,
            export_starts_sender,
        };
        service.track_groups();
        service.resume_groups().await?;
        service.start_record().await?;
        service.publish_lag();
        tracing::info!(groups = service.groups.len(), "backing up {}", service.options.scope);
        Ok(service)
    }

    /// Writes the service's first record. If the archive is full, prunes it with the new retention period and
    /// retries.
    async fn start_record(&self) -> Result<()> {
        let (archive, record) = (&self.capture.archive, self.build_record());
        match (archive.start_run(&record).await, record.retention_ms) {
            (Err(error), Some(retention_ms)) if error.is_archive_full() => {
                tracing::warn!("{error}; deleting expired backups");
                let retention = Retention { retention_ms, overrides_service: true, is_immediate: true };
                let pruned = archive.prune(&record.scope, retention, &self.view.retention_catalog()).await?;
                publish::log_pruned(&pruned);
                archive.start_run(&record).await
            }
            (started, _) => started,
        }
    }

    #[must_use]
    pub fn metrics(&self) -> Arc<Metrics> {
        self.metrics.clone()
    }

    /// Runs until `stop` completes, and retries whatever fails. With log archiving, it then archives every command
    /// that was acknowledged before the stop. For a cluster, it also archives the current tokens.
    ///
    /// Returns the time up to which the whole scope is archived, in milliseconds since the Unix epoch.
    ///
    /// # Errors
    /// Fails if the final flush is incomplete, or the nodes now belong to another cluster.
    pub async fn run(mut self, stop: impl Future<Output = ()>) -> Result<u64> {
        let mut stop = pin!(stop);
        while !self.is_stopping {
            let next = Instant::now() + self.options.poll_interval;
            self.tick().await?;
            tokio::select! {
                biased;
                () = &mut stop => self.is_stopping = true,
                handled = self.handle_events(next, |_| false) => handled?,
            }
        }
        let flushed = timeout(FLUSH_TIMEOUT, self.flush()).await;
        self.tasks.shutdown().await;
        let recorded = timeout(FINAL_RECORD_TIMEOUT, self.write_record(self.build_record())).await;
        let incomplete = |_| {
            let message = format!("stopped before all changes were archived: {}", self.describe_lag());
            BackupError::new(errors::BACKUP_INCOMPLETE, message)
                .with_cause("a group or the store is unavailable, or a base was still being uploaded")
                .with_remedy("start the service again; it resumes from the archive")
        };
        flushed.map_err(incomplete)??;
        recorded.map_err(incomplete)??;
        Ok(self.archived_until_ms())
    }

    async fn flush(&mut self) -> Result<()> {
        if self.options.scope == Scope::Cluster {
            // Reading tokens is audited, so polls omit them and cannot detect whether they have changed.
            self.schedule.catalog_changed(self.view.clock.now_ms());
        } else if !self.options.is_continuous {
            return Ok(());
        }
        // Choose a stop time after all progress marks, so that only a later poll can confirm the flush, even
        // if the clock has stepped back.
        let times = self.groups.values().filter_map(TrackedGroup::live_mark).map(|mark| mark.time_ms);
        let stop_ms = times.fold(self.view.clock.now_ms(), u64::max) + 1;
        loop {
            self.tick().await?;
            if self.view.catalog.time_ms >= stop_ms
                && (!self.options.is_continuous
                    || self.groups.values().all(|group| group.is_flushed(stop_ms)))
                && self.schedule.is_catalog_archived()
            {
                return Ok(());
            }
            self.handle_events(Instant::now() + FLUSH_POLL_INTERVAL, |_| false).await?;
        }
    }

    async fn tick(&mut self) -> Result<()> {
        if !self.is_refreshing {
            self.is_refreshing = true;
            let capture = self.capture.clone();
            self.tasks.spawn(async move {
                Event::ViewRefreshed(capture.read_view(ViewOptions::default()).await.map(Box::new))
            });
            self.handle_events(Instant::now() + REFRESH_WAIT, |service| !service.is_refreshing).await?;
        }
        self.poll_groups().await?;
        self.publish();
        Ok(())
    }

    /// Handles events until the deadline or until `is_done` returns `true`. Cancel safe.
    async fn handle_events(&mut self, deadline: Instant, is_done: fn(&Self) -> bool) -> Result<()> {
        while !is_done(self) {
            tokio::select! {
                biased;
                Some((history, state)) = self.export_starts.recv() => self.on_export_started(&history, state),
                () = sleep_until(deadline) => break,
                Some(event) = self.tasks.join_next() => self.handle(event?)?,
            }
        }
        Ok(())
    }

    fn handle(&mut self, event: Event) -> Result<()> {
        match event {
            Event::ViewRefreshed(result) => self.on_view_refreshed(result)?,
            Event::Exported(history, result) => self.on_export_finished(&history, result),
            Event::Fetched(history, result) => self.on_fetch_finished(&history, result),
            Event::Checked(history, result) => self.on_check_finished(&history, result),
            Event::ArchiveEmptied => self.on_archive_emptied(),
            Event::CatalogWritten(write, result) => self.on_catalog_written(write, result),
            Event::RecordWritten(result) => self.on_record_written(result),
            Event::Pruned(result) => self.on_pruned(result),
            Event::ProgressReported => {}
        }
        Ok(())
    }

    fn on_view_refreshed(&mut self, result: Result<Box<CatalogView>>) -> Result<()> {
        self.is_refreshing = false;
        match result {
            Ok(view) => {
                if view.differs_from(&self.view) {
                    self.schedule.catalog_changed(view.clock.now_ms());
                }
                self.view = *view;
                self.track_groups();
            }
            // The nodes belong to another cluster, in which the same group IDs identify other groups.
            Err(error) if error.is(errors::BACKUP_INCOMPLETE) => return Err(error),
            Err(error) => self.report_failure("read the catalog", &error),
        }
        Ok(())
    }

    fn report_failure(&mut self, action: impl Display, error: &BackupError) {
        self.published.is_archive_full |= error.is_archive_full();
        self.metrics.failures.inc();
        tracing::warn!(reason = %error.reason, "cannot {action}, and will retry: {}", error.message);
    }
}
