//! Orders the steps of a scheduled backup: first the bases, then the catalog, and then pruning.

use super::HistoryFollower;
use std::mem;

/// The maximum time for which a changed catalog waits for the first bases of new groups.
const CATALOG_DELAY_MS_MAX: u64 = 60_000;

/// A request to archive the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CatalogWrite {
    /// Set if this write completes a backup: the time at or after which every group's base was current.
    pub completes_ms: Option<u64>,
}

/// Decides when bases, catalog snapshots and pruning are due.
///
/// Backups are due at multiples of the interval since the Unix epoch, so a restart does not shift the
/// schedule.
#[derive(Clone, Debug)]
pub struct Schedule {
    interval_ms: u64,
    /// The due time of the oldest incomplete backup.
    pending_ms: u64,
    catalog_changed_ms: Option<u64>,
    /// The time of the oldest catalog change that the write in flight includes.
    writing_changed_ms: Option<u64>,
    is_writing_catalog: bool,
    is_pruning_due: bool,
}

impl Schedule {
    /// Creates a schedule whose first backup is due immediately.
    #[must_use]
    pub fn new(interval_ms: u64, now_ms: u64) -> Self {
        let mut schedule = Self {
            interval_ms: interval_ms.max(1),
            pending_ms: 0,
            catalog_changed_ms: Some(now_ms),
            writing_changed_ms: None,
            is_writing_catalog: false,
            is_pruning_due: false,
        };
        schedule.pending_ms = schedule.due_ms(now_ms);
        schedule
    }

    /// Returns the latest time up to `now_ms` at which a backup became due. Never returns 0, which means "no
    /// base".
    #[must_use]
    pub fn due_ms(&self, now_ms: u64) -> u64 {
        (now_ms - now_ms % self.interval_ms).max(1)
    }

    /// Records that groups, plugins or tenants have changed.
    pub fn catalog_changed(&mut self, now_ms: u64) {
        self.catalog_changed_ms.get_or_insert(now_ms);
    }

    /// Whether every recorded change of the catalog is archived.
    #[must_use]
    pub fn is_catalog_archived(&self) -> bool {
        self.catalog_changed_ms.is_none() && !self.is_writing_catalog
    }

    /// The time of the oldest recorded change of the catalog that is not archived.
    #[must_use]
    pub fn unarchived_since_ms(&self) -> Option<u64> {
        self.writing_changed_ms.or(self.catalog_changed_ms)
    }

    /// Decides whether to archive the catalog now, given the followers of all groups that are not deleted.
    /// Report the result with [`Self::catalog_written`] or [`Self::catalog_failed`].
    pub fn next_catalog_write<'a>(
        &mut self,
        followers: impl IntoIterator<Item = &'a HistoryFollower>,
        now_ms: u64,
    ) -> Option<CatalogWrite> {
        let (mut oldest_ms, mut awaits_base) = (now_ms, false);
        for follower in followers {
            oldest_ms = oldest_ms.min(follower.base_ms());
            awaits_base |= follower.is_exporting_first_base();
        }
        let completes_ms = (oldest_ms >= self.pending_ms).then_some(oldest_ms);
        let is_change_due = self.catalog_changed_ms.is_some_and(|changed_ms| {
            !awaits_base || now_ms.saturating_sub(changed_ms) >= CATALOG_DELAY_MS_MAX
        });
        if self.is_writing_catalog || (completes_ms.is_none() && !is_change_due) {
            return None;
        }
        (self.is_writing_catalog, self.writing_changed_ms) = (true, self.catalog_changed_ms.take());
        Some(CatalogWrite { completes_ms })
    }

    /// Records that the catalog and its plugins are durable.
    pub fn catalog_written(&mut self, write: CatalogWrite) {
        (self.is_writing_catalog, self.writing_changed_ms) = (false, None);
        if let Some(completed_ms) = write.completes_ms {
            self.pending_ms =
                (completed_ms - completed_ms % self.interval_ms).saturating_add(self.interval_ms);
            self.is_pruning_due = true;
        }
    }

    /// Records that the catalog must be written again.
    pub fn catalog_failed(&mut self, now_ms: u64) {
        self.catalog_changed_ms = self.unarchived_since_ms().or(Some(now_ms));
        (self.is_writing_catalog, self.writing_changed_ms) = (false, None);
    }

    /// Returns `true` once after each complete backup, to trigger pruning. Nothing expires while backups
    /// fail.
    pub fn take_pruning_due(&mut self) -> bool {
        mem::take(&mut self.is_pruning_due)
    }
}
