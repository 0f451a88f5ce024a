//! The messages of a stream.

use super::{
    Asked, Waiting,
    unanswered::{Told, Unanswered},
};
use futures::{Stream, stream};
use quorate_proto::{
    batch::{GROUPS_MAX, MESSAGE_BYTES_MAX},
    v1::{BatchRequest, BatchedCommand, BatchedQuery, NumberedGroup, QueryRequest, SubmitRequest},
};
use quorate_types::TraceContext;
use rustc_hash::FxHashMap;
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// The least that a request counts for. No message names more new groups than half of those that may have a
/// number.
const REQUEST_FRAME_BYTES: usize = 2 * MESSAGE_BYTES_MAX / GROUPS_MAX;

/// How often other tasks go first before a message is sent, however many callers keep coming.
const YIELDS_MAX: usize = 4;

/// What callers ask, as messages. The next one is made when the connection takes it.
pub(super) fn messages(
    requests: mpsc::UnboundedReceiver<Waiting>,
    unanswered: Arc<Unanswered>,
) -> impl Stream<Item = BatchRequest> + Send + 'static {
    let outgoing =
        Outgoing { requests, unanswered, waiting: VecDeque::new(), groups: Groups::default(), sequence: 0 };
    let next = async |mut outgoing: Outgoing| outgoing.next().await.map(|message| (message, outgoing));
    stream::unfold(outgoing, next)
}

struct Outgoing {
    requests: mpsc::UnboundedReceiver<Waiting>,
    unanswered: Arc<Unanswered>,
    /// What the last message had no room for.
    waiting: VecDeque<Waiting>,
    groups: Groups,
    sequence: u64,
}

impl Outgoing {
    async fn next(&mut self) -> Option<BatchRequest> {
        loop {
            if self.waiting.is_empty() {
                self.waiting.push_back(self.requests.recv().await?);
                self.unanswered.tell_the_rest();
                // To let nobody go first would wake the runtime's other threads all the same.
                if !self.unanswered.take_was_alone() || !self.requests.is_empty() {
                    self.let_others_go_first().await;
                }
            }
            while let Ok(waiting) = self.requests.try_recv() {
                self.waiting.push_back(waiting);
            }
            let (message, callers) = self.message();
            // All of them may have gone.
            if !callers.is_empty() {
                return self.unanswered.sent(callers).then_some(message);
            }
        }
    }

    /// Lets callers that are ready ask, too. The runtime comes back here after some dozen tasks, whether or not it has
    /// run all: so it is let go on as long as that brings more.
    async fn let_others_go_first(&self) {
        for _ in 0..YIELDS_MAX {
            let before = self.requests.len();
            tokio::task::yield_now().await;
            if self.requests.len() == before {
                return;
            }
        }
    }

    /// As much of what waits as fits into a message, and who has asked it.
    fn message(&mut self) -> (BatchRequest, Vec<(u64, Told)>) {
        let (mut message, mut callers) = (BatchRequest::default(), Vec::new());
        self.groups.make_room();
        let mut bytes = 0;
        while let Some(next) = self.waiting.front() {
            let size = next.asked.size();
            if bytes > 0 && bytes + size > MESSAGE_BYTES_MAX {
                break;
            }
            let Some(Waiting { asked, trace, timeout, told }) = self.waiting.pop_front() else { break };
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
            Asked::Submit(SubmitRequest { group, command, ticket }) => {
                let group = self.groups.number(group, &mut message.groups);
                message.commands.push(BatchedCommand {
                    sequence,
                    group,
                    command,
                    ticket,
                    timeout_ms,
                    traceparent,
                    tracestate,
                });
            }
            Asked::Query(QueryRequest { group, request, consistency, max_staleness_ms }) => {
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
                });
            }
        }
    }
}

impl Asked {
    fn size(&self) -> usize {
        let (group, bytes) = match self {
            Self::Submit(SubmitRequest { group, command, .. }) => (group, command),
            Self::Query(QueryRequest { group, request, .. }) => (group, request),
        };
        REQUEST_FRAME_BYTES + group.len() + bytes.len()
    }
}

