//! Provides a value whose changes can be awaited.

use crate::guarded::Guarded;
use tokio::sync::Notify;

/// Unlike tokio's `watch`, this wakes its waiters in order, so that a simulation can be repeated.
#[derive(Debug, Default)]
pub(crate) struct Watched<T> {
    value: Guarded<T>,
    changed: Notify,
}

impl<T> Watched<T> {
    pub(crate) fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&self.value.lock())
    }

    /// Wakes the waiters if `update` returns `true`.
    pub(crate) fn update(&self, update: impl FnOnce(&mut T) -> bool) {
        if update(&mut self.value.lock()) {
            self.changed.notify_waiters();
        }
    }

    pub(crate) async fn wait_until(&self, condition: impl Fn(&T) -> bool) {
        loop {
            // It receives every notification from its creation on.
            let changed = self.changed.notified();
            if self.read(&condition) {
                return;
            }
            changed.await;
        }
    }
}
