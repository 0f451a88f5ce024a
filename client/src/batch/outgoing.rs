//! Packs queued requests into the outgoing messages of a batch stream.

use super::{
    Asked, Waiting,
    unanswered::{Told, Unanswered},
    unsent::Unsent,
};
use futures::{Stream, stream};
use quorate_proto::{
    batch::{GROUPS_MAX, MESSAGE_BYTES_MAX},
    v1::{BatchRequest, BatchedCommand, BatchedQuery, NumberedGroup, QueryRequest, SubmitRequest},
};
use quorate_types::TraceContext;
use rustc_hash::FxHashMap;
use std::{collections::VecDeque, sync::Arc, time::Duration};

/// The fixed size that each request counts toward the message limit. It ensures that a message introduces at
/// most `GROUPS_MAX / 2` new groups.
const REQUEST_FRAME_BYTES: usize = 2 * MESSAGE_BYTES_MAX / GROUPS_MAX;

/// The maximum number of yields before a message is sent, even if more requests keep arriving.
const YIELDS_MAX: usize = 4;

/// Returns the stream of outgoing messages. Each message is built only when the connection is ready to send
/// it.
pub(super) fn messages(
    unsent: Arc<Unsent>,
    unanswered: Arc<Unanswered>,
) -> impl Stream<Item = BatchRequest> + Send + 'static {
    let outgoing = Outgoing { unsent, unanswered, numbering: Numbering::default(), has_left_some: false };
    let next = async |mut outgoing: Outgoing| outgoing.next().await.map(|message| (message, outgoing));
    stream::unfold(outgoing, next)
}

struct Outgoing {
    unsent: Arc<Unsent>,
    unanswered: Arc<Unanswered>,
    numbering: Numbering,
    /// Whether the previous message was full, so that requests remain in the queue.
    has_left_some: bool,
}

impl Outgoing {
    async fn next(&mut self) -> Option<BatchRequest> {
        loop {
            if !self.has_left_some {
                self.unsent.any().await?;
                self.unanswered.tell_the_rest();
                // Skip the yield for a single caller: it would batch nothing, but still wake the runtime's
                // other threads.
                if !self.unanswered.take_was_alone() || self.unsent.count() > 1 {
                    self.let_others_go_first().await;
                }
            }
            // Move the callers under the queue's lock, so that a reminder finds each one either queued or in
            // flight.
            let made = self.unsent.with_all(|waiting| {
                let (message, callers) = self.numbering.message(waiting);
                self.has_left_some = !waiting.is_empty();
                // All callers may have cancelled their requests.
                (!callers.is_empty()).then(|| self.unanswered.sent(callers).then_some(message))
            });
            if let Some(message) = made {
                return message;
            }
        }
    }

    /// Yields so that other ready callers can queue their requests. The runtime may resume this task after a
    /// few dozen others, before it has run them all, so this yields again as long as the queue grows.
    async fn let_others_go_first(&self) {
        for _ in 0..YIELDS_MAX {
            let before = self.unsent.count();
            tokio::task::yield_now().await;
            if self.unsent.count() == before {
                return;
            }
        }
    }
}

/// Builds messages, and assigns the stream's sequence numbers and group numbers.
#[derive(Default)]
struct Numbering {
    groups: Groups,
    sequence: u64,
}

impl Numbering {
    /// Moves as many queued requests as fit into a message. Also returns their responders, with their
    /// sequence numbers.
    fn message(&mut self, waiting: &mut VecDeque<Waiting>) -> (BatchRequest, Vec<(u64, Told)>) {
        let (mut message, mut callers) = (BatchRequest::default(), Vec::with_capacity(waiting.len()));
        self.groups.make_room();
        let mut bytes = 0;
        while let Some(next) = waiting.front() {
            let size = next.asked.size();
            if bytes > 0 && bytes + size > MESSAGE_BYTES_MAX {
                break;
            }
            let Some(Waiting { asked, trace, timeout, told }) = waiting.pop_front() else { break };
            if told.is_gone() {
                continue;
            }
            bytes += size;
            self.sequence += 1;
            callers.push((self.sequence, told));
            self.add(&mut message, asked, trace.as_ref(), timeout);
        }
        (message, callers)
    }

