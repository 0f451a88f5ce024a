//! A store machine that does almost no work, for benchmarks.

use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreView};
use tally::KeyValueStore;

/// Runs the `tally` workload with its state in the store.
#[derive(Debug, Default)]
pub struct TallyStore;

struct StoreAdapter<'a>(&'a mut Store);

impl KeyValueStore for StoreAdapter<'_> {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key)
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        self.0.put(key, value);
    }
}

impl StoreMachine for TallyStore {
    fn apply(&self, _context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        Ok(tally::replace_value(&mut StoreAdapter(store), command).into())
    }

    fn query(&self, _host: &Host, _store: &StoreView, _request: &[u8]) -> Result<Reply, Rejection> {
        Ok(Reply::empty())
    }
}

quorate_guest::export_store_machine!(TallyStore);
