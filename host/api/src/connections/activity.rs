use futures::task::AtomicWaker;
use std::{
    sync::{
        LazyLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::Context,
    time::{Duration, Instant},
};

/// When the process began to take connections.
static BEGUN: LazyLock<Instant> = LazyLock::new(Instant::now);

fn now_ms() -> u64 {
    u64::try_from(BEGUN.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// What is known of a connection by those who do not own it.
pub(super) struct Activity {
    /// When something went over it that was more than a sign of life.
    last_ms: AtomicU64,
    has_spoken: AtomicBool,
    is_closed: AtomicBool,
    /// The task that reads from it.
    reader: AtomicWaker,
}

impl Default for Activity {
    fn default() -> Self {
        Self {
            last_ms: AtomicU64::new(now_ms()),
            has_spoken: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            reader: AtomicWaker::new(),
        }
    }
}

impl Activity {
    pub(super) fn note(&self) {
        self.last_ms.store(now_ms(), Ordering::Relaxed);
    }

    /// When it was last used, by a clock that all connections share.
    pub(super) fn last_ms(&self) -> u64 {
        self.last_ms.load(Ordering::Relaxed)
    }

    pub(super) fn silence(&self) -> Duration {
        Duration::from_millis(now_ms().saturating_sub(self.last_ms()))
    }

    /// Whether the client has begun to speak HTTP.
    pub(super) fn has_spoken(&self) -> bool {
        self.has_spoken.load(Ordering::Relaxed)
    }

    pub(super) fn speaks(&self) {
        self.has_spoken.store(true, Ordering::Relaxed);
    }

    /// Has the connection end.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.reader.wake();
    }

    /// Whether it is to end; if not, whoever asks is woken when it is.
    pub(super) fn poll_closed(&self, context: &Context<'_>) -> bool {
        self.reader.register(context.waker());
        self.is_closed.load(Ordering::Acquire)
    }
}
