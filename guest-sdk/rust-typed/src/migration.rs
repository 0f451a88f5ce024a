//! Gives `#[migrate]` functions access to the tables under all routing keys.

use crate::{AsKey, Data, Key, Table, layout, raw, table};
use serde::de::DeserializeOwned;

/// The state during an upgrade, under all routing keys. The `route` of rows without a routing key is empty.
///
/// To read a table under its former name or types, create a [`Table`] in the migration.
pub struct Migration<'a> {
    pub(crate) store: &'a mut raw::Store,
}

impl Migration<'_> {
    /// Converts every row of a table from the type `Old`.
    pub fn convert<K: Key, Old: DeserializeOwned, V: Data>(
        &mut self,
        table: &Table<K, V>,
        mut convert: impl FnMut(K, Old) -> V,
    ) {
        self.visit(table.name, &mut |migration, _, key, pair| {
            let (key, old) = table::read(table.name, key, &pair.value);
            table::write(migration.store, &pair.key, &convert(key, old));
        });
    }

    /// Calls `visit` with the route, key and value of every row, for example to build an index in another table.
    pub fn for_each<K: Key, V: Data>(
        &mut self,
        table: &Table<K, V>,
        mut visit: impl FnMut(&mut Self, &str, K, V),
    ) {
        self.visit(table.name, &mut |migration, route, key, pair| {
            let (key, row) = table::read(table.name, key, &pair.value);
            visit(migration, route, key, row);
        });
    }

    /// Inserts or replaces a row.
    #[track_caller]
    pub fn put<K: Key, V: Data>(&mut self, table: &Table<K, V>, route: &str, key: impl AsKey<K>, row: &V) {
        let mut stored = layout::table(&self.store.position_of(route.as_bytes()), table.name);
        key.push(&mut stored);
        table::write(self.store, &stored, row);
    }

    /// Returns whether this range owns a routing key. In a sharded group, write only under such keys.
    #[must_use]
    pub fn owns(&self, route: &str) -> bool {
        self.store.bounds().contains(&self.store.position_of(route.as_bytes()))
    }

    /// Deletes every row of a table.
    pub fn clear<K, V>(&mut self, table: &Table<K, V>) {
        for position in self.positions() {
            self.store.delete_prefix(layout::table(&position, table.name));
        }
    }

    /// Returns the raw store, for adopting the state of an untyped plugin. Keys that start with `FE` are the SDK's, and
    /// include the rows that the migration writes, so end scans and range deletions before that byte.
    pub fn store(&mut self) -> &mut raw::Store {
        self.store
    }

    fn first(&self, start: &[u8], prefix: &[u8]) -> Option<raw::Pair> {
        self.store.range(start, Some(&layout::prefix_end(prefix))).page(1).next()
    }

    fn positions(&self) -> Vec<Vec<u8>> {
        let from = |start: &[u8]| {
            Some(layout::ROUTED.split(&self.first(start, layout::ROUTES)?.key)?.0.into_owned())
        };
        std::iter::successors(from(layout::ROUTES), |position| {
            from(&layout::prefix_end(&layout::ROUTED.key(position)))
        })
        .collect()
    }

    /// Reads one row at a time, so that a table need not fit in memory.
    fn visit(&mut self, table: &str, visit: &mut impl FnMut(&mut Self, &str, &[u8], &raw::Pair)) {
        for position in self.positions() {
            let route = layout::route(self.store, &position).expect("a routing key is text");
            let prefix = layout::table(&position, table);
            let mut start = prefix.clone();
            while let Some(pair) = self.first(&start, &prefix) {
                visit(self, &route, &pair.key[prefix.len()..], &pair);
                start = layout::successor(pair.key);
            }
        }
    }
}
