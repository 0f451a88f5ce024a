//! Applies message commands to the host's tables, and checks the messages that a call sends.

use super::Task;
use crate::{
    ports::{Outcome, QuotaFull, SentMessage, Trap, TrapKind},
    range::RangeGate,
    tables::{Messages, Outbox, RetentionRefusal, TableRows},
};
use quorate_proto::entry::{MessageAction, MessageCommand, OutcomeKind, Receipt};

/// The usage of the outbox at which clients' commands can no longer send. The rest is for work in progress.
pub const CLIENT_FILL_PERCENT_MAX: u64 = 50;

fn receiving_key(command: &MessageCommand) -> &[u8] {
    command.routing.route().map_or(&[], |route| &route.key)
}

/// Returns the outcome of a command that the host answers itself, or `None` if the plugin must run it.
pub(super) fn begin(
    messages: &mut Messages,
    command: &MessageCommand,
    gate: &RangeGate,
    time_ms: u64,
    rows: &mut TableRows,
) -> Option<Outcome> {
    messages.record_cause(command, time_ms, rows);
    let Messages { outbox, inbox, .. } = messages;
    match &command.action {
        // The bounds are checked first, because a message's record moves with its key.
        MessageAction::Deliver(delivery) => {
            let refusal = gate.refuse_command(&command.routing).map(Outcome::Range);
            return refusal
                .or_else(|| inbox.check(delivery, receiving_key(command), time_ms).map(Outcome::Message));
        }
        MessageAction::Answer(answer) => match outbox.get(&answer.destination, answer.number, &answer.origin)
        {
            Some(_) if answer.tag.is_empty() => outbox.remove(answer, rows),
            Some(_) => return gate.refuse_key(&answer.origin).map(Outcome::Range),
            None => {}
        },
        MessageAction::Floor(floor) => inbox.apply_floor(floor, rows),
        MessageAction::Hold(is_held) => outbox.set_held(*is_held, rows),
        MessageAction::Drop(destination) => outbox.drop_messages(destination, rows),
    }
    Some(Outcome::Message(Receipt::Done))
}

/// Records the outcome of a delivery or an answer that the plugin has run.
pub(super) fn finish(
    messages: &mut Messages,
    command: &MessageCommand,
    outcome: &Outcome,
    rows: &mut TableRows,
) {
    let Receipt::Outcome(outcome) = outcome.receipt() else { return };
    match &command.action {
        MessageAction::Deliver(delivery) => {
            messages.inbox.record(delivery, receiving_key(command), outcome, rows);
        }
        MessageAction::Answer(answer) => {
            // A failed callback is repeated until an upgrade repairs it, or an operator drops the message.
            let pending = messages.outbox.get(&answer.destination, answer.number, &answer.origin);
            if outcome.kind().is_applied() || pending.is_some_and(|pending| pending.is_dropped) {
                messages.outbox.remove(answer, rows);
            }
        }
        _ => {}
    }
}

/// Returns the outcome that replaces a task's reply, if the task may not send these messages.
///
/// Neither deliveries nor answers wait for space, so groups that send to each other cannot deadlock.
pub(super) fn refuse_sends(
    outbox: &Outbox,
    gate: &RangeGate,
    full: Option<QuotaFull>,
    task: &Task,
    sent: &[SentMessage],
) -> Option<Outcome> {
    let not_allowed = |message| Some(Outcome::Trapped(Trap { kind: TrapKind::NotAllowed, message }));
    let fill_percent = sent.iter().map(|message| outbox.fill_percent(Some(&message.destination))).max()?;
    if let Some(message) = sent.iter().find(|message| gate.refuse_key(&message.origin).is_some()) {
        let origin = message.origin.escape_ascii();
        return not_allowed(format!("a message has the origin \"{origin}\", which this range does not own"));
    }
    match task {
        // A refused timer would be lost. Instead, no timer fires while the outbox is full.
        Task::Timer(_) => None,
        _ if task.is_answer() => not_allowed("`answered` must not send messages".to_owned()),
        Task::Message(_) => (fill_percent >= 100).then(|| Outcome::Message(OutcomeKind::Refused.into())),
        _ if full.is_some_and(|full| !full.admits_messages(outbox.bytes())) => Some(Outcome::Full),
        _ => (fill_percent >= CLIENT_FILL_PERCENT_MAX).then(|| RetentionRefusal::OutboxFull.into()),
    }
}
