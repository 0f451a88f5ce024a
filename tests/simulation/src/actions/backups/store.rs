//! An object store that fails and loses responses. The archive must be restorable after every write.

use crate::{
    archive::{Archive, Object, State, Write},
    checks::{Checks, Invariant},
    cluster::Simulation,
    faults::FaultKind,
};
use quorate_backup_plan::{BaseName, History, HistoryId, HistoryPart, ObjectName};

const FAILURES_PER_MILLE: u64 = 40;

impl Simulation {
    /// Sends a request, and returns whether it succeeded. A failed request may still take effect, now or later.
    pub(super) fn send_write(&mut self, id: &HistoryId, write: Write) -> bool {
        if !self.backup_fault(FaultKind::Store, FAILURES_PER_MILLE) {
            self.apply_write(id, write);
            return true;
        }
        self.coverage.store_failures += 1;
        match self.random.backups.below(3) {
            0 => self.apply_write(id, write),
            1 => self.backups.late_writes.push((id.clone(), write)),
            _ => {}
        }
        false
    }

    pub(super) fn apply_write(&mut self, id: &HistoryId, write: Write) {
        let (Write::Put(part, _) | Write::Delete(part)) = write;
        let is_deletion = matches!(write, Write::Delete(_));
        let (name, before) = (id.object(part), self.backups.archive.history(id));
        if self.trace.keeps_lines() {
            self.trace
                .log(format_args!("    archive: {} {name}", if is_deletion { "delete" } else { "put" }));
        }
        if !is_deletion && ObjectName::parse(&name.to_string()).as_ref() != Some(&name) {
            self.checks.violate(Invariant::Restorable, format!("a listing would not recognize {name}"));
        }
        match &write {
            Write::Put(_, Object::Log(entries)) => {
                self.coverage.logs_archived += 1;
                self.checks.check_archived(id, entries);
            }
            Write::Put(HistoryPart::Base(base), _) => {
                self.coverage.bases_archived += 1;
                if before.bases.first().is_some_and(|first| base.index < first.index) {
                    self.backups.backfilled.insert(id.clone());
                }
            }
            Write::Delete(HistoryPart::Base(base)) if before.bases.contains(base) => {
                self.coverage.bases_pruned += 1;
                self.verify_base(&before, *base);
            }
            Write::Delete(HistoryPart::Chunk(_)) => self.coverage.chunks_collected += 1,
            _ => {}
        }
        self.backups.archive.apply(id, write);
        let after = self.backups.archive.history(id);
        if let Some(problem) = self.archive_problem(&before, &after) {
            self.checks.violate(Invariant::Restorable, format!("{id}, after changing {part}: {problem}"));
        }
    }

    fn archive_problem(&self, before: &History, after: &History) -> Option<String> {
        if let Some(chunk) = self.backups.archive.missing_chunk(after) {
            return Some(format!("a listed base lacks {chunk:?}"));
        }
        // The history of a purged group, or of an earlier epoch, may expire completely.
        if !self.checks.is_current_history(&after.id) {
            return None;
        }
        // After a backfilled base, a listing cannot distinguish pruned objects from lost ones.
        if let Some(span) =
            after.missing_spans().first().filter(|_| !self.backups.backfilled.contains(&after.id))
        {
            return Some(format!("indexes {span:?} are reported as lost"));
        }
        let (remaining, cutoff_ms) = (after.ranges(), self.archive_ms() - self.plan.backups?.retention_ms);
        let expired_below =
            remaining.iter().rfind(|range| range.from_ms <= cutoff_ms).map_or(0, |range| range.first);
        let mut needed = before.ranges().into_iter().map(|range| range.first.max(expired_below)..=range.last);
        let lost = needed.find(|span| {
            !span.is_empty()
                && !remaining.iter().any(|range| range.first <= *span.start() && *span.end() <= range.last)
        })?;
        Some(format!("indexes {lost:?} are within the retention period, but only {remaining:?} remain"))
    }

    /// Replays every index that the archive lists at the end of a run.
    pub(crate) fn verify_archive(&mut self) {
        for history in self.backups.archive.inventory().histories.values() {
            history.bases.iter().for_each(|base| self.verify_base(history, *base));
        }
    }

    /// Replays from a base to the next one, or to the end of its range.
    fn verify_base(&mut self, history: &History, base: BaseName) {
        let last = history.range_of(base.index).map_or(base.end, |range| range.last);
        let index = history.bases.range(base..).nth(1).map_or(last, |next| next.index.min(last));
        self.coverage.entries_replayed += index - base.index;
        replay(&self.backups.archive, history, base, index, &mut self.checks);
    }
}

/// Like [`Archive::replay`], but reports a failure as a violation.
pub(super) fn replay(
    archive: &Archive,
    history: &History,
    base: BaseName,
    index: u64,
    checks: &mut Checks,
) -> Option<State> {
    archive.replay(history, base, index, checks).unwrap_or_else(|error| {
        checks.violate(
            Invariant::Restorable,
            format!("{}, replaying from {} to {index}: {error}", history.id, base.index),
        );
        None
    })
}