    fn add(
        &mut self,
        message: &mut BatchRequest,
        asked: Asked,
        trace: Option<&TraceContext>,
        timeout: Duration,
    ) {
        let sequence = self.sequence;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1);
        let traceparent = trace.map(ToString::to_string).unwrap_or_default();
        let tracestate = trace.map(|trace| trace.state().to_owned()).unwrap_or_default();
        match asked {
            Asked::Submit(SubmitRequest { group, command, ticket, idempotency_key, route }) => {
                let group = self.groups.number(group, &mut message.groups);
                message.commands.push(BatchedCommand {
                    sequence,
                    group,
                    command,
                    ticket,
                    timeout_ms,
                    traceparent,
                    tracestate,
                    route,
                    idempotency_key,
                });
            }
            Asked::Query(QueryRequest { group, request, consistency, max_staleness_ms, route }) => {
                let group = self.groups.number(group, &mut message.groups);
                message.queries.push(BatchedQuery {
                    sequence,
                    group,
                    request,
                    consistency,
                    max_staleness_ms,
                    timeout_ms,
                    traceparent,
                    tracestate,
                    route,
                });
            }
        }
    }
}

impl Asked {
    fn size(&self) -> usize {
        let (group, route, bytes) = match self {
            Self::Submit(SubmitRequest { group, command, idempotency_key, route, .. }) => {
                (group, route, command.len() + idempotency_key.len())
            }
            Self::Query(QueryRequest { group, request, route, .. }) => (group, route, request.len()),
        };
        REQUEST_FRAME_BYTES + group.len() + route.as_ref().map_or(0, |route| route.key.len()) + bytes
    }
}

/// The numbers that stand for group names on this stream.
#[derive(Default)]
struct Groups {
    numbers: FxHashMap<String, u32>,
}

impl Groups {
    /// Clears the table if the next message could overflow it. Call this only between messages, because a
    /// number must identify one group throughout a message.
    fn make_room(&mut self) {
        if self.numbers.len() > GROUPS_MAX / 2 {
            // Sending a group's name again is cheap.
            self.numbers.clear();
        }
    }

    /// Returns the group's number. A new number is also added to `announced`, which the message carries.
    fn number(&mut self, group: String, named: &mut Vec<NumberedGroup>) -> u32 {
        if let Some(number) = self.numbers.get(&group) {
            return *number;
        }
        let number = u32::try_from(self.numbers.len()).unwrap_or(u32::MAX);
        named.push(NumberedGroup { number, name: group.clone() });
        self.numbers.insert(group, number);
        number
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::unsent::Requests;
    use futures::{FutureExt, StreamExt};
    use quorate_proto::v1::BatchedAnswer;
    use std::{
        sync::Mutex,
        task::{Context, Wake},
    };
    use tokio::sync::oneshot;

    /// A waker that runs a closure immediately, to simulate another runtime thread preempting the waking one.
    struct Preempting(Mutex<Option<Box<dyn FnOnce() + Send>>>);

    impl Wake for Preempting {
        fn wake(self: Arc<Self>) {
            self.0.lock().expect("no panic").take().expect("woken only once")();
        }
    }

    #[test]
    fn all_callers_that_a_message_answers_are_told_before_the_first_sends_again() {
        let (unsent, unanswered) = (Arc::default(), Arc::<Unanswered>::default());
        let (requests, mut messages) =
            (Requests::of(&unsent), Box::pin(messages(unsent, unanswered.clone())));
        let [(first, mut first_answer), (second, mut second_answer)] = [(); 2].map(|()| oneshot::channel());
        assert!(unanswered.sent(vec![(1, Told::new(first)), (2, Told::new(second))]));
        let (tell, is_second_told) = std::sync::mpsc::channel();
        let asks_again = move || {
            assert!(requests.add(Waiting::of_group(0).0).is_none());
            messages.next().now_or_never();
            tell.send(second_answer.try_recv().is_ok()).expect("the test holds the receiver");
        };
        let waker = Arc::new(Preempting(Mutex::new(Some(Box::new(asks_again))))).into();
        assert!(first_answer.poll_unpin(&mut Context::from_waker(&waker)).is_pending());
        unanswered.tell([1, 2].map(|sequence| BatchedAnswer { sequence, result: None }).into());
        assert_eq!(is_second_told.try_recv(), Ok(true));
    }

    #[test]
    fn a_number_stands_for_one_group_in_a_message_and_never_passes_the_limit() {
        let (mut numbering, mut known) = (Numbering::default(), FxHashMap::default());
        for round in 0..4 {
            let groups = round * GROUPS_MAX..(round + 1) * GROUPS_MAX;
            let (mut waiting, _words): (_, Vec<_>) = groups.map(Waiting::of_group).unzip();
            let mut message = numbering.message(&mut waiting).0;
            while !message.commands.is_empty() {
                for NumberedGroup { number, name } in message.groups {
                    assert!(usize::try_from(number).expect("fits in usize") < GROUPS_MAX);
                    known.insert(number, name);
                }
                for command in message.commands {
                    assert_eq!(known[&command.group], (command.sequence - 1).to_string());
                }
                message = numbering.message(&mut waiting).0;
            }
        }
    }
}
