//! Tracks pending batches of requests that share one waiter.

use quorate_consensus::RequestId;
use std::collections::BTreeMap;

/// The pending batches. Each is a run of consecutive request IDs with a single waiter of type `T`.
#[derive(Debug)]
pub struct PendingBatches<T> {
    /// Each batch's size and waiter, keyed by its first request ID.
    waiters: BTreeMap<RequestId, (usize, T)>,
}

impl<T> Default for PendingBatches<T> {
    fn default() -> Self {
        Self { waiters: BTreeMap::new() }
    }
}

impl<T> PendingBatches<T> {
    /// Registers a waiter for `count` request IDs starting at `first`. The IDs must not overlap another
    /// batch.
    pub fn register(&mut self, first: RequestId, count: usize, waiter: T) {
        self.waiters.insert(first, (count, waiter));
    }

    /// Returns the waiter of the batch that contains `request`, if any.
    #[must_use]
    pub fn get(&self, request: RequestId) -> Option<&T> {
        let (first, (count, waiter)) = self.waiters.range(..=request).next_back()?;
        let offset = usize::try_from(request.0 - first.0).ok()?;
        (offset < *count).then_some(waiter)
    }

    /// Returns the number of pending requests. A batch counts in full until it is removed.
    #[must_use]
    pub fn request_count(&self) -> usize {
        self.waiters.values().map(|(count, _)| count).sum()
    }

    /// Returns the number of pending batches.
    #[must_use]
    pub fn batch_count(&self) -> usize {
        self.waiters.len()
    }

    /// Removes the batch that starts at `first`, and returns its waiter.
    pub fn remove(&mut self, first: RequestId) -> Option<T> {
        self.waiters.remove(&first).map(|(_, waiter)| waiter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_waiter_for_every_request_of_batch() {
        let mut batches = PendingBatches::default();
        batches.register(RequestId(3), 2, "a");
        batches.register(RequestId(9), 1, "b");
        let found: Vec<_> = (2..=10).map(|id| batches.get(RequestId(id)).copied()).collect();
        let (a, b) = (Some("a"), Some("b"));
        assert_eq!(found, [None, a, a, None, None, None, None, b, None]);
        assert_eq!(batches.remove(RequestId(4)), None, "a batch is removed only by its first ID");
        assert_eq!(batches.remove(RequestId(3)), Some("a"));
        assert_eq!(batches.get(RequestId(4)), None);
    }
}
