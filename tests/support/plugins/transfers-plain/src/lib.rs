//! The `add` command and the query of `transfers`, in a plugin that neither imports `outbox` nor exports `answers`.

#[path = "../../transfers/src/counters.rs"]
mod counters;

use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreView};

#[derive(Default)]
struct Counters;

impl StoreMachine for Counters {
    fn apply(&self, _: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        match counters::split(command)? {
            (b"add", name) => Ok(counters::add(store, name, 1)),
            _ => Err("unknown command".into()),
        }
    }

    fn query(&self, _: &Host, store: &StoreView, name: &[u8]) -> Result<Reply, Rejection> {
        Ok(counters::get(store, name).to_string().into())
    }
}

quorate_guest::export_store_machine!(Counters);
