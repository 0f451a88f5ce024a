//! Follows every message and balance through the entries of all banks, in the order in which they are first applied.
//! The model sees only commands and the results of calls, and knows nothing of numbers, records or floors.

use super::ENDPOINT;
use crate::{
    Coverage,
    checks::Invariant,
    ranges::stages::{CheckResult, require},
};
use bytes::Bytes;
use quorate_replica::{
    Command, MessageAction, MessageAnswer, MessageOutcome, Obstacle, OutcomeKind, Receipt,
    ports::{AppliedPoint, Call, Outcome, SentMessage},
};
use quorate_types::GroupId;
use std::collections::{BTreeMap, BTreeSet};

/// The endpoint declines payments above this amount.
const PAYMENT_MAX: i64 = 7;

pub(super) type Bank = &'static str;
/// A range or an unsharded group, and an index of its log.
pub(super) type EntryId = (GroupId, u64);
/// A bank and a routing key.
type Account = (Bank, Bytes);

#[derive(Debug)]
struct Message {
    sender: Bank,
    sent: SentMessage,
    /// The result of the receiver's call, once it has run.
    outcome: Option<(OutcomeKind, Bytes)>,
    /// The outcome that the sender's `answered` function has accepted.
    answer: Option<OutcomeKind>,
    /// The entries that sent it, ran it and accepted its true outcome, as far as those exist.
    entries: Vec<EntryId>,
    is_dropped: bool,
    /// Whether `answered` failed after a drop, in which case the host does not repeat it.
    is_abandoned: bool,
}

impl Message {
    fn has_same_keys(&self, other: &Self) -> bool {
        let (own, other_sent) = (&self.sent, &other.sent);
        (self.sender, &own.origin, &own.destination, &own.key)
            == (other.sender, &other_sent.origin, &other_sent.destination, &other_sent.key)
    }

    fn is_paid_out(&self) -> bool {
        self.sent.destination == ENDPOINT && matches!(self.outcome, Some((OutcomeKind::Reply, _)))
    }

    /// Whether the amount never arrived, and a drop kept the sender from learning that.
    fn is_written_off(&self) -> bool {
        let is_applied = matches!(self.outcome, Some((OutcomeKind::Reply, _)));
        self.is_dropped && !is_applied && matches!(self.answer, None | Some(OutcomeKind::Unknown))
    }
}

#[derive(Default)]
pub(super) struct Model {
    /// In the order of sending.
    messages: Vec<Message>,
    /// The place of each message in `messages`, by its command, which is unique.
    places: BTreeMap<Bytes, usize>,
    balances: BTreeMap<Account, i64>,
    /// The entries that changed each account, in order.
    changes: BTreeMap<Account, Vec<EntryId>>,
    /// The banks that have lost committed entries in a recovery.
    exempt: BTreeSet<Bank>,
    /// The place of each payment, by the idempotency key with which the endpoint has received it.
    payments: BTreeMap<String, usize>,
}

fn amount(command: &[u8]) -> i64 {
    String::from_utf8_lossy(command).split(' ').nth(2).and_then(|word| word.parse().ok()).expect("an amount")
}

fn parse_balance(reply: &[u8]) -> i64 {
    let digits = reply.split(|byte| *byte == b' ').next().unwrap_or_default();
    String::from_utf8_lossy(digits).parse::<u64>().expect("a balance").cast_signed()
}

/// Returns the result of the plugin, or `None` if the host answered in its place.
fn plugin_outcome(call: &Call) -> Option<(OutcomeKind, Bytes)> {
    match &call.outcome {
        Outcome::Reply(reply) => Some((OutcomeKind::Reply, reply.clone())),
        Outcome::Rejection(rejection) => Some((OutcomeKind::Rejection, rejection.clone())),
        Outcome::Trapped(_) => Some((OutcomeKind::Trapped, Bytes::new())),
        _ => None,
    }
}

fn is_refusal(outcome: &Outcome) -> bool {
    *outcome == Outcome::Message(OutcomeKind::Refused.into())
}

