//! The work that concerns all groups of a backup service: its record, the catalog, retention and the lag.

use super::{Event, Runner, groups::Tracked};
use crate::{
    Result,
    archive::{Pruned, RunRecord},
    capture::{
        SMALL_REQUESTS_MAX,
        view::{ViewOptions, millis},
    },
    plan::{HistoryId, Mark, follow::CatalogWrite, time_text},
};
use futures::future::try_join_all;
use quorate_proto::v1::{Plugin, RecordBackupRequest};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// How often the record is written while no group changes. This is the only request that an idle scope causes.
const IDLE_RECORD_INTERVAL: Duration = Duration::from_secs(60);
const LAG_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// How often the cluster is told the progress, and how late that may be before the cluster warns.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
const REPORT_GRACE: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct Published {
    /// When the last record was written, and its indexes. `None` if it must be written again.
    record: Option<(Instant, Vec<u64>)>,
    /// Marks that leave the record, and must be stored on their own before it is overwritten.
    retired: Vec<(HistoryId, Mark)>,
    /// The plugins of the last archived catalog.
    plugins: Vec<Plugin>,
    is_writing_record: bool,
    is_pruning: bool,
    lag_warning: Option<Instant>,
    reported: Option<Instant>,
}

impl Published {
    /// Keeps the period restorable that only the group's current mark covers.
    pub(super) fn retire(&mut self, group: &Tracked) {
        self.retired.extend(group.live_mark().map(|mark| (group.source.history.clone(), mark)));
    }
}

impl Runner {
    pub(super) fn publish(&mut self) {
        self.publish_lag();
        self.publish_record();
        self.publish_catalog();
        self.report_to_cluster();
        self.prune();
    }

    fn report_to_cluster(&mut self) {
        let is_due = self.published.reported.is_none_or(|last| last.elapsed() >= REPORT_INTERVAL);
        let is_complete =
            self.groups.values().all(|group| group.source.is_deleted || group.live_mark().is_some());
        if !is_due || !is_complete {
            return;
        }
        self.published.reported = Some(Instant::now());
        let request = RecordBackupRequest {
            archived_until_ms: self.archived_until_ms(),
            continuous: self.options.is_continuous,
            overdue_after_ms: millis(self.options.lag_limit().saturating_add(REPORT_GRACE)),
            ..Default::default()
        };
        let capture = self.capture.clone();
        self.tasks.spawn(async move {
            capture.record(request).await;
            Event::Reported
        });
    }

    fn furthest_behind(&self) -> Option<&Tracked> {
        self.groups
            .values()
            .filter(|group| !group.source.is_deleted)
            .min_by_key(|group| group.archived_until_ms())
    }

    /// Groups that were created after the view are unknown, so its time is an upper bound.
    pub(super) fn archived_until_ms(&self) -> u64 {
        let catalog_ms =
            self.schedule.unarchived_since_ms().unwrap_or(u64::MAX).min(self.view.catalog.time_ms);
        self.furthest_behind().map_or(u64::MAX, Tracked::archived_until_ms).min(catalog_ms)
    }

    pub(super) fn describe_lag(&self) -> String {
        let until_ms = self.archived_until_ms();
        match self.furthest_behind().filter(|group| group.archived_until_ms() == until_ms) {
            Some(group) if group.live_mark().is_none() => {
                format!("group {} has no base yet", group.source.name)
            }
            Some(group) => format!("group {} is archived until {}", group.source.name, time_text(until_ms)),
            None => format!("the catalog is archived until {}", time_text(until_ms)),
        }
    }

    pub(super) fn publish_lag(&mut self) {
        let lag = Duration::from_millis(self.view.clock.now_ms().saturating_sub(self.archived_until_ms()));
        self.metrics.set_lag(lag);
        let may_warn = self.published.lag_warning.is_none_or(|last| last.elapsed() >= LAG_WARNING_INTERVAL);
        if lag > self.options.lag_limit() && may_warn {
            self.published.lag_warning = Some(Instant::now());
            tracing::warn!("the archive is behind: {}", self.describe_lag());
        }
    }

    pub(super) fn record(&self) -> RunRecord {
        RunRecord {
            cluster: self.view.cluster,
            scope: self.options.scope.clone(),
            keep_ms: self.options.keep.map(millis),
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
        let record = self.record();
        let indexes: Vec<_> = record.marks.iter().map(|(_, mark)| mark.index).collect();
        let is_fresh = matches!(&self.published.record, Some((at, written)) if *written == indexes && at.elapsed() < IDLE_RECORD_INTERVAL);
        if is_fresh || self.published.is_writing_record || self.is_stopping {
            return;
        }
        (self.published.record, self.published.is_writing_record) = (Some((Instant::now(), indexes)), true);
        let write = self.write_record(record);
        self.tasks.spawn(async { Event::RecordWritten(write.await) });
    }

    /// Writes the retired marks and then the record. Returns the number of those marks.
    pub(super) fn write_record(&self, record: RunRecord) -> impl Future<Output = Result<usize>> + use<> {
        let (archive, retired) = (self.capture.archive.clone(), self.published.retired.clone());
        async move {
            for marks in retired.chunks(SMALL_REQUESTS_MAX) {
                try_join_all(marks.iter().map(|(history, mark)| archive.write_mark(history, *mark))).await?;
            }
            archive.write_run(&record).await?;
            Ok(retired.len())
        }
    }

    pub(super) fn record_written(&mut self, result: Result<usize>) {
        self.published.is_writing_record = false;
        match result {
            Ok(marks) => _ = self.published.retired.drain(..marks),
            Err(error) => {
                self.published.record = None;
                self.report_failure("record the progress", &error);
            }
        }
    }

    fn publish_catalog(&mut self) {
        // Otherwise a short interval could keep a write in flight, and delay the stop.
        if self.is_stopping && self.schedule.is_catalog_archived() {
            return;
        }
        let followers =
            self.groups.values().filter(|group| !group.source.is_deleted).map(|group| &group.follower);
        let Some(write) = self.schedule.next_catalog(followers, self.view.clock.now_ms()) else { return };
        let (capture, archived) = (self.capture.clone(), self.published.plugins.clone());
        let stored = async move {
            let catalog = capture.read_view(ViewOptions { access: true, local: false }).await?.catalog;
            capture.store_catalog(&catalog, &archived).await?;
            Ok(catalog.plugins)
        };
        self.tasks.spawn(async move { Event::CatalogWritten(write, stored.await) });
    }

    pub(super) fn catalog_written(&mut self, write: CatalogWrite, result: Result<Vec<Plugin>>) {
        match result {
            Ok(plugins) => {
                self.published.plugins = plugins;
                // The recorded progress may have been waiting for this write.
                self.published.record = None;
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
        let Some(keep) = self.options.keep else { return };
        if self.published.is_pruning || self.is_stopping || !self.schedule.take_retention() {
            return;
        }
        self.published.is_pruning = true;
        let (capture, mut catalog) = (self.capture.clone(), self.view.catalog.clone());
        // One clock that is far ahead must not expire backups early.
        catalog.time_ms = catalog.time_ms.min(UNIX_EPOCH.elapsed().map_or(0, millis));
        self.tasks.spawn(async move {
            Event::Pruned(capture.archive.prune(&capture.scope, millis(keep), &catalog).await)
        });
    }

    pub(super) fn pruned(&mut self, result: Result<Pruned>) {
        self.published.is_pruning = false;
        match result {
            Ok(Pruned { objects }) => {
                tracing::info!(deleted_objects = objects, "applied the retention period");
            }
            Err(error) => self.report_failure("delete expired backups", &error),
        }
    }
}
