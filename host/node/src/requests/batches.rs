use quorate_consensus::RequestId;
use std::collections::BTreeMap;

/// Requests with consecutive numbers, for all of which one waits. `T` is whoever that is.
#[derive(Debug)]
pub struct PendingBatches<T> {
    /// By the first number: how many they are, and who waits.
    waiting: BTreeMap<RequestId, (usize, T)>,
}

impl<T> Default for PendingBatches<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new() }
    }
}

impl<T> PendingBatches<T> {
    /// Somebody waits for so many requests from `first` on, whose numbers no other has.
    pub fn begin(&mut self, first: RequestId, count: usize, who: T) {
        self.waiting.insert(first, (count, who));
    }

    /// Whoever waits for this request among others, if somebody does.
    #[must_use]
    pub fn get(&self, request: RequestId) -> Option<&T> {
        let (first, (count, who)) = self.waiting.range(..=request).next_back()?;
        let place = usize::try_from(request.0 - first.0).ok()?;
        (place < *count).then_some(who)
    }

    /// How many requests wait, those of a batch counted whole until it has ended.
    #[must_use]
    pub fn count(&self) -> usize {
        self.waiting.values().map(|(count, _)| count).sum()
    }

    /// For how many batches somebody waits.
    #[must_use]
    pub fn batches(&self) -> usize {
        self.waiting.len()
    }

    /// Whoever waited for the requests from `first` on, and does no longer.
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
        assert_eq!(batches.take(RequestId(4)), None, "only all of them are taken");
        assert_eq!(batches.take(RequestId(3)), Some("a"));
        assert_eq!(batches.get(RequestId(4)), None);
    }
}
