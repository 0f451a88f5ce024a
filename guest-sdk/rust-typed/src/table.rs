//! Typed tables: reading, writing, scanning and paging rows.

use crate::{
    AsKey, Context, Cursor, Data, Entry, Key, Page, PageRequest, Prefix, View, decode,
    definition::{TableDefinition, checked_name},
    describe::schema,
    layout, raw, wire,
};
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// The maximum total size of the stored values in a page of more than one row.
const PAGE_BYTES_MAX: usize = 64 * 1024;
const ROWS_PER_FETCH: u32 = 64;
const REMEDY: &str = "raise the state version, and convert the table in the `#[migrate]` function";

/// An ordered map from `K` to rows of `V`. Declare it as a constant in the `#[plugin]` block.
///
/// Each routing key has its own rows. The call traps if it reads a stored row that does not fit `V`, or writes a value
/// that has no JSON form.
pub struct Table<K, V> {
    pub(crate) name: &'static str,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Key, V: Data> Table<K, V> {
    /// Declares a table. The name identifies its rows in the store, and must match `[A-Za-z][A-Za-z0-9_]*`.
    #[must_use]
    #[track_caller]
    pub const fn new(name: &'static str) -> Self {
        Self { name: checked_name(name), types: PhantomData }
    }

    #[doc(hidden)]
    pub const fn definition(&self) -> TableDefinition {
        TableDefinition { name: self.name, key: schema::<K>, row: schema::<V> }
    }

    /// Returns a copy of a row. To change the row, [`put`](Self::put) it back.
    #[track_caller]
    pub fn get(&self, ctx: &View, key: impl AsKey<K>) -> Option<V> {
        let mut stored = ctx.table_prefix(self.name);
        let table_bytes = stored.len();
        key.push(&mut stored);
        ctx.store().get(&stored).map(|row| read::<K, V>(self.name, &stored[table_bytes..], &row).1)
    }

    /// Inserts or replaces a row.
    #[track_caller]
    pub fn put<P>(&self, ctx: &mut Context<P>, key: impl AsKey<K>, row: &V) {
        let mut stored = ctx.table_prefix(self.name);
        key.push(&mut stored);
        write(ctx.store_mut(), &stored, row);
    }

    /// Deletes a row, if it exists.
    #[track_caller]
    pub fn delete<P>(&self, ctx: &mut Context<P>, key: impl AsKey<K>) {
        let mut stored = ctx.table_prefix(self.name);
        key.push(&mut stored);
        ctx.store_mut().delete(stored);
    }

    /// Selects all rows in key order. The result can be narrowed and reversed.
    #[track_caller]
    pub fn scan<'a>(&self, ctx: &'a View) -> Scan<'a, K, V> {
        let prefix = ctx.table_prefix(self.name);
        let range = Range { view: ctx, table_bytes: prefix.len(), prefix, reverse: false };
        Scan { table: Self { ..*self }, range }
    }

    /// Returns one page of all rows, in key order.
    #[track_caller]
    pub fn page(&self, ctx: &View, request: &PageRequest) -> Page<K, V> {
        self.scan(ctx).page(request)
    }
}

/// A selection of rows. Created by [`Table::scan`].
#[must_use]
pub struct Scan<'a, K, V> {
    table: Table<K, V>,
    range: Range<'a>,
}

impl<K: Key, V: Data> Scan<'_, K, V> {
    /// Selects the keys that start with these whole parts. Replaces an earlier prefix.
    #[expect(clippy::needless_pass_by_value, reason = "a prefix can be owned or borrowed, like a key")]
    pub fn prefix<const PARTS: usize>(mut self, prefix: impl Prefix<K, PARTS>) -> Self {
        self.range.prefix.truncate(self.range.table_bytes);
        prefix.push_prefix(&mut self.range.prefix);
        self
    }

    /// Sets whether the keys are in descending order.
    pub fn reverse(mut self, reverse: bool) -> Self {
        self.range.reverse = reverse;
        self
    }

    /// Iterates over keys and rows, reading them on demand.
    pub fn rows(self) -> impl Iterator<Item = (K, V)> {
        self.range.after(None).page(ROWS_PER_FETCH).map(move |pair| self.read(&pair))
    }

    /// Returns one page. No cursor reaches rows outside the selection.
    ///
    /// If the cursor is too long to be a key, the page is empty and the call is rejected with `INVALID_ARGUMENTS`.
    pub fn page(self, request: &PageRequest) -> Page<K, V> {
        let mut rows = Vec::new();
        let next = self.range.page(request, &mut |pair| {
            let (key, value) = self.read(pair);
            rows.push(Entry { key, value });
        });
        Page { rows, next }
    }

    fn read(&self, pair: &raw::Pair) -> (K, V) {
        read(self.table.name, &pair.key[self.range.table_bytes..], &pair.value)
    }
}

/// The non-generic part of a scan, which is compiled only once.
struct Range<'a> {
    view: &'a View<'a>,
    prefix: Vec<u8>,
    /// The length of the part of `prefix` that identifies the routing key and the table.
    table_bytes: usize,
    reverse: bool,
}

impl<'a> Range<'a> {
    fn after(&self, key: Option<Vec<u8>>) -> raw::Range<'a> {
        let (mut start, mut end) = (self.prefix.clone(), layout::prefix_end(&self.prefix));
        match key {
            Some(key) if self.reverse => end = end.min(key),
            Some(key) => start = start.max(layout::successor(key)),
            None => {}
        }
        let pairs = self.view.store().range(start, Some(&end));
        if self.reverse { pairs.reversed() } else { pairs }
    }

    fn page(&self, request: &PageRequest, add: &mut dyn FnMut(&raw::Pair)) -> Option<Cursor> {
        let after =
            request.after.as_ref().map(|cursor| [&self.prefix[..self.table_bytes], &cursor.0].concat());
        if after.as_ref().is_some_and(|key| key.len() > layout::KEY_BYTES_MAX) {
            self.view.has_invalid_cursor.set(true);
            return None;
        }
        let limit = u32::from(request.limit.unwrap_or_default().0);
        let (mut bytes, mut last) = (0, Vec::new());
        for (count, pair) in (0..).zip(self.after(after).page(limit + 1)) {
            bytes += pair.value.len();
            if count == limit || count > 0 && bytes > PAGE_BYTES_MAX {
                return Some(Cursor(last.split_off(self.table_bytes).into()));
            }
            add(&pair);
            last = pair.key;
        }
        None
    }
}

pub(crate) fn read<K: Key, V: DeserializeOwned>(table: &str, encoded_key: &[u8], row: &[u8]) -> (K, V) {
    let mut rest = encoded_key;
    let Some(key) = K::take(&mut rest).filter(|_| rest.is_empty()) else {
        panic!("the key {} in table {table} does not fit its type; {REMEDY}", encoded_key.escape_ascii());
    };
    match wire::parse(row).and_then(|json| decode::lenient(&json)) {
        Ok(row) => (key, row),
        Err(error) => panic!("the row {key:?} in table {table} does not fit its type ({error}); {REMEDY}"),
    }
}

#[track_caller]
pub(crate) fn write(store: &mut raw::Store, key: &[u8], row: &impl Data) {
    store.put(key, wire::to_storable_bytes(&wire::encode(row, "row")));
}
