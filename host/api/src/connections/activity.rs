//! Tracks when a connection was last used, and lets the acceptor close it.

use futures::task::AtomicWaker;
use std::{
    sync::{
        LazyLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::Context,
    time::{Duration, Instant},
};

/// The origin of the clock that all connections share.
static CLOCK_ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

fn now_ms() -> u64 {
    u64::try_from(CLOCK_ORIGIN.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// The state of a connection that is shared with the acceptor, which uses it to evict idle connections.
pub(super) struct Activity {
    /// The time of the last traffic other than keep-alive pings.
    last_ms: AtomicU64,
    is_established: AtomicBool,
    is_closed: AtomicBool,
    /// The waker of the task that reads from the connection.
    reader: AtomicWaker,
}

impl Default for Activity {
    fn default() -> Self {
        Self {
            last_ms: AtomicU64::new(now_ms()),
            is_established: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            reader: AtomicWaker::new(),
        }
    }
}

impl Activity {
    pub(super) fn record_traffic(&self) {
        self.last_ms.store(now_ms(), Ordering::Relaxed);
    }

    /// The time of the last traffic, on a clock that all connections share.
    pub(super) fn last_ms(&self) -> u64 {
        self.last_ms.load(Ordering::Relaxed)
    }

    pub(super) fn idle_time(&self) -> Duration {
        Duration::from_millis(now_ms().saturating_sub(self.last_ms()))
    }

    /// Whether the client has sent the HTTP/2 preface or a complete HTTP/1 request head.
    pub(super) fn is_established(&self) -> bool {
        self.is_established.load(Ordering::Relaxed)
    }

    pub(super) fn mark_established(&self) {
        self.is_established.store(true, Ordering::Relaxed);
    }

    /// Makes the connection's next read or write fail, and wakes its task.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.reader.wake();
    }

    /// Whether `close` was called. If not, the task is woken when it is.
    pub(super) fn poll_closed(&self, context: &Context<'_>) -> bool {
        self.reader.register(context.waker());
        self.is_closed.load(Ordering::Acquire)
    }
}
