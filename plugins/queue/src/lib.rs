//! Message queues with visibility timeouts. A message is redelivered until it is acknowledged, and becomes a
//! dead letter after too many deliveries.
//!
//! Commands and queries are text; the README lists them.

mod clock;
mod command;
mod keys;
mod query;
mod queues;
mod record;
mod resharding;
#[cfg(test)]
mod tests;

use command::Command;
use query::Query;
use queues::Queues;
use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreView};

/// The queue state machine. All its state is in the store, laid out as `keys` describes.
#[derive(Debug, Default)]
pub struct Queue;

impl StoreMachine for Queue {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let command = Command::parse(command)?;
        named_slices::check_command(context, command.name())?;
        let mut queues = Queues::new(context, store);
        queues.requeue_due();
        let reply = command.apply(&mut queues)?;
        queues.finish();
        Ok(reply.into())
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        let query = Query::parse(request)?;
        query.name().map_or(Ok(()), |name| named_slices::check_query(host, name))?;
        Ok(query.answer(store)?.into())
    }
}

impl StoreTimers for Queue {
    /// Requeues the hidden messages whose deadlines have passed.
    fn fired(&self, context: &Context, store: &mut Store, _id: u64) -> Result<(), Rejection> {
        let mut queues = Queues::new(context, store);
        queues.requeue_due();
        queues.finish();
        Ok(())
    }
}

quorate_guest::export_store_machine!(Queue, timers, resharding);
