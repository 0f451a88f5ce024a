//! Schedules the calls to endpoints. They are unordered, and each is repeated until a worker reports its outcome.
//!
//! A worker makes one attempt for each call, and the delay before the next passes here. A failing call therefore
//! occupies none of the worker's capacity, and a hold or a drop stops its retries.

use super::{
    Facts, MessageId, WINDOW_MESSAGES,
    answers::Answers,
    confirmation::{Confirmation, ValidUntil},
    message_id,
};
use quorate_replica::{
    MessageOutcome, Obstacle,
    tables::{Outbox, PendingMessage},
};
use quorate_types::{Destination, GroupId, GroupName};
use std::{collections::BTreeMap, time::Duration};

/// The maximum number of a range's calls in flight to one endpoint.
const ENDPOINT_CALLS_MAX: usize = 128;
/// The maximum number of a range's calls in flight. It bounds the memory for their replies.
const CALLS_MAX: usize = 1_024;
/// The bounds of the delay that a worker can ask for.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(10);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(600);
/// The delay after a call that no worker has answered.
const REPEAT_DELAY: Duration = Duration::from_millis(250);
/// The time until the next poll, after the rate limit has refused a call.
const THROTTLE_DELAY: Duration = Duration::from_millis(20);

/// The node's conditions for starting a call.
pub trait CallAdmission {
    /// Whether a worker serves this endpoint on this node.
    fn is_served(&self, tenant: &str, endpoint: &str) -> bool;

    /// Charges one call to the sender's tenant. Returns `false` if its rate limit refuses the call.
    fn try_charge(&self) -> bool;
}

/// One attempt to deliver a message to an endpoint of the sender's tenant.
#[derive(Clone, Debug)]
pub struct Call {
    /// The whole group, not its range.
    pub sender: GroupName,
    /// The endpoint's name, without its tenant.
    pub endpoint: String,
    pub message: PendingMessage,
    /// The number of earlier attempts that may have reached a worker.
    pub failures: u32,
    /// The time since the first of this courier's attempts failed or was lost.
    pub failing_for: Duration,
    pub valid_until: ValidUntil,
}

impl Call {
    /// Whether a call that has waited for a worker may still start.
    #[must_use]
    pub fn may_start(&self, now: Duration, facts: &Facts<'_>) -> bool {
        let (PendingMessage { sent, number, .. }, outbox) = (&self.message, facts.outbox());
        let pending = outbox.get(&sent.destination, *number, &sent.origin);
        self.valid_until.covers(now)
            && facts.sender().is_ok()
            && !outbox.is_held()
            && pending.is_some_and(|message| !message.is_dropped)
    }
}

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallResult {
    Outcome(MessageOutcome),
    /// The attempt failed, and the worker asks for another after this delay.
    RetryAfter(Duration),
    /// The worker's stream ended without a result.
    Lost,
    /// No worker has received the call.
    NotStarted,
}

pub(super) fn endpoint_name(destination: &str) -> Option<&str> {
    if let Ok(Destination::Endpoint(name)) = Destination::parse(destination) { Some(name) } else { None }
}

#[derive(Debug, Default)]
struct CallProgress {
    /// The earliest time of the next attempt.
    due_at: Duration,
    is_in_flight: bool,
    failures: u32,
    failing_since: Option<Duration>,
}

#[derive(Debug, Default)]
struct EndpointProgress {
    calls: BTreeMap<MessageId, CallProgress>,
    in_flight: usize,
    /// The reason why the last poll could not start a call.
    refusal: Option<Obstacle>,
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    /// By destination.
    endpoints: BTreeMap<String, EndpointProgress>,
    throttled_until: Duration,
    pub(super) confirmation: Confirmation,
    /// Whether the last poll found calls that are due, or that may still be waiting for a worker.
    needs_confirmation: bool,
}

