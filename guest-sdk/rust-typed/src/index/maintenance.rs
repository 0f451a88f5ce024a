//! Keeps the entries of indexes in step with the writes of one call or migration.

use super::{
    IndexError,
    definition::{IndexDefinition, Indexes},
    state::{State, Status},
};
use crate::{
    layout::{self, INDEX_STATE, KEY_BYTES_MAX},
    raw::{Store, StoreView},
    wire,
};
use serde_json::Value;
use std::cell::OnceCell;

/// A plugin's indexes, and their state. It must not outlive a call, whose writes may be rolled back.
pub(crate) struct Maintenance {
    pub(crate) indexes: &'static Indexes,
    /// Read at the first use of an index.
    state: OnceCell<Stored>,
}

enum Stored {
    Absent,
    AllBuilt,
    /// A state that lists only indexes with the plugin's definitions.
    Other(Box<State>),
}

/// The changes to one index that follow from a write.
struct Change {
    delete: Option<Vec<u8>>,
    put: Option<Vec<u8>>,
}

impl Maintenance {
    #[inline]
    pub(crate) fn new(indexes: &'static Indexes) -> Self {
        Self { indexes, state: OnceCell::new() }
    }

    /// Returns whether a table has an index.
    #[inline]
    pub(crate) fn covers(&self, table: &str) -> bool {
        !self.indexes.definitions.is_empty() && self.indexes.of_table(table).next().is_some()
    }

    /// Returns the status of an index under the routing key whose store keys start with `route`.
    pub(crate) fn status(&self, store: &StoreView, route: &[u8], index: &IndexDefinition) -> Status {
        let stored = self.state.get_or_init(|| match store.get(INDEX_STATE) {
            None => Stored::Absent,
            Some(bytes) if bytes == self.indexes.built_state => Stored::AllBuilt,
            Some(bytes) => {
                let mut state = State::decode_stored(&bytes);
                state.retain_listed(&State::built(self.indexes));
                Stored::Other(state.into())
            }
        });
        match stored {
            Stored::Absent | Stored::AllBuilt => Status::Built,
            Stored::Other(state) => state.status(route, index),
        }
    }

    /// Updates the indexes of `table` before the row with the store key `stored` is replaced by `new`, or
    /// deleted. Writes nothing if it fails.
    pub(crate) fn update(
        &mut self,
        store: &mut Store,
        table: &str,
        stored: &[u8],
        new: Option<&Value>,
    ) -> Result<(), IndexError> {
        let (route, key) = layout::split_row(stored, table);
        let old = store.get(stored).and_then(|row| wire::parse(&row).ok());
        let changes = self
            .indexes
            .of_table(table)
            .filter(|index| self.status(store, route, index) != Status::Waiting)
            .map(|index| plan(store, index, route, key, [old.as_ref(), new]))
            .collect::<Result<Vec<_>, _>>()?;
        if new.is_some() && matches!(self.state.get(), Some(Stored::Absent)) {
            store.put(INDEX_STATE, self.indexes.built_state);
            self.state = Stored::AllBuilt.into();
        }
        for change in changes {
            if let Some(stale) = change.delete {
                store.delete(stale);
            }
            if let Some(entry) = change.put {
                store.put(entry, key);
            }
        }
        Ok(())
    }
}

/// Compares the entries of a row's old and new JSON.
fn plan(
    store: &StoreView,
    index: &IndexDefinition,
    route: &[u8],
    key: &[u8],
    rows: [Option<&Value>; 2],
) -> Result<Change, IndexError> {
    let prefix = layout::index(route, index.table, index.name);
    let [old, new] = rows.map(|row| index.entry(&prefix, key, row?));
    let fits = |entry: &[u8]| entry.len() <= KEY_BYTES_MAX;
    if old == new {
        // A duplicate takes over the entry once its owner has changed.
        let vacant = new.filter(|entry| index.is_unique && fits(entry) && !store.contains(entry));
        return Ok(Change { delete: vacant.is_some().then(|| layout::violation(&prefix, key)), put: vacant });
    }
    if let Some(entry) = &new {
        if !fits(entry) {
            return Err(IndexError::KeyTooLong { table: index.table.into(), index: index.name.into() });
        }
        if index.is_unique && store.get(entry).is_some_and(|owner| owner != key) {
            return Err(IndexError::Duplicate { table: index.table.into(), index: index.name.into() });
        }
    }
    let is_owned = |entry: &[u8]| !index.is_unique || store.get(entry).is_some_and(|owner| owner == key);
    let delete = old
        .map(|entry| if fits(&entry) && is_owned(&entry) { entry } else { layout::violation(&prefix, key) });
    Ok(Change { delete, put: new })
}
