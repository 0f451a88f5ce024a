//! Coalesces the small writes of a busy connection's streams into fewer system calls.

use std::{
    task::{Context, Poll},
    time::{Duration, Instant},
};

/// A connection counts as busy if its last write was less than this long ago. A single caller cannot commit
/// two consecutive commands that quickly.
const BUSY_WITHIN: Duration = Duration::from_micros(300);
/// A write of at least this size is worth its own system call, and is never delayed.
const ALONE_BYTES_MIN: usize = 8 << 10;

/// Makes a small write on a busy connection yield once to all ready tasks, so that their output joins the
/// same system call. That call dominates the cost of a small message. No timer is involved, and a quiet
/// connection never yields.
#[derive(Default)]
pub(super) struct Gathering {
    wrote: Option<Instant>,
    has_waited: bool,
}

impl Gathering {
    /// Returns `Ready` if `bytes` should be written now. Otherwise the task is rescheduled after all other
    /// ready tasks.
    pub(super) fn poll_turn(&mut self, context: &Context<'_>, now: Instant, bytes: usize) -> Poll<()> {
        let is_busy = self.wrote.is_some_and(|wrote| now.saturating_duration_since(wrote) < BUSY_WITHIN);
        if is_busy && bytes < ALONE_BYTES_MIN && !self.has_waited {
            self.has_waited = true;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        (self.wrote, self.has_waited) = (Some(now), false);
        Poll::Ready(())
    }

    /// Whether any write has been let through yet.
    pub(super) fn has_written(&self) -> bool {
        self.wrote.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;

    #[test]
    fn only_small_writes_that_follow_each_other_wait_and_only_once() {
        let (mut gathering, begun) = (Gathering::default(), Instant::now());
        let mut goes = |now: Instant, bytes| {
            gathering.poll_turn(&Context::from_waker(Waker::noop()), now, bytes).is_ready()
        };
        assert!(goes(begun, 10), "the first write does not yield");
        assert!(!goes(begun, 10));
        assert!(goes(begun, 300), "a write yields only once");
        assert!(!goes(begun, 10), "the next write yields too");
        assert!(goes(begun, 10));
        assert!(goes(begun, ALONE_BYTES_MIN), "a large write does not yield");
        assert!(goes(begun + BUSY_WITHIN, 10), "an idle connection does not yield");
    }
}
