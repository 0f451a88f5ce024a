//! A mutex with one consumer thread that sleeps until producers add work. A producer can also run the work
//! inline instead of waking the consumer.

use crate::thread_priority::takes_short_turns;
use std::{
    ops::{Deref, DerefMut},
    sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

/// The maximum number of steps that a producer runs inline before it wakes the consumer thread for the rest.
const LOOKS_MAX: usize = 2;

/// Runs one step of the consumer's work on the calling thread. Returns `false` if the consumer thread must
/// run it instead.
type Drive = Box<dyn Fn() -> bool + Send + Sync>;

/// Mutex-protected data whose changes one consumer thread waits for.
#[derive(Default)]
pub(super) struct Awaited<T> {
    locked: Mutex<Locked<T>>,
    changed: Condvar,
    drive: OnceLock<Drive>,
}

/// The protected data, together with the wakeup flags.
#[derive(Default)]
pub(super) struct Locked<T> {
    content: T,
    /// Whether new work has arrived that the consumer must be woken for.
    pub(super) has_news: bool,
    /// Whether the consumer thread is asleep and has not been notified yet.
    pub(super) sleeps: bool,
    /// Whether a producer is currently running the consumer's work inline.
    is_driven: bool,
}

impl<T> Deref for Locked<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.content
    }
}

impl<T> DerefMut for Locked<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.content
    }
}

impl<T> Awaited<T> {
    /// Sets the function with which a producer runs the work inline while the consumer thread sleeps.
    pub(super) fn drive_by(&self, drive: impl Fn() -> bool + Send + Sync + 'static) {
        // The single consumer calls this only once.
        let _ = self.drive.set(Box::new(drive));
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Locked<T>> {
        // Nothing can panic under the lock, so the content is consistent even if the mutex is poisoned.
        self.locked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the consumer thread. Skips the notification if it is already awake, which saves a system call.
    pub(super) fn wake(&self, mut locked: MutexGuard<'_, Locked<T>>) {
        locked.has_news = true;
        let sleeps = std::mem::take(&mut locked.sleeps);
        drop(locked);
        if sleeps {
            self.changed.notify_one();
        }
    }

    /// If the consumer is asleep, runs its work on the calling thread or wakes it. Only threads with short
    /// scheduler time slices run the work inline: although it is brief, other threads could be preempted in
    /// the middle of it.
    pub(super) fn wake_or_drive<'a>(&'a self, mut locked: MutexGuard<'a, Locked<T>>) {
        locked.has_news = true;
        // The thread that is already running checks for new work before it stops.
        if !locked.sleeps || locked.is_driven {
            return;
        }
        let Some(drive) = self.drive.get().filter(|_| takes_short_turns()) else {
            return self.wake(locked);
        };
        locked.is_driven = true;
        for _ in 0..LOOKS_MAX {
            drop(locked);
            let is_taken = drive();
            locked = self.lock();
            if !locked.has_news || !is_taken {
                break;
            }
        }
        locked.is_driven = false;
        if locked.has_news {
            self.wake(locked);
        }
    }

    /// Blocks the consumer thread until new work arrives or the timeout expires.
    pub(super) fn wait(&self, wait: Duration) {
        let (mut locked, _) = self
            .changed
            .wait_timeout_while(self.lock(), wait, |locked| {
                locked.sleeps = !locked.has_news;
                locked.sleeps
            })
            .unwrap_or_else(PoisonError::into_inner);
        locked.sleeps = false;
    }
}