impl Calls {
    pub(super) fn poll(
        &mut self,
        now: Duration,
        outbox: &Outbox,
        sender: &GroupName,
        answers: &Answers,
        admission: &impl CallAdmission,
    ) -> Vec<Call> {
        self.forget_finished(outbox);
        if outbox.is_held() || answers.is_full() {
            return Vec::new();
        }
        let due = self.select(now, outbox, answers, |name| admission.is_served(sender.tenant(), name));
        let in_flight: usize = self.endpoints.values().map(|endpoint| endpoint.in_flight).sum();
        self.needs_confirmation = in_flight > 0 || !due.is_empty();
        let is_confirmed = self.confirmation.valid_until.covers(now);
        let (mut calls, mut is_throttled) = (Vec::new(), false);
        for (_, name, message) in due {
            let Some(endpoint) = self.endpoints.get_mut(&message.sent.destination) else { continue };
            if endpoint.in_flight >= ENDPOINT_CALLS_MAX || in_flight + calls.len() >= CALLS_MAX {
                continue;
            }
            if !is_confirmed {
                endpoint.refusal = self.confirmation.has_failed.then_some(Obstacle::SenderBlocked);
                continue;
            }
            is_throttled = is_throttled || !admission.try_charge();
            if is_throttled {
                endpoint.refusal = Some(Obstacle::Throttled);
                self.throttled_until = now + THROTTLE_DELAY;
                continue;
            }
            let progress = endpoint.calls.entry(message_id(message)).or_default();
            progress.is_in_flight = true;
            endpoint.in_flight += 1;
            calls.push(Call {
                sender: sender.clone(),
                endpoint: name.to_owned(),
                message: message.clone(),
                failures: progress.failures,
                failing_for: now.saturating_sub(progress.failing_since.unwrap_or(now)),
                valid_until: self.confirmation.valid_until.clone(),
            });
        }
        calls
    }

    pub(super) fn poll_barrier(
        &mut self,
        now: Duration,
        sender: GroupId,
        knows_catalog: impl FnOnce() -> bool,
    ) -> Option<GroupId> {
        std::mem::take(&mut self.needs_confirmation)
            .then(|| self.confirmation.begin(now, sender, knows_catalog))?
    }

    /// Forgets the messages that have left the outbox, unless they are in flight.
    fn forget_finished(&mut self, outbox: &Outbox) {
        self.endpoints.retain(|destination, endpoint| {
            endpoint.calls.retain(|(number, origin), progress| {
                progress.is_in_flight || outbox.get(destination, *number, origin).is_some()
            });
            !endpoint.calls.is_empty()
        });
    }

    /// Returns the due time, endpoint and message of each call that can start. The longest overdue comes first, so
    /// that neither retries nor new calls starve.
    fn select<'a>(
        &mut self,
        now: Duration,
        outbox: &'a Outbox,
        answers: &Answers,
        is_served: impl Fn(&str) -> bool,
    ) -> Vec<(Duration, &'a str, &'a PendingMessage)> {
        let mut due = Vec::new();
        for destination in outbox.backlogs().map(|backlog| backlog.destination) {
            let Some(name) = endpoint_name(destination) else { continue };
            let endpoint = self.endpoints.entry(destination.to_owned()).or_default();
            endpoint.refusal = (!is_served(name)).then_some(Obstacle::NoGateway);
            if endpoint.refusal.is_some() || endpoint.in_flight >= ENDPOINT_CALLS_MAX {
                continue;
            }
            for message in outbox.pending(destination).take(WINDOW_MESSAGES) {
                let id = message_id(message);
                if message.is_dropped || answers.contains(destination, &id) {
                    continue;
                }
                let progress = endpoint
                    .calls
                    .entry(id)
                    .or_insert(CallProgress { due_at: now, ..CallProgress::default() });
                if !progress.is_in_flight && progress.due_at <= now {
                    due.push((progress.due_at, name, message));
                }
            }
        }
        due.sort_by_key(|(due_at, _, message)| (*due_at, message.number));
        due
    }

    pub(super) fn complete(&mut self, now: Duration, call: &Call, result: CallResult, answers: &mut Answers) {
        let (destination, id) = (&call.message.sent.destination, message_id(&call.message));
        let Some(endpoint) = self.endpoints.get_mut(destination) else { return };
        let Some(progress) = endpoint.calls.get_mut(&id).filter(|progress| progress.is_in_flight) else {
            return;
        };
        progress.is_in_flight = false;
        endpoint.in_flight -= 1;
        if result != CallResult::NotStarted {
            progress.failures = progress.failures.saturating_add(1);
            progress.failing_since.get_or_insert(now);
        }
        match result {
            CallResult::Outcome(outcome) => {
                endpoint.calls.remove(&id);
                answers.insert(destination, id, outcome, None);
            }
            CallResult::RetryAfter(delay) => {
                progress.due_at = now + delay.clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
            }
            CallResult::Lost | CallResult::NotStarted => progress.due_at = now + REPEAT_DELAY,
        }
    }

    pub(super) fn retry_times(&self) -> impl Iterator<Item = Duration> {
        let calls = self.endpoints.values().flat_map(|endpoint| endpoint.calls.values());
        calls.map(|progress| progress.due_at).chain([self.throttled_until])
    }

    pub(super) fn obstacle(&self, destination: &str) -> Option<Obstacle> {
        let endpoint = self.endpoints.get(destination)?;
        let is_failing = endpoint.calls.values().any(|progress| progress.failures > 0);
        endpoint.refusal.or(is_failing.then_some(Obstacle::EndpointFailing))
    }
}

#[cfg(test)]
mod tests;
