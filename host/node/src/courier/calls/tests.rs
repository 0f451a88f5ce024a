//! Tests of the schedule of calls.

use super::*;
use quorate_replica::{
    ports::SentMessage,
    tables::{Messages, TableRows},
};
use std::cell::Cell;

const PAY: &str = "endpoint:pay";

/// Serves every endpoint except `absent`, and admits this many calls.
struct Budget(Cell<usize>);

impl CallAdmission for Budget {
    fn is_served(&self, tenant: &str, endpoint: &str) -> bool {
        tenant == "acme" && endpoint != "absent"
    }

    fn try_charge(&self) -> bool {
        self.0.replace(self.0.get().saturating_sub(1)) > 0
    }
}

#[derive(Default)]
struct Sender {
    now: Duration,
    messages: Messages,
    calls: Calls,
    answers: Answers,
}

impl Sender {
    fn send(&mut self, destination: &str, count: usize) {
        let (origin, command) = ("ada".into(), "charge".into());
        let sent = SentMessage { destination: destination.into(), origin, command, ..SentMessage::default() };
        self.messages.outbox.push(&vec![sent; count], 0, &mut TableRows::default());
    }

    fn poll_within(&mut self, budget: usize) -> Vec<Call> {
        self.calls.confirmation.begin(self.now, GroupId(1), || true);
        self.calls.confirmation.complete(self.now, true);
        self.poll_unconfirmed(budget)
    }

    fn poll_unconfirmed(&mut self, budget: usize) -> Vec<Call> {
        let (name, budget) = ("acme/shop".parse().unwrap(), Budget(Cell::new(budget)));
        self.calls.poll(self.now, &self.messages.outbox, &name, &self.answers, &budget)
    }

    fn poll(&mut self) -> Vec<Call> {
        self.poll_within(usize::MAX)
    }

    fn complete(&mut self, call: &Call, result: CallResult) {
        self.calls.complete(self.now, call, result, &mut self.answers);
    }
}

fn numbers(calls: &[Call]) -> Vec<u64> {
    calls.iter().map(|call| call.message.number).collect()
}

#[test]
fn concurrency_is_bounded_and_slow_or_failing_calls_block_no_others() {
    let mut sender = Sender::default();
    sender.send(PAY, ENDPOINT_CALLS_MAX + 1);
    let first = sender.poll();
    assert_eq!((first.len(), sender.poll().len()), (ENDPOINT_CALLS_MAX, 0));

    sender.complete(&first[1], CallResult::RetryAfter(Duration::ZERO));
    sender.now += 2 * RETRY_DELAY_MIN;
    sender.send(PAY, 1);
    assert_eq!(
        numbers(&sender.poll()),
        [ENDPOINT_CALLS_MAX as u64 + 1],
        "it has waited longer than the retry"
    );
    sender.complete(&first[2], CallResult::Outcome(MessageOutcome::default()));
    assert_eq!(numbers(&sender.poll()), [2], "the retry has waited longer than the new call");

    (0..10).for_each(|other| sender.send(&format!("endpoint:other-{other}"), ENDPOINT_CALLS_MAX));
    assert_eq!(sender.poll().len(), CALLS_MAX - ENDPOINT_CALLS_MAX);
}

#[test]
fn call_is_repeated_with_the_same_key_until_it_has_an_outcome() {
    let mut sender = Sender::default();
    sender.send(PAY, 1);
    let mut call = sender.poll().remove(0);
    for (result, delay, failures, failing_for) in [
        (CallResult::NotStarted, REPEAT_DELAY, 0, Duration::ZERO),
        (CallResult::Lost, REPEAT_DELAY, 1, REPEAT_DELAY),
        (CallResult::RetryAfter(Duration::ZERO), RETRY_DELAY_MIN, 2, REPEAT_DELAY + RETRY_DELAY_MIN),
        (
            CallResult::RetryAfter(Duration::MAX),
            RETRY_DELAY_MAX,
            3,
            REPEAT_DELAY + RETRY_DELAY_MIN + RETRY_DELAY_MAX,
        ),
    ] {
        sender.complete(&call, result);
        assert!(sender.poll().is_empty());
        assert_eq!(sender.calls.obstacle(PAY), (failures > 0).then_some(Obstacle::EndpointFailing));
        sender.now += delay;
        assert_eq!(sender.calls.retry_times().max(), Some(sender.now));
        call = sender.poll().remove(0);
        assert_eq!((call.failures, call.failing_for), (failures, failing_for));
        assert_eq!(call.message.idempotency_key(&call.sender), "b230b898196cda4ae4cc7c473069bb9c");
    }
    sender.complete(&call, CallResult::Outcome(MessageOutcome::default()));
    assert!(sender.poll().is_empty() && sender.answers.contains(PAY, &message_id(&call.message)));
    assert_eq!(sender.calls.obstacle(PAY), None);
}

#[test]
fn calls_wait_for_a_gateway_and_for_the_rate_limit() {
    let mut sender = Sender::default();
    for destination in ["bank", "endpoint:absent", PAY, "endpoint:mail"] {
        sender.send(destination, 1);
    }
    assert_eq!(numbers(&sender.poll_within(1)), [3]);
    let obstacles = ["endpoint:absent", PAY, "endpoint:mail"].map(|name| sender.calls.obstacle(name));
    assert_eq!(obstacles, [Some(Obstacle::NoGateway), None, Some(Obstacle::Throttled)]);
    assert_eq!(sender.calls.retry_times().max(), Some(THROTTLE_DELAY));
    assert_eq!(numbers(&sender.poll()), [4]);
}

#[test]
fn held_dropped_forked_and_moved_calls_are_not_retried() {
    let mut sender = Sender::default();
    sender.send(PAY, 1);
    let call = sender.poll().remove(0);
    sender.complete(&call, CallResult::Lost);
    sender.now += REPEAT_DELAY;
    let mut dropped = sender.messages.clone();
    dropped.outbox.drop_messages(PAY, &mut TableRows::default());
    for messages in [sender.messages.clone().held(), dropped, sender.messages.for_fork(), Messages::default()]
    {
        sender.messages = messages;
        assert!(sender.poll().is_empty());
    }
    assert!(sender.calls.endpoints.is_empty());
}

#[test]
fn calls_start_only_shortly_after_a_quorum_has_confirmed_the_leader() {
    let mut sender = Sender::default();
    sender.send("endpoint:absent", 1);
    assert!(
        sender.poll_unconfirmed(1).is_empty()
            && sender.calls.poll_barrier(sender.now, GroupId(1), || false).is_none(),
        "it may hibernate"
    );
    sender.send(PAY, 1);
    assert!(sender.poll_unconfirmed(1).is_empty());
    assert_eq!(sender.calls.poll_barrier(sender.now, GroupId(1), || false), Some(GroupId::CATALOG));
    sender.calls.confirmation.complete(sender.now, true);
    // A failed barrier, one that spans a suspension, and one that shows the group to be slow.
    for has_succeeded in [false, true, true] {
        assert!(sender.poll_unconfirmed(1).is_empty());
        assert_eq!(sender.calls.poll_barrier(sender.now, GroupId(1), || false), Some(GroupId(1)));
        sender.now += Duration::from_secs(3);
        sender.calls.confirmation.complete(sender.now, has_succeeded);
    }
    let (call, later) = (sender.poll_unconfirmed(1).remove(0), sender.now + Duration::from_secs(1));
    assert!(call.valid_until.covers(sender.now) && !call.valid_until.covers(later));
    sender.now = later;
    sender.poll();
    assert!(call.valid_until.covers(later), "a renewal covers the calls that wait for a worker");
}
