//! A set of disjoint key ranges.

use crate::ports::KeyRange;
use bytes::Bytes;
use std::{collections::BTreeMap, ops::Bound};

/// Key ranges that neither overlap nor touch, as a map from start to end. An end of `None` is unbounded.
#[derive(Default)]
pub(super) struct RangeSet(BTreeMap<Bytes, Option<Bytes>>);

impl RangeSet {
    /// Returns the range that contains `key`.
    pub(super) fn find(&self, key: &[u8]) -> Option<(&Bytes, Option<&Bytes>)> {
        // A fast path: most sets are empty, and every get and put checks several.
        if self.is_empty() {
            return None;
        }
        let (start, end) = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        let contains = end.as_ref().is_none_or(|end| key < end.as_ref());
        contains.then_some((start, end.as_ref()))
    }

    /// Returns the range that covers the keys directly before `key`. A `key` of `None` means the end of the
    /// key space.
    pub(super) fn find_before(&self, key: Option<&[u8]>) -> Option<(&Bytes, Option<&Bytes>)> {
        let (start, end) = match key {
            Some(key) => self.0.range::<[u8], _>((Bound::Unbounded, Bound::Excluded(key))).next_back()?,
            None => self.0.last_key_value()?,
        };
        let reaches = match (end, key) {
            (None, _) => true,
            (Some(end), Some(key)) => end.as_ref() >= key,
            (Some(_), None) => false,
        };
        reaches.then_some((start, end.as_ref()))
    }

    /// Returns the range in which a scan over `keys` would start.
    pub(super) fn find_at_scan_start(&self, keys: &KeyRange, reverse: bool) -> Option<KeyRange> {
        let found = if reverse { self.find_before(keys.end.as_deref()) } else { self.find(&keys.start) };
        found.map(|(start, end)| KeyRange { start: start.clone(), end: end.cloned() })
    }

    /// Adds a range, merging it with any ranges that it overlaps or touches.
    pub(super) fn insert(&mut self, range: KeyRange) {
        if range.is_empty() {
            return;
        }
        let KeyRange { mut start, mut end } = range;
        if let Some((before, before_end)) = self.0.range::<Bytes, _>(..=&start).next_back()
            && before_end.as_ref().is_none_or(|before_end| *before_end >= start)
        {
            start = before.clone();
        }
        loop {
            let next = self.0.range::<Bytes, _>(&start..).next();
            let Some((next_start, next_end)) = next else { break };
            if end.as_ref().is_some_and(|end| next_start > end) {
                break;
            }
            end = match (end, next_end) {
                (Some(end), Some(next_end)) => Some(end.max(next_end.clone())),
                _ => None,
            };
            let next_start = next_start.clone();
            self.0.remove(&next_start);
        }
        self.0.insert(start, end);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes `key` from the set, by splitting the range that contains it.
    pub(super) fn remove_key(&mut self, key: &Bytes) {
        let Some((start, end)) = self.find(key) else { return };
        let (start, end) = (start.clone(), end.cloned());
        self.0.remove(&start);
        let before = KeyRange { start, end: Some(Bytes::copy_from_slice(key)) };
        for part in [before, KeyRange { start: super::successor(key), end }] {
            if !part.is_empty() {
                self.0.insert(part.start, part.end);
            }
        }
    }

    /// Iterates over the ranges in order.
    pub(super) fn ranges(&self) -> impl Iterator<Item = KeyRange> {
        self.0.iter().map(|(start, end)| KeyRange { start: start.clone(), end: end.clone() })
    }

    /// Consumes the set, and iterates over the ranges in order.
    pub(super) fn into_ranges(self) -> impl Iterator<Item = KeyRange> {
        self.0.into_iter().map(|(start, end)| KeyRange { start, end })
    }
}
