//! Gives `#[migrate]` functions access to the tables under all routing keys.

use crate::{
    AsKey, Data, IndexError, Key, Table,
    index::{definition::Indexes, maintenance::Maintenance},
    layout, raw, table,
};
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// The name of a temporary table. No declared table has it, and it makes no store key longer.
const ASIDE: &str = "";

/// The state during an upgrade, under all routing keys. The `route` of rows without a routing key is empty.
///
/// To read a table under its former name or types, create a [`Table`] in the migration.
///
/// Writes maintain the plugin's indexes of the table with that name. If an index refuses a row in
/// any method but [`try_put`](Self::try_put), the migration fails when it returns.
pub struct Migration<'a> {
    store: &'a mut raw::Store,
    maintenance: Maintenance,
    /// The message for the first row that could not be written.
    pub(crate) refusal: Option<String>,
}

impl<'a> Migration<'a> {
    pub(crate) fn new(store: &'a mut raw::Store, indexes: &'static Indexes) -> Self {
        Self { store, maintenance: Maintenance::new(indexes), refusal: None }
    }
}

impl Migration<'_> {
    /// Converts every row of a table from the type `Old`.
    pub fn convert<K: Key, Old: DeserializeOwned, V: Data>(
        &mut self,
        table: &Table<K, V>,
        mut convert: impl FnMut(K, Old) -> V,
    ) {
        self.visit(table.name, &mut |migration, route, encoded, pair| {
            let (key, old) = table::read(table.name, encoded, &pair.value);
            if let Err(error) = migration.write(table.name, &pair.key, &convert(key, old)) {
                migration.refuse(route, &table::read_key::<K>(table.name, encoded), &error);
            }
        });
    }

    /// Moves every row of the table named `from`, which need not be declared, to the table `to`. To change only
    /// the keys, pass the name of the same table. If a new key is taken, the migration fails when it returns.
    #[track_caller]
    pub fn move_rows<OldKey: Key, Old: DeserializeOwned, K: Key + AsKey<K>, V: Data>(
        &mut self,
        from: &str,
        to: &Table<K, V>,
        mut convert: impl FnMut(OldKey, Old) -> (K, V),
    ) {
        let source = if from == to.name { self.set_aside(from) } else { from };
        self.visit(source, &mut |migration, route, encoded, pair| {
            let (old_key, old) = table::read(from, encoded, &pair.value);
            let (key, row) = convert(old_key, old);
            let mut stored = layout::table(&migration.store.position_of(route.as_bytes()), to.name);
            key.push(&mut stored);
            if migration.store.get(&stored).is_some() {
                let old_key = table::read_key::<OldKey>(from, encoded);
                migration.refusal.get_or_insert_with(|| {
                    format!(
                        "cannot move the row {old_key:?} of table {from}, because table {} already has the key \
                         {key:?}; give each row its own key",
                        to.name
                    )
                });
            } else if let Err(error) = migration.write(to.name, &stored, &row) {
                migration.refuse(route, &key, &error);
            }
        });
        self.clear_named(source);
    }

    /// Calls `visit` with the route, key and value of every row, for example to copy it to another table.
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
        if let Err(error) = self.try_put(table, route, &key, row) {
            let mut encoded = Vec::new();
            key.push(&mut encoded);
            self.refuse(route, &table::read_key::<K>(table.name, &encoded), &error);
        }
    }

    /// Inserts or replaces a row, unless an index refuses it.
    ///
    /// # Errors
    /// Fails with [`IndexError::Duplicate`] or [`IndexError::KeyTooLong`], and then changes nothing.
    #[track_caller]
    pub fn try_put<K: Key, V: Data>(
        &mut self,
        table: &Table<K, V>,
        route: &str,
        key: impl AsKey<K>,
        row: &V,
    ) -> Result<(), IndexError> {
        let mut stored = layout::table(&self.store.position_of(route.as_bytes()), table.name);
        key.push(&mut stored);
        self.write(table.name, &stored, row)
    }

    /// Returns whether this range owns a routing key. In a sharded group, write only under such keys.
    #[must_use]
    pub fn owns(&self, route: &str) -> bool {
        self.store.bounds().contains(&self.store.position_of(route.as_bytes()))
    }

    /// Deletes every row of a table, and its index entries. The table need not be declared.
    pub fn clear<K, V>(&mut self, table: &Table<K, V>) {
        self.clear_named(table.name);
    }

    /// Returns the raw store, for adopting the state of an untyped plugin. Keys that start with `FE` are the SDK's, and
    /// include the rows that the migration writes, so end scans and range deletions before that byte.
    pub fn store(&mut self) -> &mut raw::Store {
        self.store
    }

    fn clear_named(&mut self, table: &str) {
        for position in self.positions() {
            self.store.delete_prefix(layout::table(&position, table));
            if self.maintenance.covers(table) {
                self.store.delete_prefix(layout::indexes(&layout::ROUTED.key(&position), table));
            }
        }
    }

    /// Renames a table's rows, so that new keys cannot meet old ones. Returns their new name.
    fn set_aside(&mut self, table: &str) -> &'static str {
        self.visit(table, &mut |migration, route, key, pair| {
            let aside = layout::table(&migration.store.position_of(route.as_bytes()), ASIDE);
            migration.store.put([&aside[..], key].concat(), &pair.value);
        });
        self.clear_named(table);
        ASIDE
    }

    #[track_caller]
    fn write(&mut self, table: &str, stored: &[u8], row: &impl Data) -> Result<(), IndexError> {
        table::write(self.store, &mut self.maintenance, table, stored, row)
    }

    fn refuse(&mut self, route: &str, key: &dyn Debug, error: &IndexError) {
        self.refusal.get_or_insert_with(|| {
            format!("cannot write the row {key:?} of the routing key {route:?}: {error}")
        });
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
