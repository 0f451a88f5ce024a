//! Summarizes histories, so that their size in memory does not depend on the length of the log.
//!
//! A busy group adds 17,280 log objects a day. A summary merges consecutive log objects into one name. It
//! therefore has the same restorable ranges as the full history, but cannot be used to read or delete the
//! log.

use crate::{History, HistoryPart, Inventory, LogName, ObjectName};

impl Inventory {
    /// Like [`add`](Self::add), but merges the names of consecutive log objects, which may arrive in any order.
    pub fn add_summarized(&mut self, name: ObjectName, bytes: u64) {
        match name {
            ObjectName::Part(id, HistoryPart::Log(log)) if log.export_ms.is_none() => {
                self.histories.entry(id).or_insert_with_key(|id| History::new(id.clone())).merge(log, bytes);
            }
            name => self.add(name, bytes),
        }
    }
}

impl History {
    /// Whether [`logs`](Self::logs) may contain merged names, which do not correspond to real objects.
    #[must_use]
    pub fn is_summary(&self) -> bool {
        self.last_merged.is_some()
    }

    /// Returns the history with its merged names replaced by the real names in `listed`. Objects beyond the
    /// summary's end are omitted.
    #[must_use]
    pub fn expanded(&self, listed: impl IntoIterator<Item = LogName>) -> Self {
        let mut history = self.clone();
        if let Some(end) = history.last_merged.take() {
            history.logs.retain(|log| log.export_ms.is_some());
            history
                .logs
                .extend(listed.into_iter().filter(|log| log.export_ms.is_none() && log.last <= end.last));
        }
        history
    }

    /// Returns a log object that ends at `index`. A summary remembers only the last of its merged objects.
    #[must_use]
    pub fn log_ending_at(&self, index: u64) -> Option<LogName> {
        let unmerged = self.logs.iter().filter(|log| !self.is_summary() || log.export_ms.is_some());
        unmerged.copied().chain(self.last_merged).rfind(|log| log.last == index)
    }

    fn merge(&mut self, mut log: LogName, bytes: u64) {
        if self.last_merged.is_none_or(|end| end.last < log.last) {
            self.last_merged = Some(log);
        }
        while let Some(other) = self.find_mergeable(log) {
            self.logs.remove(&other);
            log.first = log.first.min(other.first);
            log.last = log.last.max(other.last);
            log.time_ms = log.time_ms.max(other.time_ms);
        }
        self.add(HistoryPart::Log(log), bytes);
    }

    /// Returns a merged name that overlaps or adjoins `log`. Merged names are disjoint, so only the nearest
    /// needs checking.
    fn find_mergeable(&self, log: LogName) -> Option<LogName> {
        let bound = LogName { first: log.last + 1, last: u64::MAX, ..log };
        let nearest = self.logs.range(..bound).rfind(|other| other.export_ms.is_none())?;
        (nearest.last >= log.first.saturating_sub(1)).then_some(*nearest)
    }
}
