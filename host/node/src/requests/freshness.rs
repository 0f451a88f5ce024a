//! The consistency levels of queries, and the tracking that bounded-staleness reads need.

use crate::planted::planted;
use quorate_consensus::ReadMode;
use std::time::Duration;

/// How current the state that answers a query must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The state reflects every command that was acknowledged before the query began. A quorum confirms this.
    #[default]
    Linearizable,
    /// Like `Linearizable`, but a leader that holds a lease relies on its clock and answers without
    /// contacting a quorum.
    Lease,
    /// The state reflects every command that was acknowledged at least `max_staleness` before the query
    /// began.
    Bounded { max_staleness: Duration },
    /// The state that this node has applied, however stale.
    Local,
}

impl Consistency {
    /// Returns how to obtain a read index from Raft, or `None` if the replica may answer from its current
    /// state. `is_within` reports whether that state satisfies a given staleness bound.
    pub fn read_mode(self, is_within: impl FnOnce(Duration) -> bool) -> Option<ReadMode> {
        match self {
            Self::Local => None,
            // One quorum-confirmed read index serves all bounded-staleness queries, until that confirmation
            // is older than their bound.
            Self::Bounded { max_staleness } if is_within(max_staleness) => None,
            Self::Linearizable | Self::Bounded { .. } => Some(ReadMode::Linearizable),
            Self::Lease => Some(ReadMode::Lease),
        }
    }
}

/// Tracks how current a replica's state is, from the last quorum-confirmed read: every command that was
/// acknowledged before that read began is at or below its read index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Freshness {
    last_confirmed_read: Option<(Duration, u64)>,
}

impl Freshness {
    /// Records that a quorum confirmed the read index `index` for a read that began at `requested_at`.
    pub fn confirm(&mut self, requested_at: Duration, index: u64) {
        if self.last_confirmed_read.is_none_or(|(newest, _)| newest < requested_at) {
            self.last_confirmed_read = Some((requested_at, index));
        }
    }

    /// Returns whether a state at index `applied` reflects every command that was acknowledged at least
    /// `max_staleness` before `now`.
    #[must_use]
    pub fn is_within(&self, max_staleness: Duration, now: Duration, applied: u64) -> bool {
        self.last_confirmed_read.is_some_and(|(requested_at, index)| {
            let is_applied = applied >= index || planted!(FreshBeforeApplied);
            is_applied && now.saturating_sub(requested_at) <= max_staleness
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn staleness_is_measured_from_last_confirmed_read_once_its_index_is_applied() {
        let mut freshness = Freshness::default();
        assert!(!freshness.is_within(ms(1_000), ms(0), 9), "no read has been confirmed");
        freshness.confirm(ms(100), 7);
        assert!(freshness.is_within(ms(50), ms(150), 7));
        assert!(!freshness.is_within(ms(49), ms(150), 7), "the confirmed read is too old");
        assert!(!freshness.is_within(ms(50), ms(150), 6), "the read index has not been applied");
        freshness.confirm(ms(90), 5);
        assert!(!freshness.is_within(ms(50), ms(150), 6), "an older read is ignored");
    }

    #[test]
    fn bounded_staleness_read_needs_quorum_only_when_local_state_is_too_stale() {
        let bounded = Consistency::Bounded { max_staleness: ms(5) };
        assert_eq!(bounded.read_mode(|staleness| staleness == ms(5)), None);
        assert_eq!(bounded.read_mode(|_| false), Some(ReadMode::Linearizable));
        assert_eq!(Consistency::Linearizable.read_mode(|_| true), Some(ReadMode::Linearizable));
        assert_eq!(Consistency::Lease.read_mode(|_| true), Some(ReadMode::Lease));
        assert_eq!(Consistency::Local.read_mode(|_| false), None);
    }
}
