//! Range scans that merge the store's view with the overlay's two layers of changes.

use super::{
    Layer,
    empty_ranges::{self, EmptyRangeCache},
    successor,
};
use crate::ports::{HostFault, KeyRange, ScanRange, StoreView};
use bytes::Bytes;
use std::{
    collections::VecDeque,
    iter::{self, Peekable},
    ops::Bound,
};

/// The maximum number of pairs read from the view in one page.
const PAGE_PAIRS_MAX: usize = 1024;

/// The gap between two results of a scan is cached as an empty range if the scan skipped at least this many
/// deleted keys in it.
const EMPTY_KEYS_MIN: usize = if cfg!(test) { 1 } else { 16 };

/// Scans the view with two layers of changes on top. The result depends only on the merged content, not on
/// how the view was paged.
pub(super) fn scan(
    view: &dyn StoreView,
    entry: &Layer,
    command: &Layer,
    empty_cache: &mut EmptyRangeCache,
    range: &ScanRange,
) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
    let mut pairs: Vec<(Bytes, Bytes)> = Vec::new();
    let mut bytes = 0_u64;
    let mut rest = range.keys.clone();
    let has_command_changes = !command.is_empty();
    let has_changes = has_command_changes || !entry.is_empty();
    // Each iteration scans one subrange between known empty ranges.
    loop {
        empty_cache.skip_empty(&mut rest, range.reverse);
        if rest.is_empty() {
            return Ok(pairs);
        }
        let limit = range.limit.saturating_sub(pairs.len());
        let subrange = ScanRange { keys: rest.clone(), limit, ..range.clone() };
        let mut merge = Merge {
            base: BaseCursor::new(view, [entry, command], &subrange),
            entry: keys_of(entry, &subrange).peekable(),
            command: keys_of(command, &subrange).peekable(),
            command_layer: command,
            reverse: range.reverse,
            skipped: 0,
        };
        loop {
            if pairs.len() >= range.limit {
                return Ok(pairs);
            }
            let found = merge.next()?;
            let gap = match &found {
                Some((key, _)) => empty_ranges::before(key, &rest, range.reverse),
                None => rest.clone(),
            };
            // Always cache the empty range before the first result: the underlying store may have been slow
            // to scan it, if it still has tombstones there.
            if pairs.is_empty() || merge.skipped >= EMPTY_KEYS_MIN {
                empty_cache.add(gap, has_command_changes);
            }
            let Some(found) = found else { return Ok(pairs) };
            // Without changes, as in a query, the rest of the fetched page needs no merging.
            let unmerged = iter::from_fn(|| merge.base.page.pop_front_if(|_| !has_changes));
            for (key, value) in iter::once(found).chain(unmerged).take(range.limit - pairs.len()) {
                bytes = bytes.saturating_add(super::length(&key)).saturating_add(super::length(&value));
                if bytes > range.bytes_max && !pairs.is_empty() {
                    return Ok(pairs);
                }
                pairs.push((key, value));
            }
            if let Some((last, _)) = pairs.last() {
                rest = empty_ranges::after(last, &rest, range.reverse);
            }
            if empty_cache.skip_empty(&mut rest, range.reverse) {
                break;
            }
        }
    }
}

type ChangedKey<'a> = (&'a Bytes, &'a Option<Bytes>);
type ChangedKeys<'a> = Box<dyn Iterator<Item = ChangedKey<'a>> + 'a>;

fn keys_of<'a>(layer: &'a Layer, range: &ScanRange) -> ChangedKeys<'a> {
    let end = range.keys.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
    let keys = layer.keys.range::<[u8], _>((Bound::Included(range.keys.start.as_ref()), end));
    if range.reverse { Box::new(keys.rev()) } else { Box::new(keys) }
}

struct Merge<'a> {
    base: BaseCursor<'a>,
    entry: Peekable<ChangedKeys<'a>>,
    command: Peekable<ChangedKeys<'a>>,
    /// The current command's changes. Its deleted ranges hide keys that the entry's earlier commands wrote.
    command_layer: &'a Layer,
    reverse: bool,
    /// The number of deleted keys that the last [`Merge::next`] skipped.
    skipped: usize,
}

