//! Decides whether a reply may lack changes, so that it cannot prove anything absent.
//!
//! Old data is better than none, but a false "not found" makes clients discard what they have. So the gateway keeps a
//! *watermark*: a log index that covers every change of which it has heard, from events, probes and its own commands.
//! Suppose that `orders` is created at index 12, and the quorum is then lost:
//!
//! | The gateway | A surviving replica at index 9 | The answer for `orders` |
//! | --- | --- | --- |
//! | Saw the event, so its watermark is 12 | Is behind | 503 |
//! | Started later, so it has no watermark | May be behind | 503 |
//! | Saw the event, and had cached that `orders` is absent | Is behind | 503, because the event cast doubt on that entry |

use std::time::Duration;

/// The state from which a value was read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin {
    /// The replica's applied log index.
    pub applied: u64,
    /// When the read began, if it was linearizable.
    pub current_at: Option<Duration>,
    /// Whether the group may have had later changes by the time of the reply.
    pub may_lack_changes: bool,
}

impl Origin {
    /// Whether the reply cannot prove anything absent.
    #[must_use]
    pub fn is_behind(self) -> bool {
        self.current_at.is_none() && self.may_lack_changes
    }

    /// Returns the origin of a value that combines this reply with a later one.
    #[must_use]
    pub fn combine(self, later: Self) -> Self {
        let may_lack_changes = self.may_lack_changes || later.may_lack_changes;
        Self { applied: self.applied.min(later.applied), may_lack_changes, ..self }
    }
}

/// What the gateway has heard of one group's changes since it started.
#[derive(Debug, Default)]
pub struct Watermark {
    index: u64,
    raised_at: Duration,
    probed_revision: Option<u64>,
    /// The revision up to which the names of all changed items are known.
    followed_revision: Option<u64>,
}

impl Watermark {
    #[must_use]
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Whether a quorum has answered since the gateway started.
    #[must_use]
    pub fn is_established(&self) -> bool {
        self.probed_revision.is_some()
    }

    pub fn record_change(&mut self, index: u64, now: Duration) {
        if index > self.index {
            (self.index, self.raised_at) = (index, now);
        }
    }

    /// Call this once the cache has doubted the entries that changed up to `revision`.
    pub fn record_followed(&mut self, revision: u64) {
        self.followed_revision = Some(revision);
    }

    /// Records a linearizable read of the group's revision.
    pub fn record_probe(&mut self, revision: u64, origin: Origin, now: Duration) {
        if origin.applied < self.index && origin.current_at.is_some_and(|at| at > self.raised_at) {
            // The group was re-created or restored.
            self.index = origin.applied;
        } else if ![self.probed_revision, self.followed_revision].contains(&Some(revision)) {
            // Only a change counts, because a survivor often lacks the last keep-alive.
            self.record_change(origin.applied, now);
        }
        self.probed_revision = Some(revision);
    }

    #[must_use]
    pub fn origin(&self, applied: u64, current_at: Option<Duration>) -> Origin {
        let may_lack_changes = applied < self.index || (current_at.is_none() && !self.is_established());
        Origin { applied, current_at, may_lack_changes }
    }

    /// Returns the index below which any cached entry may be outdated, because a probe has shown changes whose names
    /// have not arrived.
    #[must_use]
    pub fn floor(&self) -> u64 {
        if self.probed_revision > self.followed_revision { self.index } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn probe(watermark: &mut Watermark, revision: u64, applied: u64, began: u64) {
        watermark.record_probe(revision, watermark.origin(applied, Some(at(began))), at(began + 1));
    }

    #[test]
    fn replica_proves_absence_only_once_it_has_every_change_that_a_quorum_has_shown() {
        let mut watermark = Watermark::default();
        assert!(watermark.origin(1000, None).is_behind());
        probe(&mut watermark, 3, 12, 0);
        probe(&mut watermark, 3, 20, 2);
        assert_eq!([11, 12].map(|applied| watermark.origin(applied, None).is_behind()), [true, false]);
        assert_eq!(watermark.floor(), 12);
        watermark.record_followed(3);
        assert_eq!(watermark.floor(), 0);
    }

    #[test]
    fn only_a_later_probe_lowers_the_watermark() {
        let mut watermark = Watermark::default();
        watermark.record_change(30, at(5));
        probe(&mut watermark, 3, 20, 4);
        assert_eq!(watermark.index(), 30);
        probe(&mut watermark, 0, 2, 6);
        assert_eq!(watermark.index(), 2);
    }
}
