//! When a node has last said something.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// The last time that something came over a connection. Every call reads it, so it has no lock.
#[derive(Debug)]
pub(crate) struct Heard {
    first: Instant,
    /// How much later the last time is.
    nanoseconds: AtomicU64,
}

impl Heard {
    /// Of a node that has just said its first word.
    pub(crate) fn now() -> Self {
        Self { first: Instant::now(), nanoseconds: AtomicU64::new(0) }
    }

    /// The node has said something.
    pub(crate) fn again(&self) {
        let nanoseconds = u64::try_from(self.first.elapsed().as_nanos()).unwrap_or(u64::MAX);
        self.nanoseconds.fetch_max(nanoseconds, Ordering::Relaxed);
    }

    /// For how long it has said nothing.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        let last = Duration::from_nanos(self.nanoseconds.load(Ordering::Relaxed));
        now.saturating_duration_since(self.first).saturating_sub(last)
    }
}