/// The numbers that groups have in this stream.
#[derive(Default)]
struct Groups {
    numbers: FxHashMap<String, u32>,
}

impl Groups {
    /// Before a message: a number must not change its group within one.
    fn make_room(&mut self) {
        if self.numbers.len() > GROUPS_MAX / 2 {
            // Naming a group again costs little.
            self.numbers.clear();
        }
    }

    /// The number of a group, which is named if it is new.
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
    use futures::{FutureExt, StreamExt};
    use quorate_proto::v1::BatchedAnswer;
    use std::{
        sync::Mutex,
        task::{Context, Wake},
    };
    use tokio::sync::oneshot;

    /// What a message holds that asks something of each of these groups.
    fn message(outgoing: &mut Outgoing, groups: std::ops::Range<usize>) -> BatchRequest {
        for group in groups {
            let (reply, answer) = oneshot::channel();
            let asked = SubmitRequest { group: group.to_string(), ..SubmitRequest::default() };
            let (asked, timeout) = (Asked::Submit(asked), Duration::ZERO);
            outgoing.waiting.push_back(Waiting { asked, trace: None, timeout, told: Told::new(reply) });
            // The caller waits as long as the test runs.
            std::mem::forget(answer);
        }
        outgoing.message().0
    }

    /// A waker that takes the core from whoever wakes it, as another thread of the runtime may.
    struct Preempting(Mutex<Option<Box<dyn FnOnce() + Send>>>);

    impl Wake for Preempting {
        fn wake(self: Arc<Self>) {
            self.0.lock().expect("no panic").take().expect("it is woken once")();
        }
    }

    #[test]
    fn all_callers_that_a_message_answers_are_told_before_the_first_sends_again() {
        let ((ask, requests), unanswered) = (mpsc::unbounded_channel(), Arc::<Unanswered>::default());
        let mut messages = Box::pin(messages(requests, unanswered.clone()));
        let [(first, mut first_answer), (second, mut second_answer)] = [(); 2].map(|()| oneshot::channel());
        assert!(unanswered.sent(vec![(1, Told::new(first)), (2, Told::new(second))]));
        let (tell, is_second_told) = std::sync::mpsc::channel();
        let asks_again = move || {
            let (asked, told) = (Asked::Query(QueryRequest::default()), Told::new(oneshot::channel().0));
            ask.send(Waiting { asked, trace: None, timeout: Duration::ZERO, told }).expect("it is open");
            messages.next().now_or_never();
            tell.send(second_answer.try_recv().is_ok()).expect("the test listens");
        };
        let waker = Arc::new(Preempting(Mutex::new(Some(Box::new(asks_again))))).into();
        assert!(first_answer.poll_unpin(&mut Context::from_waker(&waker)).is_pending());
        unanswered.tell([1, 2].map(|sequence| BatchedAnswer { sequence, result: None }).into());
        assert_eq!(is_second_told.try_recv(), Ok(true));
    }

    #[test]
    fn a_number_stands_for_one_group_in_a_message_and_never_passes_the_limit() {
        let (_, requests) = mpsc::unbounded_channel();
        let mut outgoing = Outgoing {
            requests,
            unanswered: Arc::default(),
            waiting: VecDeque::new(),
            groups: Groups::default(),
            sequence: 0,
        };
        let mut known = FxHashMap::default();
        for round in 0..4 {
            let mut message = message(&mut outgoing, round * GROUPS_MAX..(round + 1) * GROUPS_MAX);
            while !message.commands.is_empty() {
                for NumberedGroup { number, name } in message.groups {
                    assert!(usize::try_from(number).expect("small") < GROUPS_MAX);
                    known.insert(number, name);
                }
                for command in message.commands {
                    assert_eq!(known[&command.group], (command.sequence - 1).to_string());
                }
                message = outgoing.message().0;
            }
        }
    }
}
