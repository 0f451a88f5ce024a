//! The commands that treat counters as accounts, and move money between them with messages.
//!
//! | Command | Effect |
//! | --- | --- |
//! | `transfer ID AMOUNT GROUP/KEY REST…` | Debits the account, and sends `credit NEW_ID AMOUNT REST…` to that key. |
//! | `credit ID AMOUNT REST…` | Credits the account, and continues like `transfer` unless the rest is empty. |
//!
//! Both reply with the balance, which wraps around below zero. If `reject` or `trap` follows the amount, the call
//! fails after it has sent its message. If `long` does, spaces pad the reply to the largest size that returns to a sender.
//! A message's tag repeats its command, or is empty if the amount is 0.

use super::{Counter, rejection, reply};
use bytes::Bytes;
use quorate_replica::{
    MessageAnswer, OutcomeKind, Overlay,
    ports::{ANSWER_BYTES_MAX, Call, Outcome, SentMessage, Trap, TrapKind},
};
use quorate_types::{Position, RangeState};

/// `answered` returns an error at every index that is a multiple of this.
const ANSWER_ERROR_PERIOD: u64 = 13;
/// `answered` traps at every index that is a multiple of this.
const ANSWER_TRAP_PERIOD: u64 = 29;

fn trap() -> Call {
    Call::from_outcome(Outcome::Trapped(Trap { kind: TrapKind::Instruction, message: "as asked".to_owned() }))
}

/// Changes an account's balance, and returns the new one.
fn add(state: &mut Overlay, key_position: Bytes, amount: i64) -> u64 {
    let mut account = Counter::read(state, &key_position);
    account.count = account.count.wrapping_add_signed(amount);
    account.write(state, key_position);
    account.count
}

/// Runs a command, or returns `None` if it is not one of the bank's.
pub(super) fn apply(
    state: &mut Overlay,
    range: &RangeState,
    position: Position,
    key_position: &Bytes,
    command: &str,
) -> Option<Call> {
    let mut words = command.split(' ').peekable();
    let is_credit = words.next_if(|verb| matches!(*verb, "transfer" | "credit"))? == "credit";
    let (id, amount) = (words.next()?, words.next()?.parse::<i64>().ok()?);
    let failure = words.next_if(|word| matches!(*word, "reject" | "trap"));
    let is_long = words.next_if_eq(&"long").is_some();
    let message = words.next().and_then(|payee| payee.split_once('/')).map(|(group, key)| {
        let credit = format!("credit {id}.{}.{} {amount}", position.index, position.ordinal);
        let command = Bytes::from(words.fold(credit, |command, word| command + " " + word));
        SentMessage {
            origin: Bytes::copy_from_slice(range.partitioning.key_at(key_position)),
            destination: group.to_owned(),
            key: key.to_owned().into(),
            tag: if amount == 0 { Bytes::new() } else { command.clone() },
            command,
        }
    });
    // The host undoes a trap, but not the rejection of a memory machine.
    let call = if failure == Some("reject") {
        rejection()
    } else {
        let change = amount * (i64::from(is_credit) - i64::from(message.is_some()));
        let mut balance = add(state, key_position.clone(), change).to_string();
        if is_long {
            balance += &" ".repeat(ANSWER_BYTES_MAX - balance.len());
        }
        if failure.is_some() { trap() } else { reply(balance.into(), Vec::new()) }
    };
    Some(Call { messages: message.into_iter().collect(), ..call })
}

/// Refunds a transfer that is known to have failed.
pub(super) fn answered(state: &mut Overlay, range: &RangeState, index: u64, answer: &MessageAnswer) -> Call {
    if index.is_multiple_of(ANSWER_ERROR_PERIOD) {
        return rejection();
    }
    if !answer.kind().is_applied() && answer.kind() != OutcomeKind::Unknown {
        let amount =
            String::from_utf8_lossy(&answer.tag).split(' ').nth(2).and_then(|word| word.parse().ok());
        add(state, range.partitioning.position(&answer.origin), amount.expect("the tag is a command"));
    }
    if index.is_multiple_of(ANSWER_TRAP_PERIOD) { trap() } else { reply(Bytes::new(), Vec::new()) }
}
