//! Exports the `ledger` test plugin as a store machine. All accounts share one value, so it suits only small
//! states.

use ledger::Ledger;
use quorate_guest::{
    Context, Host, MemoryMachine, MemoryResharding, MemoryTimers, Rejection, Release, Reply, SnapshotReader,
    Store, StoreMachine, StoreResharding, StoreTimers, StoreView,
};
use std::io;

const KEY: &str = "accounts";

#[derive(Default)]
struct Stored;

fn load(store: &StoreView) -> Ledger {
    Ledger::read(&mut store.get(KEY).unwrap_or_default().as_slice()).expect("the stored ledger is valid")
}

fn change<T>(store: &mut Store, change: impl FnOnce(&mut Ledger) -> T) -> T {
    let (mut ledger, mut bytes) = (load(store), Vec::new());
    let result = change(&mut ledger);
    ledger.write(&mut bytes).expect("writing to memory cannot fail");
    store.put(KEY, bytes);
    result
}

impl StoreMachine for Stored {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        change(store, |ledger| ledger.apply(context, command))
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        load(store).query(host, request)
    }
}

impl StoreTimers for Stored {
    fn fired(&self, context: &Context, store: &mut Store, id: u64) -> Result<(), Rejection> {
        change(store, |ledger| ledger.fired(context, id))
    }
}

impl StoreResharding for Stored {
    fn release(&self, context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        change(store, |ledger| ledger.release(context, release))
    }

    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        change(store, |ledger| ledger.adopt(context, slice))
    }
}

quorate_guest::export_store_machine!(Stored, timers, resharding);
