//! Tracks the controller's operations in flight, and the backoff after their failures.

use std::{collections::BTreeMap, time::Duration};

/// The maximum backoff, as a multiple of the initial one.
const PAUSE_GROWTH_MAX: u32 = 64;

/// Allows one attempt at a time per key, and delays the retry of a failed attempt.
#[derive(Debug)]
pub(super) struct Attempts<K> {
    /// The earliest retry time of each failed attempt. `None` means that the attempt is in flight.
    retry_at: BTreeMap<K, Option<Duration>>,
    /// The current backoff of each key that keeps failing.
    pauses: BTreeMap<K, GrowingPause>,
}

#[derive(Debug)]
struct GrowingPause {
    length: Duration,
    /// If no retry has started by this time, the backoff is reset to its initial value.
    forgotten_at: Duration,
}

impl<K> Default for Attempts<K> {
    fn default() -> Self {
        Self { retry_at: BTreeMap::new(), pauses: BTreeMap::new() }
    }
}

impl<K: Copy + Ord> Attempts<K> {
    /// Returns whether `key` is neither in flight nor waiting for its retry time.
    pub(super) fn may_begin(&self, what: K) -> bool {
        !self.retry_at.contains_key(&what)
    }

    pub(super) fn is_in_flight(&self, what: K) -> bool {
        self.retry_at.get(&what) == Some(&None)
    }

    pub(super) fn begin(&mut self, what: K) {
        self.retry_at.insert(what, None);
    }

    /// Ends an attempt. `retry_at` is the earliest retry time after a failure, or `None` after a success.
    pub(super) fn end(&mut self, what: K, retry_at: Option<Duration>) {
        match retry_at {
            Some(at) => {
                self.retry_at.insert(what, Some(at));
            }
            None => {
                self.retry_at.remove(&what);
                self.pauses.remove(&what);
            }
        }
    }

    /// Ends a failed attempt with exponential backoff, for expensive operations that may never succeed.
    /// Returns the earliest retry time.
    pub(super) fn fail(&mut self, what: K, now: Duration, first_pause: Duration) -> Duration {
        let last = self.pauses.get(&what).map(|pause| pause.length);
        let length = last.map_or(first_pause, |last| (last * 2).min(first_pause * PAUSE_GROWTH_MAX));
        let retry_at = now + length;
        self.pauses.insert(what, GrowingPause { length, forgotten_at: retry_at + length });
        self.retry_at.insert(what, Some(retry_at));
        retry_at
    }

    /// Drops the retry delays and backoffs that have expired.
    pub(super) fn forget_until(&mut self, now: Duration) {
        self.retry_at.retain(|_, retry_at| retry_at.is_none_or(|at| at > now));
        let retry_at = &self.retry_at;
        self.pauses.retain(|what, pause| retry_at.contains_key(what) || pause.forgotten_at > now);
    }

    /// Returns the earliest retry time of any failed attempt.
    pub(super) fn next_retry(&self) -> Option<Duration> {
        self.retry_at.values().flatten().min().copied()
    }
}
