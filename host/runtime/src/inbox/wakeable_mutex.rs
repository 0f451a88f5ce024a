//! A mutex with one consumer thread that sleeps until producers add work. A producer can also run the work
//! inline instead of waking the consumer.

use crate::thread_priority::uses_short_slices;
use std::{
    ops::{Deref, DerefMut},
    sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

/// The maximum number of steps that a producer runs inline before it wakes the consumer thread for the rest.
const INLINE_STEPS_MAX: usize = 2;

/// Runs one step of the consumer's work on the calling thread. Returns `false` if the consumer thread must
/// run it instead.
type InlineStep = Box<dyn Fn() -> bool + Send + Sync>;

/// Mutex-protected data whose changes one consumer thread waits for.
#[derive(Default)]
pub(super) struct WakeableMutex<T> {
    state: Mutex<WakeState<T>>,
    changed: Condvar,
    inline_step: OnceLock<InlineStep>,
}

/// The protected data, together with the wakeup flags.
#[derive(Default)]
pub(super) struct WakeState<T> {
    content: T,
    /// Whether new work has arrived that the consumer must be woken for.
    pub(super) has_new_work: bool,
    /// Whether the consumer thread is asleep and has not been notified yet.
    pub(super) is_sleeping: bool,
    /// Whether a producer is currently running the consumer's work inline.
    is_running_inline: bool,
}

impl<T> Deref for WakeState<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.content
    }
}

impl<T> DerefMut for WakeState<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.content
    }
}

impl<T> WakeableMutex<T> {
    /// Sets the function with which a producer runs the work inline while the consumer thread sleeps.
    pub(super) fn set_inline_step(&self, inline_step: impl Fn() -> bool + Send + Sync + 'static) {
        // The single consumer calls this only once.
        let _ = self.inline_step.set(Box::new(inline_step));
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, WakeState<T>> {
        // Nothing can panic under the lock, so the content is consistent even if the mutex is poisoned.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the consumer thread. Skips the notification if it is already awake, which saves a system call.
    pub(super) fn wake(&self, mut locked: MutexGuard<'_, WakeState<T>>) {
        locked.has_new_work = true;
        let is_sleeping = std::mem::take(&mut locked.is_sleeping);
        drop(locked);
        if is_sleeping {
            self.changed.notify_one();
        }
    }

    /// If the consumer is asleep, runs its work on the calling thread or wakes it. Only threads that have
    /// asked the OS scheduler for short time slices run the work inline. Any other thread could be preempted
    /// in the middle of the work, although it is brief.
    pub(super) fn wake_or_run_inline<'a>(&'a self, mut locked: MutexGuard<'a, WakeState<T>>) {
        locked.has_new_work = true;
        // The thread that is already running checks for new work before it stops.
        if !locked.is_sleeping || locked.is_running_inline {
            return;
        }
        let Some(inline_step) = self.inline_step.get().filter(|_| uses_short_slices()) else {
            return self.wake(locked);
        };
        locked.is_running_inline = true;
        for _ in 0..INLINE_STEPS_MAX {
            drop(locked);
            let has_run = inline_step();
            locked = self.lock();
            if !locked.has_new_work || !has_run {
                break;
            }
        }
        locked.is_running_inline = false;
        if locked.has_new_work {
            self.wake(locked);
        }
    }

    /// Blocks the consumer thread until new work arrives or the timeout expires.
    pub(super) fn wait(&self, timeout: Duration) {
        let (mut locked, _) = self
            .changed
            .wait_timeout_while(self.lock(), timeout, |locked| {
                locked.is_sleeping = !locked.has_new_work;
                locked.is_sleeping
            })
            .unwrap_or_else(PoisonError::into_inner);
        locked.is_sleeping = false;
    }
}
