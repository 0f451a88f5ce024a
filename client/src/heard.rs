//! Tracks when the client last received data from a node.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// The time at which a connection last received data. It is lock-free, because every call reads it.
#[derive(Debug)]
pub(crate) struct Heard {
    first: Instant,
    /// The time of the last contact, in nanoseconds after `origin`.
    nanoseconds: AtomicU64,
}

impl Heard {
    /// Starts tracking a node that has just sent its first response.
    pub(crate) fn now() -> Self {
        Self { first: Instant::now(), nanoseconds: AtomicU64::new(0) }
    }

    /// Records that the node has just responded.
    pub(crate) fn again(&self) {
        let nanoseconds = u64::try_from(self.first.elapsed().as_nanos()).unwrap_or(u64::MAX);
        self.nanoseconds.fetch_max(nanoseconds, Ordering::Relaxed);
    }

    /// Returns the time from the last contact until `now`.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        let last = Duration::from_nanos(self.nanoseconds.load(Ordering::Relaxed));
        now.saturating_duration_since(self.first).saturating_sub(last)
    }
}
