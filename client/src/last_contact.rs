//! Tracks when the client last received data from a node.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// The time at which a connection last received data. It is lock-free, because every call reads it.
#[derive(Debug)]
pub(crate) struct LastContact {
    origin: Instant,
    /// The time of the last contact, in nanoseconds after `origin`.
    offset_ns: AtomicU64,
}

impl LastContact {
    /// Starts tracking a node that has just sent its first response.
    pub(crate) fn now() -> Self {
        Self { origin: Instant::now(), offset_ns: AtomicU64::new(0) }
    }

    /// Records that the node has just responded.
    pub(crate) fn record(&self) {
        let offset_ns = u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX);
        self.offset_ns.fetch_max(offset_ns, Ordering::Relaxed);
    }

    /// Returns the time from the last contact until `now`.
    pub(crate) fn elapsed_at(&self, now: Instant) -> Duration {
        let last = Duration::from_nanos(self.offset_ns.load(Ordering::Relaxed));
        now.saturating_duration_since(self.origin).saturating_sub(last)
    }
}
