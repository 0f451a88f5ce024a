//! Decides whether a replica can continue a backup client's copy of the log.

use crate::planted::planted;
use quorate_consensus::LogPoint;
use quorate_replica::ports::AppliedPoint;
use std::{cmp::Ordering, ops::RangeInclusive};

/// Identifies an entry in one history of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The number of recoveries from quorum loss. A recovery reuses indexes.
    pub epoch: u64,
    pub index: u64,
    pub term: u64,
}

impl From<&AppliedPoint> for Cursor {
    fn from(point: &AppliedPoint) -> Self {
        Self { epoch: point.configuration.epoch, index: point.index, term: point.term }
    }
}

/// The reason why a replica cannot continue from a cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// The node has no running replica with data.
    NoReplica,
    /// The next entry has been compacted.
    Compacted,
    /// The cursor belongs to another history.
    HistoryChanged,
}

/// The part of a replica's log that follows a cursor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Continuation {
    /// The replica has applied nothing after the cursor.
    Nothing,
    /// The entries at these indexes are committed, and continue the cursor's history.
    Entries(RangeInclusive<u64>),
    /// The replica cannot continue from the cursor.
    Gap(Gap),
}

/// The extent of a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLog {
    /// The last compacted entry.
    pub truncated: LogPoint,
    /// The last applied entry.
    pub applied: Cursor,
    /// The index of the last entry, which may be uncommitted.
    pub last_index: u64,
}

impl ReplicaLog {
    /// Decides what follows `cursor`. `term_at` reads an entry's term, and is called only if there are new entries.
    pub fn after(&self, cursor: Cursor, term_at: impl FnOnce(u64) -> Result<u64, Gap>) -> Continuation {
        let checks_history = !planted!(FollowAcrossRecovery);
        match cursor.epoch.cmp(&self.applied.epoch) {
            Ordering::Less if checks_history => return Continuation::Gap(Gap::HistoryChanged),
            // The replica has not applied the recovery, so its entries may belong to the abandoned history.
            Ordering::Greater if checks_history => return Continuation::Nothing,
            _ => {}
        }
        let term = match cursor.index {
            index if index > self.applied.index => return Continuation::Nothing,
            index if index == self.applied.index => Ok(self.applied.term),
            index if index == self.truncated.index => Ok(self.truncated.term),
            index if index < self.truncated.index => Err(Gap::Compacted),
            index => term_at(index),
        };
        let last = if planted!(ArchiveUncommitted) { self.last_index } else { self.applied.index };
        match term {
            Err(gap) => Continuation::Gap(gap),
            Ok(term) if term != cursor.term && checks_history => Continuation::Gap(Gap::HistoryChanged),
            Ok(_) if cursor.index >= last => Continuation::Nothing,
            Ok(_) => Continuation::Entries(cursor.index + 1..=last),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: ReplicaLog = ReplicaLog {
        truncated: LogPoint { index: 10, term: 2 },
        applied: Cursor { epoch: 1, index: 20, term: 4 },
        last_index: 25,
    };

    fn after(epoch: u64, index: u64, term: u64) -> Continuation {
        LOG.after(Cursor { epoch, index, term }, |index| {
            assert!((11..20).contains(&index), "entry {index} must not be read");
            Ok(3)
        })
    }

    #[test]
    fn continuing_from_a_cursor_returns_only_applied_entries() {
        assert_eq!(after(1, 10, 2), Continuation::Entries(11..=20));
        assert_eq!(after(1, 19, 3), Continuation::Entries(20..=20));
        assert_eq!(after(1, 20, 4), Continuation::Nothing);
        assert_eq!(after(1, u64::MAX, 4), Continuation::Nothing);
        assert_eq!(after(1, 9, 2), Continuation::Gap(Gap::Compacted));
    }

    #[test]
    fn cursor_with_mismatched_epoch_or_term_yields_no_entries() {
        for (epoch, index, term) in [(0, 15, 3), (0, 30, 3), (1, 10, 1), (1, 15, 2), (1, 20, 3)] {
            assert_eq!(after(epoch, index, term), Continuation::Gap(Gap::HistoryChanged));
        }
        assert_eq!(after(2, 15, 3), Continuation::Nothing);
    }
}
