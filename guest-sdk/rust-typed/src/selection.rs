//! Selects the store keys of a scan, and reads its rows. This is the non-generic part of scans, which is
//! compiled only once.

use crate::{Bytes, Cursor, PageRequest, View, cursor::Source, layout, page::Interval, raw};
use std::borrow::Cow;

/// The maximum total size of the stored values in a page of more than one row.
const PAGE_BYTES_MAX: usize = 64 * 1024;
const ROWS_PER_FETCH: u32 = 64;

#[derive(Clone, Copy)]
pub(crate) enum Comparison {
    Gt,
    Gte,
    Lt,
    Lte,
}

/// An interval of the rows of a table, or of the entries of an index, under one routing key.
pub(crate) struct Selection<'a> {
    view: &'a View<'a>,
    prefix: Vec<u8>,
    /// The length of the part of `prefix` that identifies the routing key and the table or index.
    base_bytes: usize,
    /// The store keys that the bounds allow, from `start` to below `end`.
    start: Option<Vec<u8>>,
    end: Option<Vec<u8>>,
    pub(crate) reverse: bool,
    /// For an index, the prefix of the rows to which its entries refer.
    table_prefix: Option<Vec<u8>>,
}

impl<'a> Selection<'a> {
    pub(crate) fn new(view: &'a View<'a>, base: Vec<u8>, table_prefix: Option<Vec<u8>>) -> Self {
        let base_bytes = base.len();
        Self { view, prefix: base, base_bytes, start: None, end: None, reverse: false, table_prefix }
    }

    /// Removes the parts of the prefix, and returns the buffer to which to append the new ones.
    pub(crate) fn reset_prefix(&mut self) -> &mut Vec<u8> {
        self.prefix.truncate(self.base_bytes);
        &mut self.prefix
    }

    /// Narrows the interval to the keys whose leading parts compare in this way with the encoded `parts`.
    pub(crate) fn bound(&mut self, comparison: Comparison, parts: &[u8]) {
        let mut key = self.key(parts);
        if matches!(comparison, Comparison::Gt | Comparison::Lte) {
            key = layout::prefix_end(&key);
        }
        match comparison {
            Comparison::Gt | Comparison::Gte => self.start = self.start.take().max(Some(key)),
            Comparison::Lt | Comparison::Lte => self.end = self.end.take().into_iter().chain([key]).min(),
        }
    }

    /// Passes the encoded key and the JSON of each row to `read`, on demand.
    pub(crate) fn rows<T>(self, read: impl Fn(&[u8], &[u8]) -> T) -> impl Iterator<Item = T> {
        self.pairs(None, None, ROWS_PER_FETCH)
            .filter_map(move |pair| self.row(&pair).map(|(key, row)| read(key, &row)))
    }

    /// Passes the encoded key and the JSON of each row of a page to `add`, and returns the next cursor.
    pub(crate) fn page(
        &self,
        source: &Source,
        request: &PageRequest,
        add: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Option<Cursor> {
        let (start, end) = request
            .after
            .as_ref()
            .map_or((None, None), |Cursor(both)| (both.start.as_ref(), both.end.as_ref()));
        let is_valid = |cursor: &Bytes| {
            self.base_bytes + cursor.len() <= layout::KEY_BYTES_MAX && source.accepts(cursor)
        };
        if !start.into_iter().chain(end).all(is_valid) {
            self.view.has_invalid_cursor.set(true);
            return None;
        }
        let [after, through] = [start, end].map(|cursor| cursor.map(|cursor| self.key(cursor)));
        let limit = u32::from(request.limit.unwrap_or_default().0);
        let (mut count, mut bytes, mut last) = (0, 0, Vec::new());
        for pair in self.pairs(after, through, limit + 1) {
            let Some((key, row)) = self.row(&pair) else { continue };
            bytes += row.len();
            if count == limit || count > 0 && bytes > PAGE_BYTES_MAX {
                let start = Some(last.split_off(self.base_bytes).into());
                return Some(Cursor(Interval { start, end: None }));
            }
            add(key, &row);
            count += 1;
            last = pair.key;
        }
        None
    }

    fn key(&self, parts: &[u8]) -> Vec<u8> {
        [&self.prefix[..self.base_bytes], parts].concat()
    }

    fn pairs(&self, after: Option<Vec<u8>>, through: Option<Vec<u8>>, per_fetch: u32) -> Pairs<'a> {
        let (mut start, mut end) = (self.prefix.clone(), layout::prefix_end(&self.prefix));
        if let Some(bound) = &self.start {
            start = start.max(bound.clone());
        }
        if let Some(bound) = &self.end {
            end = end.min(bound.clone());
        }
        match after {
            Some(key) if self.reverse => end = end.min(key),
            Some(key) => start = start.max(layout::successor(key)),
            None => {}
        }
        match through {
            Some(key) if self.reverse => start = start.max(key),
            Some(key) => end = end.min(layout::successor(key)),
            None => {}
        }
        Pairs::new(self.view.store(), start, end, self.reverse, per_fetch)
    }

    #[inline]
    fn row<'p>(&self, pair: &'p raw::Pair) -> Option<(&'p [u8], Cow<'p, [u8]>)> {
        Some(match &self.table_prefix {
            None => (&pair.key[self.base_bytes..], Cow::Borrowed(&pair.value)),
            Some(table) => (&pair.value, self.view.store().get([&table[..], &pair.value].concat())?.into()),
        })
    }
}

/// The pairs between two store keys, which may be longer than the host accepts.
struct Pairs<'a> {
    fetched: raw::Range<'a>,
    /// The requested keys, if the host scans a wider interval.
    wanted: Option<std::ops::Range<Vec<u8>>>,
}

impl<'a> Pairs<'a> {
    fn new(store: &'a raw::StoreView, start: Vec<u8>, end: Vec<u8>, reverse: bool, per_fetch: u32) -> Self {
        let (fetched, wanted) = if start.len().max(end.len()) <= layout::KEY_BYTES_MAX {
            (store.range(start, Some(&end)), None)
        } else {
            let floor = &start[..start.len().min(layout::KEY_BYTES_MAX)];
            (store.range(floor, Some(&layout::ceiling(&end))), Some(start..end))
        };
        let fetched = fetched.page(per_fetch);
        Self { fetched: if reverse { fetched.reversed() } else { fetched }, wanted }
    }
}

impl Iterator for Pairs<'_> {
    type Item = raw::Pair;

    #[inline]
    fn next(&mut self) -> Option<raw::Pair> {
        match &self.wanted {
            None => self.fetched.next(),
            Some(wanted) => self.fetched.find(|pair| wanted.contains(&pair.key)),
        }
    }
}
