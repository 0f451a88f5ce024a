//! Coalesces the small writes of a busy connection's streams into fewer system calls.

use std::{
    task::{Context, Poll},
    time::{Duration, Instant},
};

/// A connection counts as busy if its last write was less than this long ago. A single caller cannot commit
/// two consecutive commands that quickly.
const BUSY_WINDOW: Duration = Duration::from_micros(300);
/// A write of at least this size is worth its own system call, and is never delayed.
const LARGE_WRITE_BYTES: usize = 8 << 10;

/// Makes a small write on a busy connection yield once to all ready tasks, so that their output joins the
/// same system call. That call dominates the cost of a small message. No timer is involved, and a quiet
/// connection never yields.
#[derive(Default)]
pub(super) struct WriteCoalescer {
    last_write: Option<Instant>,
    has_yielded: bool,
}

impl WriteCoalescer {
    /// Returns `Ready` if `bytes` should be written now. Otherwise the task is rescheduled after all other
    /// ready tasks.
    pub(super) fn poll_ready(&mut self, context: &Context<'_>, now: Instant, bytes: usize) -> Poll<()> {
        let is_busy =
            self.last_write.is_some_and(|last_write| now.saturating_duration_since(last_write) < BUSY_WINDOW);
        if is_busy && bytes < LARGE_WRITE_BYTES && !self.has_yielded {
            self.has_yielded = true;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        (self.last_write, self.has_yielded) = (Some(now), false);
        Poll::Ready(())
    }

    /// Whether any write has been let through yet.
    pub(super) fn has_written(&self) -> bool {
        self.last_write.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;

    #[test]
    fn only_small_writes_in_quick_succession_yield_to_scheduler_and_each_only_once() {
        let (mut coalescer, start) = (WriteCoalescer::default(), Instant::now());
        let mut is_ready = |now: Instant, bytes| {
            coalescer.poll_ready(&Context::from_waker(Waker::noop()), now, bytes).is_ready()
        };
        assert!(is_ready(start, 10), "the first write does not yield");
        assert!(!is_ready(start, 10));
        assert!(is_ready(start, 300), "a write yields only once");
        assert!(!is_ready(start, 10), "the next write yields too");
        assert!(is_ready(start, 10));
        assert!(is_ready(start, LARGE_WRITE_BYTES), "a large write does not yield");
        assert!(is_ready(start + BUSY_WINDOW, 10), "an idle connection does not yield");
    }
}
