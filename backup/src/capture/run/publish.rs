//! Performs the backup service's work that concerns all groups: writing its progress record and the catalog,
//! pruning, and reporting the lag.

use super::{BackupService, Event, groups::TrackedGroup};
use crate::{
    Result,
    archive::{PruneResult, Retention, RunRecord},
    capture::{
        EXPORTS_MAX, SMALL_REQUESTS_MAX,
        view::{ViewOptions, millis},
    },
    plan::{HistoryId, Mark, UnarchivedRange, follow::CatalogWrite, format_time},
};
use futures::future::try_join_all;
use quorate_proto::v1::{Plugin, RecordBackupRequest};
use std::time::{Duration, Instant};

/// How often the service's progress record is written while no group changes.
const IDLE_RECORD_INTERVAL: Duration = Duration::from_secs(60);
/// How often the progress record is written with log archiving, where only that record makes recent times
/// restorable. This is below the default poll interval, so that every poll writes the record.
const CONTINUOUS_RECORD_INTERVAL: Duration = Duration::from_secs(4);
/// How often a full archive is pruned.
const FULL_PRUNE_INTERVAL: Duration = Duration::from_secs(60);
const LAG_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// How often progress is reported to the cluster. A report may be overdue by `REPORT_GRACE` before the
/// cluster warns.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
const REPORT_GRACE: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct PublishState {
    /// When the last record was written, and the indexes of its marks. `None` if the record must be written
    /// again.
    last_record: Option<(Instant, Vec<u64>)>,
    /// Marks that were removed from the record, and must be stored as separate objects before the record is
    /// overwritten.
    retired_marks: Vec<(HistoryId, Mark)>,
    /// The plugins of the last archived catalog.
    plugins: Vec<Plugin>,
    is_writing_record: bool,
    is_pruning: bool,
    /// Whether a write has failed for lack of space since `last_full_prune`.
    pub(super) is_archive_full: bool,
    last_full_prune: Option<Instant>,
    last_lag_warning: Option<Instant>,
    last_report: Option<Instant>,
}

impl PublishState {
    /// Queues the group's current mark to be stored as a separate object, so that the period that only this
    /// mark covers stays restorable.
    pub(super) fn retire_mark(&mut self, group: &TrackedGroup) {
        self.retired_marks.extend(group.live_mark().map(|mark| (group.source.history.clone(), mark)));
    }
}

impl BackupService {
    pub(super) fn publish(&mut self) {
        self.publish_lag();
        self.publish_record();
        self.publish_catalog();
        self.report_to_cluster();
        self.prune();
    }

    fn report_to_cluster(&mut self) {
        let is_due = self.published.last_report.is_none_or(|last| last.elapsed() >= REPORT_INTERVAL);
        let is_complete =
            self.groups.values().all(|group| group.source.is_deleted || group.live_mark().is_some());
        if !is_due || !is_complete {
            return;
        }
        self.published.last_report = Some(Instant::now());
        let request = RecordBackupRequest {
            archived_until_ms: self.archived_until_ms(),
            continuous: self.options.is_continuous,
            overdue_after_ms: millis(self.options.lag_limit().saturating_add(REPORT_GRACE)),
            ..Default::default()
        };
        let capture = self.capture.clone();
        self.tasks.spawn(async move {
            if capture.archive.is_prepared(capture.cluster, &capture.scope).await == Ok(false) {
                capture.archive.clear_write_cache().await;
                return Event::ArchiveEmptied;
            }
            capture.report_backup(request).await;
            Event::ProgressReported
        });
    }

    pub(super) fn on_archive_emptied(&mut self) {
        self.metrics.failures.inc();
        tracing::warn!("the archive appears to have been emptied; checking all backups");
        self.groups.values_mut().for_each(|group| group.follower.request_check());
        self.published.plugins.clear();
        self.schedule.catalog_changed(self.view.clock.now_ms());
    }

    fn most_lagging_group(&self) -> Option<&TrackedGroup> {
        self.groups
            .values()
            .filter(|group| !group.source.is_deleted)
            .min_by_key(|group| group.archived_until_ms())
    }

    /// Returns the time up to which the whole scope is archived. It is at most the time of the catalog view,
    /// because groups created after that are unknown.
    pub(super) fn archived_until_ms(&self) -> u64 {
        let catalog_ms =
            self.schedule.unarchived_since_ms().unwrap_or(u64::MAX).min(self.view.catalog.time_ms);
        self.most_lagging_group().map_or(u64::MAX, TrackedGroup::archived_until_ms).min(catalog_ms)
    }

    pub(super) fn describe_lag(&self) -> String {
        let until_ms = self.archived_until_ms();
        match self.most_lagging_group().filter(|group| group.archived_until_ms() == until_ms) {
            Some(group) if group.live_mark().is_none() => {
                format!("group {} has no base yet", group.source.name)
            }
            Some(group) => format!("group {} is archived until {}", group.source.name, format_time(until_ms)),
            None => format!("the catalog is archived until {}", format_time(until_ms)),
        }
    }

    pub(super) fn publish_lag(&mut self) {
        let lag = Duration::from_millis(self.view.clock.now_ms().saturating_sub(self.archived_until_ms()));
        self.metrics.set_lag(lag);
        let may_warn =
            self.published.last_lag_warning.is_none_or(|last| last.elapsed() >= LAG_WARNING_INTERVAL);
        if lag > self.options.lag_limit() && may_warn {
            self.published.last_lag_warning = Some(Instant::now());
            tracing::warn!("the archive is behind: {}", self.describe_lag());
        }
    }

