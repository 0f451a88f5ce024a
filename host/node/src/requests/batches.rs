//! Tracks pending batches of requests that share one waiter.

use quorate_consensus::RequestId;
use std::collections::BTreeMap;

/// The pending batches. Each is a run of consecutive request IDs with a single waiter of type `T`.
#[derive(Debug)]
pub struct PendingBatches<T> {
    /// Each batch's size and waiter, keyed by its first request ID.
    waiting: BTreeMap<RequestId, (usize, T)>,
}

impl<T> Default for PendingBatches<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new() }
    }
}

impl<T> PendingBatches<T> {
    /// Registers a waiter for `count` request IDs starting at `first`. The IDs must not overlap another
    /// batch.
    pub fn begin(&mut self, first: RequestId, count: usize, who: T) {
        self.waiting.insert(first, (count, who));
    }

    /// Returns the waiter of the batch that contains `request`, if any.
    #[must_use]
    pub fn get(&self, request: RequestId) -> Option<&T> {
        let (first, (count, who)) = self.waiting.range(..=request).next_back()?;
        let place = usize::try_from(request.0 - first.0).ok()?;
        (place < *count).then_some(who)
    }

    /// Returns the number of pending requests. A batch counts in full until it is removed.
    #[must_use]
    pub fn count(&self) -> usize {
        self.waiting.values().map(|(count, _)| count).sum()
    }

    /// Returns the number of pending batches.
    #[must_use]
    pub fn batches(&self) -> usize {
        self.waiting.len()
    }

    /// Removes the batch that starts at `first`, and returns its waiter.
    pub fn take(&mut self, first: RequestId) -> Option<T> {
        self.waiting.remove(&first).map(|(_, who)| who)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_is_found_with_whoever_waits_for_it() {
        let mut batches = PendingBatches::default();
        batches.begin(RequestId(3), 2, "a");
        batches.begin(RequestId(9), 1, "b");
        let found: Vec<_> = (2..=10).map(|number| batches.get(RequestId(number)).copied()).collect();
        let (a, b) = (Some("a"), Some("b"));
        assert_eq!(found, [None, a, a, None, None, None, None, b, None]);
        assert_eq!(batches.take(RequestId(4)), None, "a batch is removed only by its first ID");
        assert_eq!(batches.take(RequestId(3)), Some("a"));
        assert_eq!(batches.get(RequestId(4)), None);
    }
}
