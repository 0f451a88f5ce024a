//! A queue of records that is cheap to clone: its copies share structure, so adding a record does not copy
//! the others.

use rpds::RedBlackTreeMapSync;

/// A queue of records in insertion order.
#[derive(Clone, Debug)]
pub(super) struct Journal<T>(RedBlackTreeMapSync<u64, T>);

impl<T> Journal<T> {
    pub(super) fn len(&self) -> usize {
        self.0.size()
    }

    /// Iterates over the records, oldest first.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.0.values()
    }

    pub(super) fn oldest(&self) -> Option<&T> {
        self.0.first().map(|(_, record)| record)
    }

    pub(super) fn newest(&self) -> Option<&T> {
        self.0.last().map(|(_, record)| record)
    }

    pub(super) fn push(&mut self, record: T) {
        let key = self.0.last().map_or(0, |(last, _)| last + 1);
        self.0.insert_mut(key, record);
    }

    /// Adds a record, and drops the oldest ones beyond `max`.
    pub(super) fn push_bounded(&mut self, record: T, max: usize) {
        self.push(record);
        while self.len() > max {
            self.drop_oldest();
        }
    }

    pub(super) fn drop_oldest(&mut self) {
        if let Some(key) = self.0.first().map(|(key, _)| *key) {
            self.0.remove_mut(&key);
        }
    }
}

impl<T> Default for Journal<T> {
    fn default() -> Self {
        Self(RedBlackTreeMapSync::default())
    }
}

/// Ignores the keys, which start at zero again after a snapshot.
impl<T: PartialEq> PartialEq for Journal<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0) || self.iter().eq(other.iter())
    }
}

impl<T: Eq> Eq for Journal<T> {}