    pub(super) fn build_record(&self) -> RunRecord {
        let without_base =
            self.groups.values().filter(|group| !group.source.is_deleted && group.live_mark().is_none());
        let unarchived = without_base.filter_map(|TrackedGroup { source, .. }| {
            let (sharded, group) = (source.history.sharded?, source.history.group);
            Some(UnarchivedRange { sharded, group, created_ms: source.created_ms })
        });
        RunRecord {
            unarchived: unarchived.collect(),
            cluster: self.view.cluster,
            scope: self.options.scope.clone(),
            retention_ms: self.options.retention_period.map(millis),
            updated_ms: self.view.clock.now_ms(),
            archived_until_ms: self.archived_until_ms(),
            marks: self
                .groups
                .iter()
                .filter_map(|(id, group)| Some((id.clone(), group.live_mark()?)))
                .collect(),
        }
    }

    fn publish_record(&mut self) {
        let record = self.build_record();
        let indexes: Vec<_> = record.marks.iter().map(|(_, mark)| mark.index).collect();
        let interval =
            if self.options.is_continuous { CONTINUOUS_RECORD_INTERVAL } else { IDLE_RECORD_INTERVAL };
        let is_fresh = self
            .published
            .last_record
            .as_ref()
            .is_some_and(|(written_at, written)| *written == indexes && written_at.elapsed() < interval);
        if is_fresh || self.published.is_writing_record || self.is_stopping {
            return;
        }
        (self.published.last_record, self.published.is_writing_record) =
            (Some((Instant::now(), indexes)), true);
        let write = self.write_record(record);
        self.tasks.spawn(async { Event::RecordWritten(write.await) });
    }

    /// Writes the retired marks and then the record. Returns the number of retired marks written.
    pub(super) fn write_record(&self, record: RunRecord) -> impl Future<Output = Result<usize>> + use<> {
        let (archive, retired) = (self.capture.archive.clone(), self.published.retired_marks.clone());
        async move {
            for marks in retired.chunks(SMALL_REQUESTS_MAX) {
                try_join_all(marks.iter().map(|(history, mark)| archive.write_mark(history, *mark))).await?;
            }
            archive.write_run(&record).await?;
            Ok(retired.len())
        }
    }

    pub(super) fn on_record_written(&mut self, result: Result<usize>) {
        self.published.is_writing_record = false;
        match result {
            Ok(marks) => _ = self.published.retired_marks.drain(..marks),
            Err(error) => {
                self.published.last_record = None;
                self.report_failure("record the progress", &error);
            }
        }
    }

    fn publish_catalog(&mut self) {
        // Start no further writes while stopping. Otherwise a short interval could keep a write in flight,
        // and delay the stop.
        if self.is_stopping && self.schedule.is_catalog_archived() {
            return;
        }
        let followers =
            self.groups.values().filter(|group| !group.source.is_deleted).map(|group| &group.follower);
        let Some(write) = self.schedule.next_catalog_write(followers, self.view.clock.now_ms()) else {
            return;
        };
        // A complete backup must not rely on objects that were written earlier, because they may have been
        // deleted.
        let is_complete = write.completes_ms.is_some();
        let archived = if is_complete { Vec::new() } else { self.published.plugins.clone() };
        let capture = self.capture.clone();
        let stored = async move {
            if is_complete {
                capture.archive.clear_write_cache().await;
            }
            let catalog =
                capture.read_view(ViewOptions { with_access_control: true, local: false }).await?.catalog;
            capture.store_catalog(&catalog, &archived).await?;
            Ok(catalog.plugins)
        };
        self.tasks.spawn(async move { Event::CatalogWritten(write, stored.await) });
    }

    pub(super) fn on_catalog_written(&mut self, write: CatalogWrite, result: Result<Vec<Plugin>>) {
        match result {
            Ok(plugins) => {
                self.published.plugins = plugins;
                // Rewrite the record, because this catalog write may have advanced the archived time.
                self.published.last_record = None;
                self.schedule.catalog_written(write);
                if let Some(completed_ms) = write.completes_ms {
                    self.metrics.last_success.set(Duration::from_millis(completed_ms).as_secs_f64());
                    tracing::info!("completed a backup of {}", self.options.scope);
                }
            }
            Err(error) => {
                self.schedule.catalog_failed(self.view.clock.now_ms());
                self.report_failure("archive the catalog", &error);
            }
        }
    }

    fn prune(&mut self) {
        let Some(period) = self.options.retention_period else { return };
        let published = &mut self.published;
        let is_immediate = published.is_archive_full
            && published.last_full_prune.is_none_or(|last| last.elapsed() >= FULL_PRUNE_INTERVAL);
        if published.is_pruning || self.is_stopping || !(self.schedule.take_pruning_due() || is_immediate) {
            return;
        }
        published.is_pruning = true;
        if is_immediate {
            (published.is_archive_full, published.last_full_prune) = (false, Some(Instant::now()));
        }
        let retention = Retention { retention_ms: millis(period), overrides_service: false, is_immediate };
        let (capture, catalog) = (self.capture.clone(), self.view.retention_catalog());
        self.tasks.spawn(async move {
            // Wait for this service's running exports, because pruning without a grace period would delete
            // their chunks.
            let _permits =
                if is_immediate { capture.exports.acquire_many(EXPORTS_MAX).await.ok() } else { None };
            Event::Pruned(capture.archive.prune(&capture.scope, retention, &catalog).await)
        });
    }

    pub(super) fn on_pruned(&mut self, result: Result<PruneResult>) {
        self.published.is_pruning = false;
        match result {
            Ok(pruned) => log_pruned(&pruned),
            Err(error) => self.report_failure("delete expired backups", &error),
        }
    }
}

pub(super) fn log_pruned(PruneResult { objects, warnings }: &PruneResult) {
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    tracing::info!(deleted_objects = objects, "applied the retention period");
}
