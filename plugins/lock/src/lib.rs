//! Distributed locks with fencing tokens, leases in log time, and a first-in, first-out queue of waiters.
//!
//! Commands and queries are text; the README lists them.

mod clock;
mod command;
mod keys;
mod locks;
mod query;
mod record;
mod resharding;
#[cfg(test)]
mod tests;

use command::Command;
use locks::Locks;
use query::Query;
use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreView};

/// The lock state machine. All its state is in the store, laid out as `keys` describes.
#[derive(Debug, Default)]
pub struct Lock;

impl StoreMachine for Lock {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let command = Command::parse(command)?;
        named_slices::check_command(context, command.name())?;
        let mut locks = Locks::new(context, store);
        locks.expire_due();
        let reply = command.apply(&mut locks)?;
        locks.finish();
        Ok(reply.into())
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        let query = Query::parse(request)?;
        query.name().map_or(Ok(()), |name| named_slices::check_query(host, name))?;
        Ok(query.answer(store)?.into())
    }
}

impl StoreTimers for Lock {
    /// Expires the leases and waiters whose deadlines have passed.
    fn fired(&self, context: &Context, store: &mut Store, _id: u64) -> Result<(), Rejection> {
        let mut locks = Locks::new(context, store);
        locks.expire_due();
        locks.finish();
        Ok(())
    }
}

quorate_guest::export_store_machine!(Lock, timers, resharding);
