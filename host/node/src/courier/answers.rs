//! Holds the outcomes that receivers have reported, until the sending range has logged them.

use super::{Batch, Facts, MessageId, Response, WINDOW_MESSAGES, message_id, retry::Retry};
use quorate_replica::{Cause, MessageAction, MessageOutcome, Obstacle, Receipt, tables::Outbox};
use std::{collections::BTreeMap, time::Duration};

/// The size of the unlogged replies and rejections at which delivery stops, in bytes.
const PAYLOAD_BYTES_MAX: usize = 8 << 20;
/// The maximum number of failed answers that one batch repeats. No rate limit applies to answers, and each trap
/// can cost a whole fuel budget.
const REPEATS_PER_BATCH_MAX: usize = 8;

/// The default is the `unknown` outcome of a dropped message.
#[derive(Debug, Default)]
struct KnownOutcome {
    outcome: MessageOutcome,
    cause: Option<Cause>,
    retry: Retry,
}

impl KnownOutcome {
    fn has_failed(&self) -> bool {
        self.retry.obstacle == Some(Obstacle::AnswerFailed)
    }
}

#[derive(Debug, Default)]
pub(super) struct Answers {
    /// By destination.
    known: BTreeMap<String, BTreeMap<MessageId, KnownOutcome>>,
    is_in_flight: bool,
    /// The backoff that all failed answers share.
    repeats: Retry,
}

impl Answers {
    fn outcomes(&self) -> impl Iterator<Item = &KnownOutcome> {
        self.known.values().flat_map(BTreeMap::values)
    }

    pub(super) fn contains(&self, destination: &str, id: &MessageId) -> bool {
        self.known.get(destination).is_some_and(|known| known.contains_key(id))
    }

    pub(super) fn is_full(&self) -> bool {
        self.outcomes().map(|known| known.outcome.payload.len()).sum::<usize>() >= PAYLOAD_BYTES_MAX
    }

    pub(super) fn insert(
        &mut self,
        destination: &str,
        id: MessageId,
        outcome: MessageOutcome,
        cause: Option<Cause>,
    ) {
        let known = KnownOutcome { outcome, cause, retry: Retry::default() };
        self.known.entry(destination.to_owned()).or_default().entry(id).or_insert(known);
    }

    /// Forgets the outcomes of messages that have left the outbox.
    pub(super) fn forget_answered(&mut self, outbox: &Outbox) {
        self.known.retain(|destination, known| {
            known.retain(|(number, origin), _| outbox.get(destination, *number, origin).is_some());
            !known.is_empty()
        });
    }

    pub(super) fn next_batch(&mut self, now: Duration, facts: &Facts<'_>) -> Option<Batch> {
        if self.is_in_flight {
            return None;
        }
        let outbox = facts.outbox();
        for backlog in outbox.backlogs() {
            let window = outbox.pending(backlog.destination).take(WINDOW_MESSAGES);
            for dropped in window.filter(|message| message.is_dropped) {
                self.known
                    .entry(backlog.destination.to_owned())
                    .or_default()
                    .entry(message_id(dropped))
                    .or_default();
            }
        }
        let all = self
            .known
            .iter()
            .flat_map(|(name, known)| known.iter().map(move |(id, known)| (name, id, known)));
        let mut due: Vec<_> = all.filter(|(.., known)| known.retry.at <= now).collect();
        // New outcomes come first, by age. The others take turns, and those whose callback fails come last.
        due.sort_by_key(|(_, id, known)| (known.has_failed(), known.retry.at, *id));
        let mut repeats_left = if self.repeats.at <= now { REPEATS_PER_BATCH_MAX } else { 0 };
        let mut batch = Batch::new(facts.group);
        for (destination, (number, origin), known) in due {
            let Some(message) = outbox.get(destination, *number, origin) else { continue };
            // A dropped message leaves the outbox even if its callback fails again.
            let is_last_attempt = message.is_dropped && known.has_failed();
            if known.retry.obstacle.is_some() && !is_last_attempt {
                let Some(left) = repeats_left.checked_sub(1) else { continue };
                repeats_left = left;
            }
            batch.push(message.answer_command(&known.outcome, facts.applied.range.is_some(), known.cause));
            if batch.is_full() {
                break;
            }
        }
        self.is_in_flight = !batch.commands.is_empty();
        self.is_in_flight.then_some(batch)
    }

    /// Schedules a retry of each answer. Those that succeeded leave the outbox, and are forgotten before then.
    pub(super) fn complete(&mut self, now: Duration, batch: &Batch, response: &Response) {
        self.is_in_flight = false;
        let (mut has_repeats, mut has_recovered) = (false, false);
        for (number, command) in batch.commands.iter().enumerate() {
            let Some(MessageAction::Answer(answer)) = command.message_action() else { continue };
            let id = (answer.number, answer.origin.clone());
            let known = self.known.get_mut(&answer.destination).and_then(|known| known.get_mut(&id));
            let Some(KnownOutcome { retry, .. }) = known else { continue };
            let is_repeat = retry.obstacle.is_some();
            retry.postpone(now);
            retry.obstacle = match response.receipts.get(number) {
                Some(Receipt::Outcome(outcome)) if !outcome.kind().is_applied() => {
                    Some(Obstacle::AnswerFailed)
                }
                Some(Receipt::Outcome(_) | Receipt::Done) => None,
                Some(Receipt::Blocked(_)) => Some(Obstacle::SenderBlocked),
                None => retry.obstacle.or(Some(Obstacle::SenderBlocked)),
            };
            has_repeats |= is_repeat;
            has_recovered |= is_repeat && retry.obstacle.is_none();
        }
        if has_repeats {
            self.repeats.record(now, has_recovered);
        }
    }

    pub(super) fn retry_times(&self) -> impl Iterator<Item = Duration> {
        self.outcomes().map(|known| known.retry.at).chain([self.repeats.at])
    }

    /// Returns the failure that stops delivery to all destinations, if unlogged outcomes have reached their limit.
    pub(super) fn common_obstacle(&self) -> Option<Obstacle> {
        self.outcomes().find_map(|known| known.retry.obstacle).filter(|_| self.is_full())
    }

    pub(super) fn obstacle(&self, destination: &str) -> Option<Obstacle> {
        self.known.get(destination)?.values().find_map(|known| known.retry.obstacle)
    }
}
