//! Packs queued requests into the outgoing messages of a batch stream.

use super::{
    CommandOrQuery, QueuedRequest,
    in_flight::{InFlight, Responder},
    send_queue::SendQueue,
};
use futures::{Stream, stream};
use quorate_proto::{
    batch::{GROUPS_MAX, MESSAGE_BYTES_MAX},
    v1::{BatchRequest, BatchedCommand, BatchedQuery, NumberedGroup, QueryRequest, SubmitRequest},
};
use quorate_types::TraceContext;
use rustc_hash::FxHashMap;
use std::{collections::VecDeque, sync::Arc, time::Duration};

/// The fixed overhead, in bytes, that each request adds toward the message size limit. It ensures that a
/// message introduces at most `GROUPS_MAX / 2` new groups.
const REQUEST_OVERHEAD_BYTES: usize = 2 * MESSAGE_BYTES_MAX / GROUPS_MAX;

/// The maximum number of yields before a message is sent, even if more requests keep arriving.
const YIELDS_MAX: usize = 4;

/// Returns the stream of outgoing messages. Each message is built only when the connection is ready to send
/// it.
pub(super) fn messages(
    send_queue: Arc<SendQueue>,
    in_flight: Arc<InFlight>,
) -> impl Stream<Item = BatchRequest> + Send + 'static {
    let outgoing = Outgoing { send_queue, in_flight, builder: MessageBuilder::default(), has_backlog: false };
    let next = async |mut outgoing: Outgoing| outgoing.next().await.map(|message| (message, outgoing));
    stream::unfold(outgoing, next)
}

struct Outgoing {
    send_queue: Arc<SendQueue>,
    in_flight: Arc<InFlight>,
    builder: MessageBuilder,
    /// Whether the previous message was full, so that requests remain in the queue.
    has_backlog: bool,
}

impl Outgoing {
    async fn next(&mut self) -> Option<BatchRequest> {
        loop {
            if !self.has_backlog {
                self.send_queue.wait_nonempty().await?;
                self.in_flight.deliver_remaining();
                // Skip the yield for a single caller: it would batch nothing, but still wake the runtime's
                // other threads.
                if !self.in_flight.take_single_caller_hint() || self.send_queue.count() > 1 {
                    self.yield_to_callers().await;
                }
            }
            // Move the requests to `in_flight` under the queue's lock, so that the shared timer cannot miss a
            // caller when it fires.
            let built = self.send_queue.with_all(|queued| {
                let (message, responders) = self.builder.build(queued);
                self.has_backlog = !queued.is_empty();
                // All callers may have cancelled their requests.
                (!responders.is_empty()).then(|| self.in_flight.register(responders).then_some(message))
            });
            if let Some(message) = built {
                return message;
            }
        }
    }

    /// Yields so that other ready callers can queue their requests. The runtime may resume this task after a
    /// few dozen others, before it has run them all, so this yields again as long as the queue grows.
    async fn yield_to_callers(&self) {
        for _ in 0..YIELDS_MAX {
            let before = self.send_queue.count();
            tokio::task::yield_now().await;
            if self.send_queue.count() == before {
                return;
            }
        }
    }
}

/// Builds messages, and assigns the stream's sequence numbers and group numbers.
#[derive(Default)]
struct MessageBuilder {
    groups: GroupNumbers,
    sequence: u64,
}

impl MessageBuilder {
    /// Moves as many queued requests as fit into a message. Also returns their responders, with their
    /// sequence numbers.
    fn build(&mut self, queued: &mut VecDeque<QueuedRequest>) -> (BatchRequest, Vec<(u64, Responder)>) {
        let (mut message, mut responders) = (BatchRequest::default(), Vec::with_capacity(queued.len()));
        self.groups.clear_if_half_full();
        let mut bytes = 0;
        while let Some(next) = queued.front() {
            let size = next.request.size();
            if bytes > 0 && bytes + size > MESSAGE_BYTES_MAX {
                break;
            }
            let Some(QueuedRequest { request, trace, timeout, responder }) = queued.pop_front() else {
                break;
            };
            if responder.is_closed() {
                continue;
            }
            bytes += size;
            self.sequence += 1;
            responders.push((self.sequence, responder));
            self.add(&mut message, request, trace.as_ref(), timeout);
        }
        (message, responders)
    }