fn count_delivery(outcome: &Outcome, coverage: &mut Coverage) {
    *match outcome {
        Outcome::Message(Receipt::Outcome(outcome)) if outcome.kind() == OutcomeKind::Unknown => {
            &mut coverage.deliveries_outdated
        }
        _ if is_refusal(outcome) => &mut coverage.deliveries_refused,
        Outcome::Message(Receipt::Blocked(Obstacle::InboxFull)) => &mut coverage.inboxes_full,
        Outcome::Message(Receipt::Outcome(_)) => &mut coverage.deliveries_repeated,
        Outcome::Message(Receipt::Blocked(Obstacle::OutOfOrder)) => &mut coverage.deliveries_out_of_order,
        Outcome::Range(_) => &mut coverage.deliveries_misrouted,
        Outcome::Reply(_) | Outcome::Rejection(_) | Outcome::Trapped(_) => &mut coverage.deliveries_run,
        _ => &mut coverage.deliveries_blocked,
    } += 1;
}

impl Model {
    /// Stops checking a bank's balances and messages, except that other banks run its messages at most once.
    pub(super) fn exempt(&mut self, bank: Bank) {
        self.exempt.insert(bank);
    }

    pub(super) fn has_lost_entries(&self, bank: Bank) -> bool {
        self.exempt.contains(bank)
    }

    pub(super) fn sent_count(&self) -> usize {
        self.messages.len()
    }

    /// Whether a message was answered or dropped.
    pub(super) fn has_ended(&self, command: &Bytes) -> bool {
        self.places
            .get(command)
            .map(|place| &self.messages[*place])
            .is_some_and(|message| message.answer.is_some() || message.is_dropped)
    }

    /// Checks that a completed drop has covered the first `sent_before` messages. Returns how many of them are dropped.
    pub(super) fn check_drop(&self, bank: Bank, destination: &str, sent_before: usize) -> CheckResult<u64> {
        let mut count = 0;
        for message in &self.messages[..sent_before] {
            if message.sender == bank
                && message.sent.destination == destination
                && !self.has_lost_entries(bank)
            {
                // The model does not see the answer to a message without a tag.
                let may_be_answered = message.answer.is_some() || message.sent.tag.is_empty();
                require(message.is_dropped || may_be_answered, Invariant::OutboxChangesComplete, || {
                    format!("a drop has missed {message:?}")
                })?;
                count += u64::from(message.is_dropped);
            }
        }
        Ok(count)
    }

    /// Runs a payment at the endpoint. All attempts of a payment, and no others, must have the same idempotency key.
    pub(super) fn pay(
        &mut self,
        key: String,
        command: &Bytes,
        coverage: &mut Coverage,
    ) -> CheckResult<MessageOutcome> {
        let place = self.place_of(command)?;
        let (earlier, message) = (self.payments.insert(key, place), &self.messages[place]);
        coverage.calls_repeated += u64::from(earlier.is_some());
        let has_own_key = earlier == message.outcome.is_some().then_some(place);
        require(has_own_key || self.is_exempt(message), Invariant::MessageRunsOnce, || {
            format!("the idempotency key of {message:?} has changed, or is not unique")
        })?;
        let kind = if amount(command) > PAYMENT_MAX { OutcomeKind::Rejection } else { OutcomeKind::Reply };
        self.messages[place].outcome = Some((kind, command.clone()));
        Ok(MessageOutcome { kind: kind.into(), payload: command.clone() })
    }

    fn is_exempt(&self, message: &Message) -> bool {
        self.exempt.contains(message.sender) || self.exempt.contains(message.sent.destination.as_str())
    }

