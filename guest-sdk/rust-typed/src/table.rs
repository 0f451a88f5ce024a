//! Typed tables: reading and writing rows.

use crate::{
    AsKey, Context, Data, IndexError, Key, Page, PageRequest, Scan, View, compact,
    cursor::Source,
    decode,
    definition::{TableDefinition, checked_name},
    describe::schema,
    import,
    index::maintenance::Maintenance,
    raw,
    selection::Selection,
    wire,
};
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

const REMEDY: &str = "raise the state version, and convert the table in the `#[migrate]` function";
const KEY_REMEDY: &str =
    "raise the state version, and call `move_rows` with the old key type in the `#[migrate]` function";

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
    pub const fn definition(&self) -> TableDefinition
    where
        K: AsKey<K>,
    {
        TableDefinition {
            name: self.name,
            key: schema::<K>,
            row: schema::<V>,
            store_row: import::store_row::<K, V>,
        }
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
    ///
    /// If an index refuses the row, nothing is written, and the call is rejected with that error when the method
    /// returns. Use [`try_put`](Self::try_put) to stop at once, or to handle the error.
    #[track_caller]
    pub fn put<P>(&self, ctx: &mut Context<P>, key: impl AsKey<K>, row: &V) {
        if let Err(error) = self.try_put(ctx, key, row) {
            ctx.refusal.get_or_insert(error.into());
        }
    }

    /// Inserts or replaces a row, unless an index refuses it.
    ///
    /// # Errors
    /// Fails with [`IndexError::Duplicate`] or [`IndexError::KeyTooLong`], and then changes nothing.
    #[track_caller]
    pub fn try_put<P>(&self, ctx: &mut Context<P>, key: impl AsKey<K>, row: &V) -> Result<(), IndexError> {
        let mut stored = ctx.table_prefix(self.name);
        key.push(&mut stored);
        let (store, maintenance) = ctx.writer();
        write(store, maintenance, self.name, &stored, row)
    }

    /// Deletes a row, if it exists.
    #[track_caller]
    pub fn delete<P>(&self, ctx: &mut Context<P>, key: impl AsKey<K>) {
        let mut stored = ctx.table_prefix(self.name);
        key.push(&mut stored);
        let (store, maintenance) = ctx.writer();
        if maintenance.covers(self.name) {
            maintenance.update(store, self.name, &stored, None).expect("only a new entry can be refused");
        }
        store.delete(stored);
    }

    /// Selects all rows in key order. The result can be narrowed and reversed.
    #[track_caller]
    pub fn scan<'a>(&self, ctx: &'a View) -> Scan<'a, K, V> {
        Scan::new(Source::new::<K>(self.name, None), Selection::new(ctx, ctx.table_prefix(self.name), None))
    }

    /// Returns one page of all rows, in key order.
    #[track_caller]
    pub fn page(&self, ctx: &View, request: &PageRequest) -> Page<K, V> {
        self.scan(ctx).page(request)
    }
}

#[inline]
pub(crate) fn read_key<K: Key>(table: &str, encoded_key: &[u8]) -> K {
    let mut rest = encoded_key;
    let Some(key) = K::take(&mut rest).filter(|_| rest.is_empty()) else {
        panic!("the key {} in table {table} does not fit its type; {KEY_REMEDY}", encoded_key.escape_ascii());
    };
    key
}

pub(crate) fn read<K: Key, V: DeserializeOwned>(table: &str, encoded_key: &[u8], row: &[u8]) -> (K, V) {
    let key = read_key(table, encoded_key);
    match compact::read(row).map_or_else(|| wire::parse(row).and_then(|json| decode::row(&json)), Ok) {
        Ok(row) => (key, row),
        Err(error) => panic!("the row {key:?} in table {table} does not fit its type ({error}); {REMEDY}"),
    }
}

/// Writes a row of `table` under the store key `stored`, with its index entries.
#[track_caller]
pub(crate) fn write(
    store: &mut raw::Store,
    maintenance: &mut Maintenance,
    table: &str,
    stored: &[u8],
    row: &impl Data,
) -> Result<(), IndexError> {
    let is_indexed = maintenance.covers(table);
    if !is_indexed && let Some(bytes) = compact::write(row) {
        store.put(stored, bytes);
        return Ok(());
    }
    let json = wire::encode(row, "row");
    let bytes = wire::to_storable_bytes(&json);
    if is_indexed {
        maintenance.update(store, table, stored, Some(&json))?;
    }
    store.put(stored, bytes);
    Ok(())
}
