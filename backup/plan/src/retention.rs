//! Decides which objects have expired, and in which order to delete them.
//!
//! A plan is a sequence of steps. The objects of one step may be deleted in any order, but only after all earlier steps.
//! Wherever the deletion stops, every listed range can be restored, and nothing appears to be lost.

use crate::{BaseName, History, HistoryPart, Inventory, LogName, Scope};
use quorate_types::ClusterId;

/// The maximum duration of a backup. A backup that takes longer is abandoned, because pruning does not
/// protect its objects indefinitely.
pub const BACKUP_DURATION_MS_MAX: u64 = 24 * 3_600_000;
/// How long unreferenced objects are kept for running backups. The second day allows for clock differences.
pub const GRACE_MS: u64 = 2 * BACKUP_DURATION_MS_MAX;

/// Whether every backup that was running at `time_ms` has ended by `now_ms`.
#[must_use]
pub fn is_past_grace(time_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(time_ms) > GRACE_MS
}

impl Inventory {
    /// Returns the start of the retention window of `scope`. The window is the longest of `retention_ms` and
    /// the retention periods of all backup services that include the scope.
    #[must_use]
    pub fn cutoff_ms(&self, cluster: ClusterId, scope: &Scope, retention_ms: u64, now_ms: u64) -> u64 {
        let runs = self.runs.iter().filter(|(id, run_scope, _)| *id == cluster && run_scope.includes(scope));
        now_ms.saturating_sub(
            runs.map(|(.., period_ms)| period_ms.unwrap_or(u64::MAX)).fold(retention_ms, u64::max),
        )
    }

    /// The time of the catalog snapshot that was current at `time_ms`.
    #[must_use]
    pub fn catalog_at(&self, cluster: ClusterId, scope: &Scope, time_ms: u64) -> Option<u64> {
        self.catalogs.get(&(cluster, scope.clone()))?.range(..=time_ms).next_back().copied()
    }

    /// Plans the deletion of everything that `history` does not need to restore the times from `cutoff_ms` on.
    ///
    /// `group_exists` says whether the group may have existed at or after the cutoff. The last backup of such a group
    /// never expires.
    #[must_use]
    pub fn plan_expiry(
        &self,
        history: &History,
        group_exists: bool,
        cutoff_ms: u64,
        now_ms: u64,
    ) -> Vec<Vec<HistoryPart>> {
        let id = &history.id;
        let epochs = self
            .histories
            .range(id..)
            .take_while(|(other, _)| (other.cluster, other.group) == (id.cluster, id.group));
        let continued = id.first_range().and_then(|range| self.histories.get_key_value(&range));
        let is_superseded =
            epochs.skip(1).chain(continued).any(|(_, later)| later.oldest_required_base(cutoff_ms).is_some());
        let has_ended = (is_superseded || !group_exists) && history.last_activity_ms() < cutoff_ms;
        if has_ended { history.expire_all(now_ms) } else { history.expire_before(cutoff_ms, now_ms) }
    }
}

impl History {
    /// Whether there may be unreferenced chunks. Identifying them requires reading the manifests.
    #[must_use]
    pub fn may_have_garbage(&self, now_ms: u64) -> bool {
        self.has_retired_manifest
            || self.chunk_times.iter().any(|time| is_past_grace(*time, now_ms) && !self.has_backup(*time))
    }

    /// Whether the backup that started at `taken_ms` has written its manifest.
    #[must_use]
    pub fn has_backup(&self, taken_ms: u64) -> bool {
        self.bases.iter().any(|base| base.taken_ms == taken_ms)
    }

    fn last_activity_ms(&self) -> u64 {
        let times =
            self.bases.iter().map(|base| base.taken_ms).chain(self.logs.iter().map(|log| log.time_ms));
        times.chain(self.marks.union(&self.local_marks).map(|mark| mark.time_ms)).max().unwrap_or(0)
    }

    /// Returns the newest complete base from before the retention window. It is the oldest base that must be
    /// kept.
    fn oldest_required_base(&self, cutoff_ms: u64) -> Option<&BaseName> {
        let old = self.bases.iter().take_while(|base| base.taken_ms.max(base.time_ms) <= cutoff_ms);
        old.filter(|base| self.logs_for(base.index + 1, base.end).is_ok()).last()
    }

    /// Whether the log object may belong to a backup that has yet to write its manifest.
    fn is_in_flight(&self, log: &LogName, now_ms: u64) -> bool {
        log.export_ms.is_some_and(|taken_ms| !self.has_backup(taken_ms) && !is_past_grace(taken_ms, now_ms))
    }

    /// Plans the deletion of the objects that precede the oldest required base, starting with the oldest
    /// base.
    fn expire_before(&self, cutoff_ms: u64, now_ms: u64) -> Vec<Vec<HistoryPart>> {
        let Some(oldest_base) = self.oldest_required_base(cutoff_ms) else { return Vec::new() };
        let is_kept = |taken_ms| self.bases.range(oldest_base..).any(|base| base.taken_ms == taken_ms);
        let logs = self.logs.iter().filter(|log| match log.export_ms {
            None => log.last <= oldest_base.index,
            // The oldest required base has its own copy of the entries up to its `end`.
            Some(taken_ms) => {
                log.last <= oldest_base.end && !is_kept(taken_ms) && !self.is_in_flight(log, now_ms)
            }
        });
        let marks = self.marks.iter().filter(|mark| {
            mark.index < oldest_base.index
                || self.marks.range(*mark..).nth(1).is_some_and(|next| next.index == mark.index)
        });
        let local = self.local_marks.iter().filter(|mark| mark.index < oldest_base.index);
        let marks = marks.copied().map(HistoryPart::Mark).chain(local.copied().map(HistoryPart::LocalMark));
        let rest = logs.copied().map(HistoryPart::Log).chain(marks).collect();
        self.bases.range(..oldest_base).map(|base| vec![HistoryPart::Base(*base)]).chain([rest]).collect()
    }

    /// Plans the deletion of the whole history. The log is deleted from its end, so that no log object
    /// outlives the base that it continues.
    fn expire_all(&self, now_ms: u64) -> Vec<Vec<HistoryPart>> {
        let logs = self.logs.iter().filter(|log| !self.is_in_flight(log, now_ms));
        let (exported, continuous): (Vec<LogName>, Vec<LogName>) =
            logs.partition(|log| log.export_ms.is_some());
        let mut steps = vec![self.mark_parts()];
        steps.extend(continuous.into_iter().rev().map(|log| vec![HistoryPart::Log(log)]));
        steps.push(self.bases.iter().copied().map(HistoryPart::Base).collect());
        steps.push(exported.into_iter().map(HistoryPart::Log).collect());
        steps.extend(self.uses_messages.then(|| vec![HistoryPart::MessagesFlag]));
        steps
    }
}
