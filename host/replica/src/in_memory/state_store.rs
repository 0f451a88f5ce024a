//! An in-memory key-value store for store machines, which can simulate crashes.

use crate::{
    ports::{
        AppliedPoint, HostFault, ScanRange, StateLoader, StateSize, StateStore, StoreChanges, StoreView,
    },
    tables::RowChange,
};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

type Pairs = BTreeMap<Bytes, Bytes>;

/// The in-memory store of one replica of a store machine.
///
/// Like a database with unsynced writes, it can lose its latest commits: see [`MemoryStore::crash`].
#[derive(Clone, Debug, Default)]
pub struct MemoryStore {
    current: Arc<Mutex<State>>,
    durable: Arc<Mutex<State>>,
}

#[derive(Clone, Debug, Default)]
struct State {
    pairs: Arc<Pairs>,
    /// The replica's metadata as of the last commit, without the rows of the host's tables (such as
    /// sessions), which are in `table_rows`.
    applied: Option<AppliedPoint>,
    table_rows: Arc<Pairs>,
    size: Option<StateSize>,
}

/// Returns `point` in the form in which it is stored: without the rows of the host's tables, such as
/// sessions.
fn without_table_rows(point: &AppliedPoint) -> AppliedPoint {
    AppliedPoint { tables: point.tables.without_rows(), ..point.clone() }
}

impl MemoryStore {
    fn current(&self) -> MutexGuard<'_, State> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn durable(&self) -> MutexGuard<'_, State> {
        self.durable.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes all commits so far durable.
    pub fn flush(&self) {
        let current = self.current().clone();
        *self.durable() = current;
    }

    /// Simulates a crash: discards all commits since the last [`MemoryStore::flush`] or finished load.
    pub fn crash(&self) {
        let durable = self.durable().clone();
        *self.current() = durable;
    }

    /// Returns a copy of all key-value pairs.
    #[must_use]
    pub fn pairs(&self) -> BTreeMap<Bytes, Bytes> {
        Pairs::clone(&self.current().pairs)
    }
}

impl StateStore for MemoryStore {
    fn view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        Ok(Arc::new(View(self.current().pairs.clone())))
    }

    fn applied(&self) -> Result<Option<AppliedPoint>, HostFault> {
        let State { applied, table_rows, .. } = self.current().clone();
        let Some(mut applied) = applied else { return Ok(None) };
        applied.tables.load(table_rows.iter())?;
        Ok(Some(applied))
    }

    fn commit(&self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), HostFault> {
        let mut current = self.current();
        let pairs = Arc::make_mut(&mut current.pairs);
        for range in &changes.removed_ranges {
            pairs.retain(|key, _| !range.contains(key));
        }
        let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        for (key, value) in &changes.keys {
            match value {
                Some(value) => drop(pairs.insert(copy(key), copy(value))),
                None => drop(pairs.remove(key)),
            }
        }
        let table_rows = Arc::make_mut(&mut current.table_rows);
        for (key, RowChange { value, is_new }) in changes.rows.changes() {
            assert!(!is_new || !table_rows.contains_key(key), "the row {key:?} is not new");
            match value {
                Some(value) => drop(table_rows.insert(key.clone(), value.clone())),
                None => drop(table_rows.remove(key)),
            }
        }
        current.applied = Some(without_table_rows(point));
        Ok(())
    }

    fn sync(&self) -> Result<(), HostFault> {
        self.flush();
        Ok(())
    }

    fn recorded_size(&self) -> Result<Option<StateSize>, HostFault> {
        Ok(self.current().size)
    }

    fn record_size(&self, size: StateSize) -> Result<(), HostFault> {
        self.current().size = Some(size);
        Ok(())
    }

    fn begin_load(&self) -> Result<Box<dyn StateLoader>, HostFault> {
        *self.current() = State::default();
        self.flush();
        Ok(Box::new(Loader { store: self.clone(), pairs: Pairs::new() }))
    }
}

struct Loader {
    store: MemoryStore,
    pairs: Pairs,
}

impl StateLoader for Loader {
    fn put(&mut self, pairs: Vec<(Bytes, Bytes)>) -> Result<(), HostFault> {
        for (key, value) in pairs {
            if self.pairs.last_key_value().is_some_and(|(last, _)| *last >= key) {
                return Err(HostFault::from_message("keys must be loaded in ascending order"));
            }
            self.pairs.insert(key, value);
        }
        Ok(())
    }

    fn finish(self: Box<Self>, point: &AppliedPoint) -> Result<(), HostFault> {
        let applied = Some(without_table_rows(point));
        let table_rows = Arc::new(point.tables.rows().into_iter().collect());
        *self.store.current() = State { pairs: Arc::new(self.pairs), applied, table_rows, size: None };
        self.store.flush();
        Ok(())
    }
}

struct View(Arc<Pairs>);

impl StoreView for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        if range.keys.is_empty() {
            return Ok(Vec::new());
        }
        let end = range.keys.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let pairs = self.0.range::<[u8], _>((Bound::Included(range.keys.start.as_ref()), end));
        let pairs: Box<dyn Iterator<Item = (&Bytes, &Bytes)>> =
            if range.reverse { Box::new(pairs.rev()) } else { Box::new(pairs) };
        let mut found = Vec::new();
        let mut bytes = 0_u64;
        for (key, value) in pairs.take(range.limit) {
            bytes = bytes.saturating_add(u64::try_from(key.len() + value.len()).unwrap_or(u64::MAX));
            if bytes > range.bytes_max && !found.is_empty() {
                break;
            }
            found.push((key.clone(), value.clone()));
        }
        Ok(found)
    }
}