    pub(super) fn apply(
        &mut self,
        bank: Bank,
        group: GroupId,
        commands: &[Command],
        calls: &[Call],
        point: &AppliedPoint,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let entry = (group, point.index);
        for (command, call) in commands.iter().zip(calls) {
            let account = (bank, command.routing().route().map_or_default(|route| route.key.clone()));
            if matches!(call.outcome, Outcome::Reply(_)) {
                self.changes.entry(account.clone()).or_default().push(entry);
            }
            match command.message_action() {
                None => self.book(entry, &account, command, call)?,
                Some(MessageAction::Deliver(delivery)) => {
                    count_delivery(&call.outcome, coverage);
                    self.deliver(entry, &account, &delivery.command, call)?;
                    self.book(entry, &account, command, call)?;
                }
                Some(MessageAction::Answer(answer)) => self.answer(entry, bank, answer, call, coverage)?,
                Some(MessageAction::Drop(destination)) if call.outcome == Outcome::Message(Receipt::Done) => {
                    self.drop_messages(bank, destination, point);
                }
                Some(MessageAction::Floor(_) | MessageAction::Hold(_) | MessageAction::Drop(_)) => {}
            }
        }
        Ok(())
    }

    /// Records the credit and the transfers of a call, if it succeeded.
    fn book(&mut self, entry: EntryId, account: &Account, command: &Command, call: &Call) -> CheckResult {
        let Outcome::Reply(reply) = &call.outcome else { return Ok(()) };
        let balance = self.balances.entry(account.clone()).or_default();
        *balance += command.bytes().filter(|_| command.is_delivery()).map_or(0, |credit| amount(credit));
        for sent in &call.messages {
            *balance -= amount(&sent.command);
            self.places.insert(sent.command.clone(), self.messages.len());
            self.messages.push(Message {
                sender: account.0,
                sent: sent.clone(),
                outcome: None,
                answer: None,
                entries: vec![entry],
                is_dropped: false,
                is_abandoned: false,
            });
        }
        self.check_balance(account, reply)
    }

    fn check_balance(&self, account: &Account, reply: &[u8]) -> CheckResult {
        let (found, expected) = (parse_balance(reply), self.balances.get(account).copied().unwrap_or(0));
        require(found == expected || self.exempt.contains(account.0), Invariant::MoneyConserved, || {
            format!("{account:?} has {found}, and the model has {expected}")
        })
    }

    fn place_of(&self, command: &Bytes) -> CheckResult<usize> {
        let place = self.places.get(command).copied();
        place.ok_or_else(|| (Invariant::MessageRunsOnce, format!("no committed call has sent {command:?}")))
    }

    fn deliver(
        &mut self,
        entry: EntryId,
        (bank, key): &Account,
        command: &Bytes,
        call: &Call,
    ) -> CheckResult {
        let place = self.place_of(command)?;
        // The first refusal is final, like a result of the plugin. Later ones repeat it.
        let is_refused = is_refusal(&call.outcome) && self.messages[place].outcome.is_none();
        let refusal = is_refused.then(|| (OutcomeKind::Refused, Bytes::new()));
        let Some(outcome) = plugin_outcome(call).or(refusal).filter(|_| !self.exempt.contains(bank)) else {
            return Ok(());
        };
        let message = &self.messages[place];
        let is_receiver = message.sent.destination == *bank && message.sent.key == key;
        require(is_receiver && message.outcome.is_none(), Invariant::MessageRunsOnce, || {
            format!("{key:?} runs {message:?}")
        })?;
        let skipped =
            self.messages[..place].iter().filter(|earlier| earlier.outcome.is_none() && !earlier.is_dropped);
        let overtaking = self.messages[place..].iter().filter(|later| later.outcome.is_some());
        let conflict = skipped.chain(overtaking).find(|other| other.has_same_keys(message));
        require(conflict.is_none() || self.is_exempt(message), Invariant::MessagesOrdered, || {
            format!("{message:?} runs out of order with {conflict:?}")
        })?;
        self.messages[place].outcome = Some(outcome);
        self.messages[place].entries.push(entry);
        Ok(())
    }

