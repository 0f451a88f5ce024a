//! Buffers denied requests and failed logins before they are written to the node's audit log. Duplicates are
//! merged and the buffer is bounded, so a flood uses little memory and a bounded part of the log.

use quorate_consensus::Now;
use quorate_types::LocalAuditRecord;
use std::{collections::BTreeMap, time::Duration};

/// Identical refusals within this window are merged into one record with a count.
const MERGE_WINDOW: Duration = Duration::from_secs(10);
/// The maximum number of distinct buffered refusals. Further ones are dropped, and the caller counts them.
const PENDING_MAX: usize = 500;

/// Refusals that have not been written to the audit log yet.
#[derive(Debug, Default)]
pub struct RefusalBuffer {
    /// Keyed by the refusal with its time and count set to zero.
    pending: BTreeMap<LocalAuditRecord, Occurrences>,
}

#[derive(Clone, Copy, Debug)]
struct Occurrences {
    first_seen: Duration,
    time_ms: u64,
    count: u64,
}

impl RefusalBuffer {
    /// Records a refusal that has just happened. Returns false if the buffer is full and the refusal was
    /// dropped.
    pub fn record(&mut self, now: Now, refusal: LocalAuditRecord) -> bool {
        let refusal = LocalAuditRecord { time_ms: 0, count: 0, ..refusal };
        if let Some(merged) = self.pending.get_mut(&refusal) {
            merged.count += 1;
            return true;
        }
        if self.pending.len() >= PENDING_MAX {
            return false;
        }
        let merged = Occurrences { first_seen: now.monotonic, time_ms: now.wall_ms, count: 1 };
        self.pending.insert(refusal, merged);
        true
    }

    /// Removes and returns the refusals whose merge window has ended, oldest first.
    pub fn take_due(&mut self, now: Duration) -> Vec<LocalAuditRecord> {
        let is_due = |merged: &Occurrences| now.saturating_sub(merged.first_seen) >= MERGE_WINDOW;
        let due = self.pending.extract_if(.., |_, merged| is_due(merged));
        sorted_by_time(due)
    }

    /// Returns the buffered refusals, oldest first.
    #[must_use]
    pub fn pending(&self) -> Vec<LocalAuditRecord> {
        sorted_by_time(self.pending.iter().map(|(refusal, merged)| (refusal.clone(), *merged)))
    }
}

fn sorted_by_time(refusals: impl Iterator<Item = (LocalAuditRecord, Occurrences)>) -> Vec<LocalAuditRecord> {
    let with_occurrences =
        |(refusal, Occurrences { time_ms, count, .. })| LocalAuditRecord { time_ms, count, ..refusal };
    let mut refusals: Vec<LocalAuditRecord> = refusals.map(with_occurrences).collect();
    refusals.sort_by_key(|refusal| refusal.time_ms);
    refusals
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Now {
        Now { monotonic: Duration::from_secs(seconds), wall_ms: seconds * 1_000 }
    }

    fn from(from: &str) -> LocalAuditRecord {
        LocalAuditRecord { client_ip: from.to_owned(), method: "M".to_owned(), ..LocalAuditRecord::default() }
    }

    #[test]
    fn duplicate_refusals_are_merged_into_one_record() {
        let mut refusals = RefusalBuffer::default();
        assert!(refusals.record(at(1), from("b")) && refusals.record(at(2), from("a")));
        assert!(refusals.record(at(9), from("b")));
        let summarize = |refusals: Vec<LocalAuditRecord>| -> Vec<_> {
            refusals.into_iter().map(|refusal| (refusal.client_ip, refusal.time_ms, refusal.count)).collect()
        };
        assert_eq!(summarize(refusals.pending()), [("b".to_owned(), 1_000, 2), ("a".to_owned(), 2_000, 1)]);
        assert_eq!(summarize(refusals.take_due(Duration::from_secs(11))), [("b".to_owned(), 1_000, 2)]);
        assert!(refusals.record(at(12), from("b")));
        assert_eq!(summarize(refusals.take_due(Duration::from_secs(12))), [("a".to_owned(), 2_000, 1)]);
    }

    #[test]
    fn number_of_distinct_buffered_refusals_is_bounded() {
        let mut refusals = RefusalBuffer::default();
        let accepted =
            (0..PENDING_MAX + 9).filter(|number| refusals.record(at(1), from(&number.to_string()))).count();
        assert_eq!(accepted, PENDING_MAX);
        assert!(refusals.record(at(2), from("0")), "a duplicate is still merged when the buffer is full");
    }
}