impl Merge<'_> {
    fn next(&mut self) -> Result<Option<(Bytes, Bytes)>, HostFault> {
        self.skipped = 0;
        self.base.skipped = 0;
        loop {
            let candidates = [
                self.command.peek().map(|(key, _)| (*key).clone()),
                self.entry.peek().map(|(key, _)| (*key).clone()),
                self.base.peek()?.cloned(),
            ];
            let candidates = candidates.into_iter().flatten();
            let Some(key) = (if self.reverse { candidates.max() } else { candidates.min() }) else {
                self.skipped += self.base.skipped;
                return Ok(None);
            };
            let from_command = self.command.next_if(|(candidate, _)| **candidate == key);
            let from_entry = self.entry.next_if(|(candidate, _)| **candidate == key);
            let from_base = self.base.next_if(&key);
            let value = match (from_command, from_entry) {
                (Some((_, value)), _) => value.clone(),
                (None, Some((_, value))) if self.command_layer.removed.find(&key).is_none() => value.clone(),
                (None, Some(_)) => None,
                (None, None) => from_base,
            };
            if let Some(value) = value {
                self.skipped += self.base.skipped;
                return Ok(Some((key, value)));
            }
            self.skipped += 1;
        }
    }
}

/// Iterates page by page over the view's pairs that no deleted range hides, and seeks past those ranges.
struct BaseCursor<'a> {
    view: &'a dyn StoreView,
    layers: [&'a Layer; 2],
    /// The range that has not been fetched yet, or `None` if the view is exhausted.
    remaining: Option<KeyRange>,
    page: VecDeque<(Bytes, Bytes)>,
    limit: usize,
    bytes_max: u64,
    reverse: bool,
    /// The number of keys that were skipped because a deleted range hides them.
    skipped: usize,
}

impl<'a> BaseCursor<'a> {
    fn new(view: &'a dyn StoreView, layers: [&'a Layer; 2], range: &ScanRange) -> Self {
        Self {
            view,
            layers,
            remaining: Some(range.keys.clone()),
            page: VecDeque::new(),
            limit: range.limit.min(PAGE_PAIRS_MAX),
            bytes_max: range.bytes_max,
            reverse: range.reverse,
            skipped: 0,
        }
    }

    fn peek(&mut self) -> Result<Option<&Bytes>, HostFault> {
        loop {
            while let Some((key, _)) = self.page.front() {
                if self.layers.iter().all(|layer| layer.removed.find(key).is_none()) {
                    break;
                }
                self.page.pop_front();
                self.skipped += 1;
            }
            if !self.page.is_empty() {
                break;
            }
            self.skip_removed_ranges();
            let Some(rest) = self.remaining.take() else { break };
            self.fetch(rest)?;
        }
        Ok(self.page.front().map(|(key, _)| key))
    }

    fn next_if(&mut self, key: &Bytes) -> Option<Bytes> {
        let (front, _) = self.page.front()?;
        if front == key { self.page.pop_front().map(|(_, value)| value) } else { None }
    }

    fn fetch(&mut self, rest: KeyRange) -> Result<(), HostFault> {
        let page = self.view.scan(&ScanRange {
            keys: rest.clone(),
            limit: self.limit,
            bytes_max: self.bytes_max,
            reverse: self.reverse,
        })?;
        // Double the page size, in case the fetched keys turn out to be deleted.
        self.limit = self.limit.saturating_mul(2).min(PAGE_PAIRS_MAX);
        // A short page may have hit the byte limit, so only an empty page marks the end.
        self.remaining = page.last().map(|(last, _)| {
            if self.reverse {
                KeyRange { end: Some(last.clone()), ..rest }
            } else {
                KeyRange { start: successor(last), ..rest }
            }
        });
        self.page = page.into();
        Ok(())
    }

    fn skip_removed_ranges(&mut self) {
        while let Some(rest) = self.remaining.as_mut() {
            if rest.is_empty() {
                self.remaining = None;
                return;
            }
            let reverse = self.reverse;
            let found = self.layers.iter().find_map(|layer| {
                if reverse {
                    layer.removed.find_before(rest.end.as_deref())
                } else {
                    layer.removed.find(&rest.start)
                }
            });
            match found {
                None => return,
                Some((start, _)) if reverse => rest.end = Some(start.clone()),
                Some((_, Some(end))) => rest.start = end.clone(),
                Some((_, None)) => self.remaining = None,
            }
        }
    }
}
