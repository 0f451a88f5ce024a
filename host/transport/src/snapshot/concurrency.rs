//! Limits the number of concurrent snapshot transfers.

use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::{AcquireError, Semaphore, SemaphorePermit, TryAcquireError};

/// A fair limit on concurrent transfers that can be changed while some are in progress.
#[derive(Debug)]
pub(crate) struct ConcurrencyLimit {
    semaphore: Semaphore,
    size: Mutex<Size>,
}

#[derive(Debug)]
struct Size {
    max: usize,
    /// The number of permits, free or held. After the limit is lowered, it exceeds `max` until enough
    /// transfers have ended.
    permits: usize,
}

/// Counts as one transfer until it is dropped.
#[derive(Debug)]
pub(crate) struct Permit<'a>(&'a ConcurrencyLimit);

impl ConcurrencyLimit {
    pub(crate) fn new(max: usize) -> Self {
        let max = max.max(1);
        Self { semaphore: Semaphore::new(max), size: Mutex::new(Size { max, permits: max }) }
    }

    fn size(&self) -> MutexGuard<'_, Size> {
        self.size.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the limit. Transfers in progress continue.
    pub(crate) fn set_max(&self, max: usize) {
        let mut size = self.size();
        size.max = max.max(1);
        if size.permits < size.max {
            self.semaphore.add_permits(size.max - size.permits);
            size.permits = size.max;
        } else {
            size.permits -= self.semaphore.forget_permits(size.permits - size.max);
        }
    }

    pub(crate) async fn acquire(&self) -> Result<Permit<'_>, AcquireError> {
        self.semaphore.acquire().await.map(|permit| self.hold(permit))
    }

    pub(crate) fn try_acquire(&self) -> Result<Permit<'_>, TryAcquireError> {
        self.semaphore.try_acquire().map(|permit| self.hold(permit))
    }

    fn hold(&self, permit: SemaphorePermit<'_>) -> Permit<'_> {
        permit.forget();
        Permit(self)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let mut size = self.0.size();
        if size.permits > size.max {
            size.permits -= 1;
        } else {
            self.0.semaphore.add_permits(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_limit_applies_to_new_transfers() {
        let limit = ConcurrencyLimit::new(3);
        let take_all = || std::iter::from_fn(|| limit.try_acquire().ok()).collect::<Vec<_>>();
        let mut held = take_all();
        limit.set_max(1);
        held.truncate(1);
        assert!(take_all().is_empty(), "a transfer is still in progress");
        held.clear();
        assert_eq!(take_all().len(), 1);
        limit.set_max(5);
        assert_eq!(take_all().len(), 5);
        limit.set_max(2);
        assert_eq!(take_all().len(), 2);
    }
}
