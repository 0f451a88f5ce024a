//! A second version of `kv`, for upgrade tests. It behaves like `kv`, and its migration adds the key
//! `migrated-from`.

#[path = "../../../../../plugins/kv/src/apply.rs"]
mod apply;
#[path = "../../../../../plugins/kv/src/command.rs"]
mod command;
#[path = "../../../../../plugins/kv/src/expiry.rs"]
mod expiry;
#[path = "../../../../../plugins/kv/src/import.rs"]
mod import;
#[path = "../../../../../plugins/kv/src/keys.rs"]
mod keys;
#[path = "../../../../../plugins/kv/src/layout.rs"]
mod layout;
#[path = "../../../../../plugins/kv/src/leaders.rs"]
mod leaders;
#[path = "../../../../../plugins/kv/src/pages.rs"]
mod pages;
#[path = "../../../../../plugins/kv/src/query.rs"]
mod query;
#[path = "../../../../../plugins/kv/src/resharding.rs"]
mod resharding;

use command::Command;
use query::Query;
use quorate_guest::{
    Callback, Context, Host, Lifecycle, Rejection, Release, Reply, SnapshotReader, Store, StoreMachine,
    StoreResharding, StoreTimers, StoreUpgrade, StoreView,
};
use std::io;

/// The state machine of the second version of `kv`.
#[derive(Debug, Default)]
pub struct SecondKv;

impl StoreMachine for SecondKv {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        Ok(Command::parse(command)?.apply(context, store)?)
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        Ok(Query::parse(request)?.answer(host, store)?)
    }
}

impl StoreTimers for SecondKv {
    fn fired(&self, context: &Context, store: &mut Store, _id: u64) -> Result<(), Rejection> {
        expiry::on_timer(context, store);
        Ok(())
    }
}

impl StoreResharding for SecondKv {
    fn release(&self, context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        resharding::release(context, store, release)
    }

    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        resharding::adopt(context, store, slice)
    }
}

impl Lifecycle for SecondKv {
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.propose(format!("note-leader {term}"));
    }
}

impl StoreUpgrade for SecondKv {
    const STATE_VERSION: u32 = 2;

    /// Records the previous state version. If the key `trap-migrate` is set, it then panics, so that tests
    /// can check the rollback.
    fn migrate(&self, store: &mut Store, from: u32) -> Result<(), String> {
        let key = keys::entry(&layout::slot(store, b"migrated-from"));
        if store.bounds().contains(&store.position_of(b"migrated-from")) {
            store.put(key, from.to_string());
        }
        let should_trap = store.get(keys::entry(&layout::slot(store, b"trap-migrate"))).is_some();
        assert!(!should_trap, "a migration that traps, as asked");
        Ok(())
    }
}

quorate_guest::export_store_machine!(SecondKv, lifecycle, timers, resharding, upgrade);
