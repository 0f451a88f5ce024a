//! Secondary indexes: their declaration and lookups. `docs/reference/typed.md` specifies the format.

pub(crate) mod build;
pub(crate) mod definition;
pub(crate) mod describe;
mod error;
pub(crate) mod field;
pub(crate) mod maintenance;
mod state;

pub use error::IndexError;

use crate::{
    AsKey, Data, IndexScan, IndexValues, Key, Page, PageRequest, Table, View, cursor::Source, layout,
    selection::Selection, table, wire,
};
use definition::IndexDefinition;
use state::Status;
use std::{marker::PhantomData, ops::Deref};

/// An index of a `Table<K, V>`, on fields of the types `I`. Declare it as a constant in the `#[plugin]` block,
/// with [`Table::index`].
///
/// It covers the rows of the call's routing key, except those in which an indexed field is absent or `null`.
pub struct Index<K, V, I> {
    definition: IndexDefinition,
    types: PhantomData<fn(I) -> (K, V)>,
}

/// An [`Index`] in which no two rows under one routing key have the same values. Declare it with
/// [`Table::unique_index`].
pub struct UniqueIndex<K, V, I>(Index<K, V, I>);

impl<K: Key, V: Data> Table<K, V> {
    /// Declares an index on 1 to 8 top-level fields of the row, as they are spelled in its JSON. A table has
    /// at most 8 indexes. The name must match `[A-Za-z][A-Za-z0-9_]*`.
    #[must_use]
    pub const fn index<I: IndexValues>(
        &self,
        name: &'static str,
        fields: &'static [&'static str],
    ) -> Index<K, V, I> {
        let definition =
            IndexDefinition { table: self.name, name, fields, types: I::TYPES, is_unique: false };
        Index { definition, types: PhantomData }
    }

    /// Like [`index`](Self::index), but a write that would give two rows the same values is refused.
    #[must_use]
    pub const fn unique_index<I: IndexValues>(
        &self,
        name: &'static str,
        fields: &'static [&'static str],
    ) -> UniqueIndex<K, V, I> {
        let mut index = self.index(name, fields);
        index.definition.is_unique = true;
        UniqueIndex(index)
    }
}

impl<K: Key, V: Data, I> Index<K, V, I> {
    #[doc(hidden)]
    pub const fn definition(&self) -> IndexDefinition {
        self.definition
    }

    /// Selects all rows in index order. The result can be narrowed and reversed.
    ///
    /// # Errors
    /// Fails with [`IndexError::Building`] or [`IndexError::Violated`].
    #[track_caller]
    pub fn scan<'a>(&self, ctx: &'a View) -> Result<IndexScan<'a, K, V, I>, IndexError> {
        let (entries, table) = (self.open(ctx)?, self.definition.table);
        let source = Source::new::<K>(table, Some(self.definition));
        Ok(IndexScan::new(source, Selection::new(ctx, entries, Some(ctx.table_prefix(table)))))
    }

    /// Returns one page of all rows, in index order.
    ///
    /// # Errors
    /// Fails with [`IndexError::Building`] or [`IndexError::Violated`].
    #[track_caller]
    pub fn page(&self, ctx: &View, request: &PageRequest) -> Result<Page<K, V>, IndexError> {
        Ok(self.scan(ctx)?.page(request))
    }

    /// Checks that the index can answer lookups, and returns the prefix of its entries.
    #[track_caller]
    fn open(&self, ctx: &View) -> Result<Vec<u8>, IndexError> {
        let IndexDefinition { table, name, .. } = self.definition;
        // No write maintains an undeclared index.
        assert!(
            ctx.maintenance.indexes.definitions.contains(&self.definition),
            "declare the index {name} of table {table} as a constant in the `#[plugin]` block"
        );
        let route = layout::ROUTED.key(&ctx.position);
        if ctx.maintenance.status(ctx.store(), &route, &self.definition) != Status::Built {
            return Err(IndexError::Building { table: table.into(), index: name.into() });
        }
        let entries = layout::index(&route, table, name);
        let Some(violation) = ctx.store().prefix(layout::violation(&entries, &[])).page(1).next() else {
            return Ok(entries);
        };
        let key = wire::encode(&table::read_key::<K>(table, &violation.value), "key").to_string();
        Err(IndexError::Violated { table: table.into(), index: name.into(), key })
    }
}

impl<K: Key, V: Data, I> UniqueIndex<K, V, I> {
    #[doc(hidden)]
    pub const fn definition(&self) -> IndexDefinition {
        self.0.definition
    }

    /// Returns the key and a copy of the row that has these values.
    ///
    /// # Errors
    /// Fails with [`IndexError::Building`] or [`IndexError::Violated`].
    #[track_caller]
    pub fn get(&self, ctx: &View, values: impl AsKey<I>) -> Result<Option<(K, V)>, IndexError> {
        let (mut entry, table) = (self.open(ctx)?, self.0.definition.table);
        values.push(&mut entry);
        if entry.len() > layout::KEY_BYTES_MAX {
            return Ok(None);
        }
        let Some(key) = ctx.store().get(entry) else { return Ok(None) };
        let mut stored = ctx.table_prefix(table);
        stored.extend(&key);
        Ok(ctx.store().get(stored).map(|row| table::read(table, &key, &row)))
    }
}

impl<K, V, I> Deref for UniqueIndex<K, V, I> {
    type Target = Index<K, V, I>;

    fn deref(&self) -> &Index<K, V, I> {
        &self.0
    }
}
