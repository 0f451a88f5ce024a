//! What the streams of a busy connection have to say goes out together.

use std::{
    task::{Context, Poll},
    time::{Duration, Instant},
};

/// A connection is busy that wrote something less than this ago: sooner than one caller can have another command
/// committed.
const BUSY_WITHIN: Duration = Duration::from_micros(300);
/// So much is worth a call of the system by itself.
const ALONE_BYTES_MIN: usize = 8 << 10;

/// Has small writes of a busy connection let all tasks that are ready go first, once: what these have to say goes
/// along. A call of the system costs more than all else that a small message does. No timer holds anything back, and
/// a connection that says little waits for nobody.
#[derive(Default)]
pub(super) struct Gathering {
    wrote: Option<Instant>,
    has_waited: bool,
}

impl Gathering {
    /// Whether so many bytes are to be written now; if not, whoever asks is woken behind all that are ready.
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

    /// Whether anything was written yet.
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
        assert!(goes(begun, 10), "nothing was written before");
        assert!(!goes(begun, 10));
        assert!(goes(begun, 300), "it has waited");
        assert!(!goes(begun, 10), "the next one waits as well");
        assert!(goes(begun, 10));
        assert!(goes(begun, ALONE_BYTES_MIN), "it is large");
        assert!(goes(begun + BUSY_WITHIN, 10), "the connection was silent");
    }
}