    fn answer(
        &mut self,
        entry: EntryId,
        bank: Bank,
        answer: &MessageAnswer,
        call: &Call,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let Some((result, _)) = plugin_outcome(call).filter(|_| !self.exempt.contains(bank)) else {
            coverage.answers_repeated +=
                u64::from(!answer.tag.is_empty() && call.outcome == Outcome::Message(Receipt::Done));
            return Ok(());
        };
        let (place, kind) = (self.place_of(&answer.tag)?, answer.kind());
        let message = &self.messages[place];
        let describe = || format!("{message:?} gets {answer:?}");
        let is_sender = message.sender == bank && message.sent.origin == answer.origin;
        require(is_sender && message.answer.is_none(), Invariant::OneTrueOutcome, describe)?;
        let (holds, invariant) = match kind {
            OutcomeKind::Unknown => (message.is_dropped, Invariant::OutcomesKnown),
            _ => (message.outcome == Some((kind, answer.payload.clone())), Invariant::OneTrueOutcome),
        };
        require(holds || self.is_exempt(message), invariant, describe)?;
        let message = &mut self.messages[place];
        if result != OutcomeKind::Reply {
            coverage.answers_failed += 1;
            message.is_abandoned = message.is_dropped;
            return Ok(());
        }
        message.answer = Some(kind);
        message.entries.extend((kind != OutcomeKind::Unknown).then_some(entry));
        match kind {
            OutcomeKind::Reply | OutcomeKind::LongReply => coverage.transfers_confirmed += 1,
            OutcomeKind::Unknown => coverage.transfers_unknown += 1,
            OutcomeKind::Rejection | OutcomeKind::Trapped | OutcomeKind::Refused => {
                coverage.transfers_refunded += 1;
                *self.balances.entry((bank, answer.origin.clone())).or_default() += amount(&answer.tag);
            }
        }
        Ok(())
    }

    fn drop_messages(&mut self, bank: Bank, destination: &str, point: &AppliedPoint) {
        let range = point.range.clone().unwrap_or_default();
        for message in self.messages.iter_mut().filter(|message| message.answer.is_none()) {
            message.is_dropped |= message.sender == bank
                && message.sent.destination == destination
                && range.bounds.contains_location(&range.partitioning.locate_key(&message.sent.origin));
        }
    }

    /// Checks that a cut has a prefix of the history of each message and of each account. Every amount is then either in
    /// one balance or in flight.
    pub(super) fn check_cut(&self, includes: impl Fn(EntryId) -> bool) -> CheckResult {
        let has_prefix = |entries: &[EntryId]| entries.iter().map(|entry| !includes(*entry)).is_sorted();
        for message in &self.messages {
            require(has_prefix(&message.entries), Invariant::CutConsistent, || {
                format!("a step of {message:?} is restored without its cause")
            })?;
        }
        self.changes.iter().try_for_each(|(account, entries)| {
            require(has_prefix(entries), Invariant::CutConsistent, || {
                format!("the history of {account:?} has a gap")
            })
        })
    }

    /// Checks the final state, in which all outboxes are empty. `balances` has each account's reply to a query.
    pub(super) fn check_end(
        &self,
        balances: &BTreeMap<Account, Bytes>,
        coverage: &mut Coverage,
    ) -> CheckResult {
        for message in self.messages.iter().filter(|message| !self.exempt.contains(message.sender)) {
            let is_complete = if message.sent.tag.is_empty() {
                message.outcome.is_some() || message.is_dropped || self.is_exempt(message)
            } else {
                message.answer.is_some() || message.is_abandoned
            };
            require(is_complete, Invariant::OneTrueOutcome, || format!("{message:?} is lost"))?;
        }
        balances.iter().try_for_each(|(account, reply)| self.check_balance(account, reply))?;
        if !self.exempt.is_empty() {
            return Ok(());
        }
        coverage.totals_checked += 1;
        let total: i64 = balances.values().map(|reply| parse_balance(reply)).sum();
        let gone = self.messages.iter().filter(|message| message.is_written_off() || message.is_paid_out());
        let gone: i64 = gone.map(|message| amount(&message.sent.command)).sum();
        require(total + gone == 0, Invariant::MoneyConserved, || {
            format!("the balances add up to {total}, and payments and drops account for {gone}")
        })
    }
}
