//! What one thread sleeps on until others bring something, or take the work from it.

use crate::thread_priority::takes_short_turns;
use std::{
    ops::{Deref, DerefMut},
    sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

/// How often one who brought something looks for more before the thread goes on.
const LOOKS_MAX: usize = 2;

/// Does the work of the thread, if it need not do that itself.
type Drive = Box<dyn Fn() -> bool + Send + Sync>;

/// Something under a lock that a thread waits for news of.
#[derive(Default)]
pub(super) struct Awaited<T> {
    locked: Mutex<Locked<T>>,
    changed: Condvar,
    drive: OnceLock<Drive>,
}

/// What is under the lock.
#[derive(Default)]
pub(super) struct Locked<T> {
    content: T,
    /// Whether something came that the thread is to be woken for.
    pub(super) has_news: bool,
    /// Whether the thread sleeps, and nobody has woken it yet.
    pub(super) sleeps: bool,
    /// Whether somebody does the thread's work meanwhile.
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
    /// Has the work done by who brings it while the thread sleeps.
    pub(super) fn drive_by(&self, drive: impl Fn() -> bool + Send + Sync + 'static) {
        // There is one thread, which says it once.
        let _ = self.drive.set(Box::new(drive));
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Locked<T>> {
        // Nothing that can panic runs under the lock, so the content is whole even if its holder's thread died.
        self.locked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the thread. To wake one that does not sleep would cost a call of the system all the same.
    pub(super) fn wake(&self, mut locked: MutexGuard<'_, Locked<T>>) {
        locked.has_news = true;
        let sleeps = std::mem::take(&mut locked.sleeps);
        drop(locked);
        if sleeps {
            self.changed.notify_one();
        }
    }

    /// Does the work on this thread if the other one sleeps, or wakes that. The work is short, but a thread that takes
    /// long turns could lose its core in the midst of it.
    pub(super) fn wake_or_drive<'a>(&'a self, mut locked: MutexGuard<'a, Locked<T>>) {
        locked.has_news = true;
        // Whoever is awake looks again.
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

    /// The thread waits for news, at most so long.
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
