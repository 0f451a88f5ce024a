//! An ordered key-value store, implemented as a store machine (a plugin that keeps its state on the node's
//! disk).
//!
//! Commands and queries are human-readable text; the README lists them.

mod apply;
mod command;
mod expiry;
mod import;
mod keys;
mod layout;
mod leaders;
mod pages;
mod query;
mod resharding;
#[cfg(test)]
mod tests;

use command::Command;
use query::Query;
use quorate_guest::{
    Callback, Context, Host, Lifecycle, Rejection, Release, Reply, SnapshotReader, Store, StoreMachine,
    StoreResharding, StoreTimers, StoreView,
};
use std::io;

/// The key-value state machine. All its state is in the store, laid out as `keys` describes.
#[derive(Debug, Default)]
pub struct Kv;

impl StoreMachine for Kv {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        Ok(Command::parse(command)?.apply(context, store)?)
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        Ok(Query::parse(request)?.answer(host, store)?)
    }
}

impl StoreTimers for Kv {
    fn fired(&self, context: &Context, store: &mut Store, _id: u64) -> Result<(), Rejection> {
        expiry::on_timer(context, store);
        Ok(())
    }
}

impl StoreResharding for Kv {
    fn release(&self, context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        resharding::release(context, store, release)
    }

    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        resharding::adopt(context, store, slice)
    }
}

impl Lifecycle for Kv {
    /// Proposes the leader change to the log, so that every replica can report it. Only the new leader gets
    /// this callback.
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.info(format_args!("became leader in term {term}"));
        callback.propose(format!("note-leader {term}"));
    }
}

quorate_guest::export_store_machine!(Kv, lifecycle, timers, resharding);
