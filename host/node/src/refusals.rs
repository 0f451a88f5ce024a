//! Buffers denied requests and failed logins before they are written to the node's audit log. Duplicates are
//! merged and the buffer is bounded, so a flood uses little memory and a bounded part of the log.

use quorate_consensus::Now;
use quorate_types::Refusal;
use std::{collections::BTreeMap, time::Duration};

/// Identical refusals within this window are merged into one record with a count.
const MERGED_FOR: Duration = Duration::from_secs(10);
/// The maximum number of distinct buffered refusals. Further ones are dropped, and the caller counts them.
const WAITING_MAX: usize = 500;

/// Refusals that have not been written to the audit log yet.
#[derive(Debug, Default)]
pub struct Refusals {
    /// Keyed by the refusal with its time and count set to zero.
    waiting: BTreeMap<Refusal, Merged>,
}

#[derive(Clone, Copy, Debug)]
struct Merged {
    began: Duration,
    time_ms: u64,
    count: u64,
}

impl Refusals {
    /// Records a refusal that has just happened. Returns false if the buffer is full and the refusal was
    /// dropped.
    pub fn note(&mut self, now: Now, refusal: Refusal) -> bool {
        let refusal = Refusal { time_ms: 0, count: 0, ..refusal };
        if let Some(merged) = self.waiting.get_mut(&refusal) {
            merged.count += 1;
            return true;
        }
        if self.waiting.len() >= WAITING_MAX {
            return false;
        }
        let merged = Merged { began: now.monotonic, time_ms: now.wall_ms, count: 1 };
        self.waiting.insert(refusal, merged);
        true
    }

    /// Removes and returns the refusals whose merge window has ended, oldest first.
    pub fn take_due(&mut self, now: Duration) -> Vec<Refusal> {
        let is_due = |merged: &Merged| now.saturating_sub(merged.began) >= MERGED_FOR;
        let due = self.waiting.extract_if(.., |_, merged| is_due(merged));
        in_order(due)
    }

    /// Returns the buffered refusals, oldest first.
    #[must_use]
    pub fn waiting(&self) -> Vec<Refusal> {
        in_order(self.waiting.iter().map(|(refusal, merged)| (refusal.clone(), *merged)))
    }
}

fn in_order(refusals: impl Iterator<Item = (Refusal, Merged)>) -> Vec<Refusal> {
    let whole = |(refusal, Merged { time_ms, count, .. })| Refusal { time_ms, count, ..refusal };
    let mut refusals: Vec<Refusal> = refusals.map(whole).collect();
    refusals.sort_by_key(|refusal| refusal.time_ms);
    refusals
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Now {
        Now { monotonic: Duration::from_secs(seconds), wall_ms: seconds * 1_000 }
    }

    fn from(from: &str) -> Refusal {
        Refusal { from: from.to_owned(), method: "M".to_owned(), ..Refusal::default() }
    }

    #[test]
    fn the_same_again_counts_up_and_is_written_down_once() {
        let mut refusals = Refusals::default();
        assert!(refusals.note(at(1), from("b")) && refusals.note(at(2), from("a")));
        assert!(refusals.note(at(9), from("b")));
        let told = |refusals: Vec<Refusal>| -> Vec<_> {
            refusals.into_iter().map(|refusal| (refusal.from, refusal.time_ms, refusal.count)).collect()
        };
        assert_eq!(told(refusals.waiting()), [("b".to_owned(), 1_000, 2), ("a".to_owned(), 2_000, 1)]);
        assert_eq!(told(refusals.take_due(Duration::from_secs(11))), [("b".to_owned(), 1_000, 2)]);
        assert!(refusals.note(at(12), from("b")));
        assert_eq!(told(refusals.take_due(Duration::from_secs(12))), [("a".to_owned(), 2_000, 1)]);
    }

    #[test]
    fn a_flood_of_different_ones_is_bounded() {
        let mut refusals = Refusals::default();
        let taken =
            (0..WAITING_MAX + 9).filter(|number| refusals.note(at(1), from(&number.to_string()))).count();
        assert_eq!(taken, WAITING_MAX);
        assert!(refusals.note(at(2), from("0")), "a duplicate is still merged when the buffer is full");
    }
}
