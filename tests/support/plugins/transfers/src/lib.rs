//! The Rust plugin of `cargo xtask bench messages`. A query is a counter's name, and the commands are:
//!
//! - `add NAME` adds 1 to a counter.
//! - `transfer NAME ID` moves 1 to the receiver's counter of that name, by sending `credit NAME ID`.
//! - `credit NAME ID` adds 1, and emits the ID.
//! - `transferConfirmed NAME ID` sends `add NAME` instead, and emits the ID when the outcome arrives.

mod counters;

use quorate_guest::{
    Answer, Context, Host, Message, MessageOutcome, Rejection, Reply, Store, StoreAnswers, StoreMachine,
    StoreView,
};

const RECEIVER: &str = "pairs-1";
const TOPIC: &str = "completed";

#[derive(Default)]
struct Transfers;

impl StoreMachine for Transfers {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let (verb, arguments) = counters::split(command)?;
        if verb == b"add" {
            return Ok(counters::add(store, arguments, 1));
        }
        let (name, id) = counters::split(arguments)?;
        let (command, tag) = match verb {
            b"credit" => {
                context.emit(TOPIC, id);
                return Ok(counters::add(store, name, 1));
            }
            b"transfer" => ([b"credit ", arguments].concat(), Vec::new()),
            b"transferConfirmed" => ([b"add ", name].concat(), id.to_vec()),
            _ => return Err("unknown command".into()),
        };
        context.send(&Message { origin: name.into(), to: RECEIVER.into(), key: name.into(), command, tag });
        Ok(counters::add(store, name, -1))
    }

    fn query(&self, _: &Host, store: &StoreView, name: &[u8]) -> Result<Reply, Rejection> {
        Ok(counters::get(store, name).to_string().into())
    }
}

impl StoreAnswers for Transfers {
    fn answered(&self, context: &Context, _: &mut Store, answer: &Answer) -> Result<(), Rejection> {
        if matches!(answer.outcome, MessageOutcome::Reply(_)) {
            context.emit(TOPIC, &answer.tag);
        }
        Ok(())
    }
}

quorate_guest::export_store_machine!(Transfers, answers);