    fn add(
        &mut self,
        message: &mut BatchRequest,
        command_or_query: CommandOrQuery,
        trace: Option<&TraceContext>,
        timeout: Duration,
    ) {
        let sequence = self.sequence;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1);
        let traceparent = trace.map_or_default(ToString::to_string);
        let tracestate = trace.map_or_default(|trace| trace.state().to_owned());
        match command_or_query {
            CommandOrQuery::Submit(SubmitRequest { group, command, ticket, idempotency_key, route }) => {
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
            CommandOrQuery::Query(QueryRequest { group, request, consistency, max_staleness_ms, route }) => {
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

impl CommandOrQuery {
    fn size(&self) -> usize {
        let (group, route, bytes) = match self {
            Self::Submit(SubmitRequest { group, command, idempotency_key, route, .. }) => {
                (group, route, command.len() + idempotency_key.len())
            }
            Self::Query(QueryRequest { group, request, route, .. }) => (group, route, request.len()),
        };
        REQUEST_OVERHEAD_BYTES + group.len() + route.as_ref().map_or(0, |route| route.key.len()) + bytes
    }
}

/// The numbers that stand for group names on this stream.
#[derive(Default)]
struct GroupNumbers {
    numbers: FxHashMap<String, u32>,
}

impl GroupNumbers {
    /// Clears the table if the next message could overflow it. Call this only between messages, because a
    /// number must identify one group throughout a message.
    fn clear_if_half_full(&mut self) {
        if self.numbers.len() > GROUPS_MAX / 2 {
            // Sending a group's name again is cheap.
            self.numbers.clear();
        }
    }

    /// Returns the group's number. A new number is also added to `announced`, which the message carries.
    fn number(&mut self, group: String, announced: &mut Vec<NumberedGroup>) -> u32 {
        if let Some(number) = self.numbers.get(&group) {
            return *number;
        }
        let number = u32::try_from(self.numbers.len()).unwrap_or(u32::MAX);
        announced.push(NumberedGroup { number, name: group.clone() });
        self.numbers.insert(group, number);
        number
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::send_queue::RequestSender;
    use futures::{FutureExt, StreamExt};
    use quorate_proto::v1::BatchedAnswer;
    use std::{
        sync::Mutex,
        task::{Context, Wake},
    };
    use tokio::sync::oneshot;

    /// A waker that runs a closure immediately, to simulate another runtime thread preempting the waking one.
    struct PreemptingWaker(Mutex<Option<Box<dyn FnOnce() + Send>>>);

    impl Wake for PreemptingWaker {
        fn wake(self: Arc<Self>) {
            self.0.lock().expect("no panic").take().expect("woken only once")();
        }
    }

    #[test]
    fn all_answers_in_batch_are_delivered_before_first_callers_next_request_is_sent() {
        let (send_queue, in_flight) = (Arc::default(), Arc::<InFlight>::default());
        let (requests, mut messages) =
            (RequestSender::new(&send_queue), Box::pin(messages(send_queue, in_flight.clone())));
        let [(first, mut first_answer), (second, mut second_answer)] = [(); 2].map(|()| oneshot::channel());
        assert!(in_flight.register(vec![(1, Responder::new(first)), (2, Responder::new(second))]));
        let (result_sender, is_second_answered) = std::sync::mpsc::channel();
        let send_again = move || {
            assert!(requests.add(QueuedRequest::for_group(0).0).is_none());
            messages.next().now_or_never();
            result_sender.send(second_answer.try_recv().is_ok()).expect("the test holds the receiver");
        };
        let waker = Arc::new(PreemptingWaker(Mutex::new(Some(Box::new(send_again))))).into();
        assert!(first_answer.poll_unpin(&mut Context::from_waker(&waker)).is_pending());
        in_flight.deliver([1, 2].map(|sequence| BatchedAnswer { sequence, result: None }).into());
        assert_eq!(is_second_answered.try_recv(), Ok(true));
    }

    #[test]
    fn numeric_aliases_for_group_names_are_unambiguous_and_bounded() {
        let (mut builder, mut known) = (MessageBuilder::default(), FxHashMap::default());
        for round in 0..4 {
            let groups = round * GROUPS_MAX..(round + 1) * GROUPS_MAX;
            let (mut queued, _receivers): (_, Vec<_>) = groups.map(QueuedRequest::for_group).unzip();
            let mut message = builder.build(&mut queued).0;
            while !message.commands.is_empty() {
                for NumberedGroup { number, name } in message.groups {
                    assert!(usize::try_from(number).expect("fits in usize") < GROUPS_MAX);
                    known.insert(number, name);
                }
                for command in message.commands {
                    assert_eq!(known[&command.group], (command.sequence - 1).to_string());
                }
                message = builder.build(&mut queued).0;
            }
        }
    }
}
