//! Assigns the sequence numbers of a session.

use quorate_proto::v1::{SessionId, Ticket};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::sync::{Semaphore, SemaphorePermit};

/// A sliding window that starts at the oldest pending command of a session.
#[derive(Debug)]
pub(crate) struct Window {
    pub(crate) session: SessionId,
    span: Mutex<Span>,
    /// One permit for each number in the window that is not assigned yet.
    free: Semaphore,
}

#[derive(Debug)]
struct Span {
    answered_below: u64,
    /// For each assigned number from `answered_below` on, whether it was released.
    released: VecDeque<bool>,
}

/// An assigned sequence number. Dropping it lets the group discard the command's result.
#[derive(Debug)]
pub(crate) struct Sequence {
    pub(crate) window: Arc<Window>,
    pub(crate) number: u64,
}

impl Window {
    pub(crate) fn new(session: SessionId, commands_max: u64) -> Arc<Self> {
        let size = usize::try_from(commands_max).unwrap_or(usize::MAX).clamp(1, Semaphore::MAX_PERMITS);
        let span = Mutex::new(Span { answered_below: 1, released: VecDeque::new() });
        Arc::new(Self { session, span, free: Semaphore::new(size) })
    }

    pub(crate) fn answered_below(&self) -> u64 {
        self.span().answered_below
    }

    /// Assigns the next number, unless the window is full.
    pub(crate) fn try_take(self: &Arc<Self>) -> Option<Sequence> {
        Some(self.assign(self.free.try_acquire().ok()?))
    }

    /// Assigns the next number, waiting while the window is full. Callers are served in arrival order.
    pub(crate) async fn take(self: &Arc<Self>) -> Sequence {
        self.assign(self.free.acquire().await.expect("the semaphore is never closed"))
    }

    fn assign(self: &Arc<Self>, permit: SemaphorePermit<'_>) -> Sequence {
        permit.forget();
        let mut span = self.span();
        let number = span.answered_below + span.released.len() as u64;
        span.released.push_back(false);
        Sequence { window: self.clone(), number }
    }

    fn span(&self) -> MutexGuard<'_, Span> {
        self.span.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Sequence {
    /// Returns the ticket for the next attempt.
    pub(crate) fn ticket(&self) -> Ticket {
        let Self { window, number } = self;
        Ticket { session: Some(window.session), sequence: *number, answered_below: window.answered_below() }
    }
}

impl Drop for Sequence {
    fn drop(&mut self) {
        let mut span = self.window.span();
        let offset = usize::try_from(self.number - span.answered_below).expect("the number is in the window");
        span.released[offset] = true;
        let freed = span.released.iter().take_while(|released| **released).count();
        span.released.drain(..freed);
        span.answered_below += freed as u64;
        drop(span);
        self.window.free.add_permits(freed);
    }
}
