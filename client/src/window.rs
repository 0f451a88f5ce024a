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
    state: Mutex<WindowState>,
    /// One permit for each number in the window that is not assigned yet.
    free_slots: Semaphore,
}

#[derive(Debug)]
struct WindowState {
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
        let state = Mutex::new(WindowState { answered_below: 1, released: VecDeque::new() });
        Arc::new(Self { session, state, free_slots: Semaphore::new(size) })
    }

    pub(crate) fn answered_below(&self) -> u64 {
        self.state().answered_below
    }

    /// Assigns the next number, unless the window is full.
    pub(crate) fn try_acquire(self: &Arc<Self>) -> Option<Sequence> {
        Some(self.assign(self.free_slots.try_acquire().ok()?))
    }

    /// Assigns the next number, waiting while the window is full. Callers are served in arrival order.
    pub(crate) async fn acquire(self: &Arc<Self>) -> Sequence {
        self.assign(self.free_slots.acquire().await.expect("the semaphore is never closed"))
    }

    fn assign(self: &Arc<Self>, permit: SemaphorePermit<'_>) -> Sequence {
        permit.forget();
        let mut state = self.state();
        let number = state.answered_below + state.released.len() as u64;
        state.released.push_back(false);
        Sequence { window: self.clone(), number }
    }

    fn state(&self) -> MutexGuard<'_, WindowState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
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
        let mut state = self.window.state();
        let offset =
            usize::try_from(self.number - state.answered_below).expect("the number is in the window");
        state.released[offset] = true;
        let freed = state.released.iter().take_while(|released| **released).count();
        state.released.drain(..freed);
        state.answered_below += freed as u64;
        drop(state);
        self.window.free_slots.add_permits(freed);
    }
}
