//! Access to a store machine's ordered key-value store.

use crate::backend;
use std::collections::VecDeque;
use std::fmt;
use std::ops::Deref;

/// The default number of pairs that a [`Range`] fetches per host call.
const PAGE_PAIRS: u32 = 64;
/// The default limit on key length, which also applies to the bounds of a scan.
const KEY_BYTES_MAX: usize = 4096;

/// A key and its value.
#[derive(Clone, PartialEq, Eq)]
pub struct Pair {
    /// The key in the store. Keys are ordered bytewise.
    pub key: Vec<u8>,
    /// The value that is stored under the key.
    pub value: Vec<u8>,
}

/// Read-only access to the machine's ordered key-value store.
#[derive(Debug)]
pub struct StoreView(());

impl StoreView {
    pub(crate) const fn new() -> Self {
        Self(())
    }

    /// Returns the value of a key, if the key exists.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Vec<u8>> {
        backend::store_get(key.as_ref())
    }

    /// Like [`Host::position_of`](crate::Host::position_of), for code without a context, such as a migration.
    #[must_use]
    pub fn position_of<'key>(&self, key: &'key [u8]) -> std::borrow::Cow<'key, [u8]> {
        backend::position(key)
    }

    /// Like [`Host::bounds`](crate::Host::bounds), for code without a context.
    #[must_use]
    pub fn bounds(&self) -> crate::Bounds {
        backend::bounds()
    }

    /// Returns whether the key exists.
    #[must_use]
    pub fn contains(&self, key: impl AsRef<[u8]>) -> bool {
        self.get(key).is_some()
    }

    /// Iterates over the pairs whose keys start with `prefix`, in bytewise key order.
    #[must_use]
    pub fn prefix(&self, prefix: impl AsRef<[u8]>) -> Range<'_> {
        let prefix = prefix.as_ref();
        Range::new(prefix.to_vec(), end_of_prefix(prefix))
    }

    /// Iterates over the pairs from `start` (inclusive) to `end` (exclusive, or unbounded if `None`), in
    /// bytewise key order.
    #[must_use]
    pub fn range(&self, start: impl AsRef<[u8]>, end: Option<&[u8]>) -> Range<'_> {
        Range::new(start.as_ref().to_vec(), end.map(<[u8]>::to_vec))
    }
}

/// Read-write access to the machine's ordered key-value store. A command reads its own writes, which are
/// discarded if it is rejected or panics.
#[derive(Debug)]
pub struct Store(StoreView);

impl Store {
    pub(crate) const fn new() -> Self {
        Self(StoreView::new())
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        backend::store_put(key.as_ref(), value.as_ref());
    }

    /// Deletes a key. Does nothing if the key does not exist.
    pub fn delete(&mut self, key: impl AsRef<[u8]>) {
        backend::store_delete(key.as_ref());
    }

    /// Deletes the keys from `start` (inclusive) to `end` (exclusive, or unbounded if `None`).
    pub fn delete_range(&mut self, start: impl AsRef<[u8]>, end: Option<&[u8]>) {
        backend::store_delete_range(start.as_ref(), end);
    }

    /// Deletes the keys that start with `prefix`.
    pub fn delete_prefix(&mut self, prefix: impl AsRef<[u8]>) {
        let prefix = prefix.as_ref();
        backend::store_delete_range(prefix, end_of_prefix(prefix).as_deref());
    }
}

impl Deref for Store {
    type Target = StoreView;

    fn deref(&self) -> &StoreView {
        &self.0
    }
}

/// An iterator over pairs in key order, which fetches them from the host in pages.
///
/// Limit the results with [`Iterator::take`]. If you know how many pairs you need, pass that number to
/// [`page`](Self::page) to save host calls.
#[derive(Clone)]
pub struct Range<'store> {
    start: Vec<u8>,
    end: Option<Vec<u8>>,
    reverse: bool,
    page_pairs: u32,
    fetched: VecDeque<Pair>,
    done: bool,
    // Borrows the store, because a write during a scan would make its pages come from different states.
    store: std::marker::PhantomData<&'store StoreView>,
}

impl Range<'_> {
    fn new(start: Vec<u8>, end: Option<Vec<u8>>) -> Self {
        Self {
            start,
            end,
            reverse: false,
            page_pairs: PAGE_PAIRS,
            fetched: VecDeque::new(),
            done: false,
            store: std::marker::PhantomData,
        }
    }

    /// Iterates in descending key order.
    #[must_use]
    pub fn reversed(mut self) -> Self {
        self.reverse = true;
        self
    }

    /// Sets the number of pairs fetched per host call. The default is 64, and the minimum is 1.
    #[must_use]
    pub fn page(mut self, pairs: u32) -> Self {
        self.page_pairs = pairs.max(1);
        self
    }

    fn fetch(&mut self) {
        if self.end.as_ref().is_some_and(|end| *end <= self.start) {
            self.done = true;
            return;
        }
        let page = backend::store_scan(&self.start, self.end.as_deref(), self.page_pairs, self.reverse);
        // A short page may have hit the host's size limit, so only an empty page ends the scan.
        match page.last() {
            None => self.done = true,
            Some(last) if self.reverse => self.end = Some(last.key.clone()),
            Some(last) => match successor(&last.key) {
                Some(start) => self.start = start,
                None => self.done = true,
            },
        }
        self.fetched = page.into();
    }
}

impl Iterator for Range<'_> {
    type Item = Pair;

    fn next(&mut self) -> Option<Pair> {
        if self.fetched.is_empty() && !self.done {
            self.fetch();
        }
        self.fetched.pop_front()
    }
}

/// Returns the key at which a scan continues after `key`, or `None` if no key can follow.
fn successor(key: &[u8]) -> Option<Vec<u8>> {
    // Appending a byte to a key this long may exceed the group's limit on key length. So do that only if a
    // longer key exists, which proves that the limit is higher.
    if key.len() >= KEY_BYTES_MAX {
        let end = end_of_prefix(key);
        if backend::store_scan(key, end.as_deref(), 1, true).iter().all(|last| last.key == key) {
            return end;
        }
    }
    Some([key, &[0]].concat())
}

/// Returns the smallest key that sorts after all keys with `prefix`, or `None` if there is none.
pub(crate) fn end_of_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last_index = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last_index].to_vec();
    end[last_index] += 1;
    Some(end)
}

impl fmt::Debug for Pair {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "\"{}\" = \"{}\"", self.key.escape_ascii(), self.value.escape_ascii())
    }
}

impl fmt::Debug for Range<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self.end.as_deref().map(|end| end.escape_ascii().to_string());
        formatter
            .debug_struct("Range")
            .field("start", &self.start.escape_ascii().to_string())
            .field("end", &end)
            .field("reverse", &self.reverse)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_of_prefix_is_exclusive_upper_bound() {
        assert_eq!(end_of_prefix(b"user/"), Some(b"user0".to_vec()));
        assert_eq!(end_of_prefix(b"a\xff\xff"), Some(b"b".to_vec()));
        assert_eq!(end_of_prefix(b"\xff\xff"), None, "a prefix of only 0xff bytes has no upper bound");
        assert_eq!(end_of_prefix(b""), None, "the empty prefix matches every key");
    }
}
