//! Tests of `SubmitStream`, against a fake group whose replies and timing the test controls.

use crate::{
    ApiError,
    gate::ShutdownGate,
    submit_stream::{self, GroupResolver, StreamCommand, Submitter},
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use quorate_consensus::Command;
use quorate_proto::{
    reason,
    v1::{SubmitStreamRequest, SubmitStreamResponse, submit_stream_response::Result as Answer},
};
use quorate_replica::ports::Outcome;
use quorate_runtime::{AppliedCommand, RequestError};
use quorate_types::{GroupId, GroupName, Position};
use std::{
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard},
    task::Poll,
    time::Duration,
};
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;
use tonic_types::StatusExt;

/// A fake of the group `acme/there`, which records each command and echoes it.
#[derive(Clone, Default)]
struct FakeGroup {
    accepted: Arc<Mutex<Vec<Bytes>>>,
    /// The number of commands in each submitted batch.
    batch_sizes: Arc<Mutex<Vec<usize>>>,
    release: Arc<Notify>,
}

/// One stream's handle to the fake group.
struct FakeSubmitter {
    group: FakeGroup,
    unanswered: FuturesUnordered<BoxFuture<'static, submit_stream::Outcome>>,
}

impl Submitter for FakeSubmitter {
    fn submit_batch(&mut self, commands: Vec<StreamCommand>) -> Vec<submit_stream::Outcome> {
        self.group.batch_sizes.lock().expect("the lock is not poisoned").push(commands.len());
        let mut refused: Vec<submit_stream::Outcome> = Vec::new();
        for StreamCommand { offset, command, .. } in commands {
            let Command::Apply { bytes, .. } = command else { panic!("these tests use no sessions") };
            // Like a real group, refuse the rest of the batch once the inbox is full.
            let is_full = refused
                .iter()
                .any(|(_, outcome)| outcome.as_ref().is_err_and(|error| !error.is_invalid_request()));
            let (group, bytes) = (self.group.clone(), if is_full { Bytes::from("full") } else { bytes });
            let mut outcome =
                async move { (offset, group.submit(bytes).await.map_err(ApiError::from)) }.boxed();
            match (&mut outcome).now_or_never() {
                Some(outcome) => refused.push(outcome),
                None => self.unanswered.push(outcome),
            }
        }
        refused
    }

    fn outcomes(&mut self) -> BoxFuture<'_, Vec<submit_stream::Outcome>> {
        self.unanswered.next().map(Vec::from_iter).boxed()
    }
}

impl FakeGroup {
    /// Returns the commands that the group accepted, in order.
    fn accepted(&self) -> MutexGuard<'_, Vec<Bytes>> {
        self.accepted.lock().expect("the lock is not poisoned")
    }

    /// Answers the pending `hold…` commands.
    fn release_held(&self) {
        self.release.notify_waiters();
    }

    fn into_resolver(self) -> GroupResolver {
        Box::new(move |name: GroupName| {
            let submit: Box<dyn Submitter> =
                Box::new(FakeSubmitter { group: self, unanswered: FuturesUnordered::new() });
            let found = match name.name() {
                "there" => Ok(submit),
                _ => Err(ApiError::from(RequestError::GroupNotFound { name: name.to_string() })),
            };
            std::future::ready(found).boxed()
        })
    }

    /// Runs a command according to its text: `hold…` waits for `release_held`, `full` and `large` are refused
    /// immediately, and `…lost` is accepted but ends with an unknown outcome.
    async fn submit(&self, command: Bytes) -> Result<AppliedCommand, RequestError> {
        let group = GroupId(7);
        match &command[..] {
            b"full" => return Err(RequestError::Overloaded { queue: "the inbox" }),
            b"large" => return Err(RequestError::CommandTooLarge { group, bytes: 2, bytes_max: 1 }),
            _ => self.accepted().push(command.clone()),
        }
        if command.starts_with(b"hold") {
            self.release.notified().await;
        } else {
            // Like a real group, never answer in the poll that submits the command.
            tokio::task::yield_now().await;
        }
        if command.ends_with(b"lost") {
            return Err(RequestError::OutcomeUnknown { group, detail: "it was lost" });
        }
        let (position, outcome) = (Position::default(), Outcome::Reply(command));
        Ok(AppliedCommand { position, outcome, fuel: 5, is_duplicate: false })
    }
}

struct Client {
    group: FakeGroup,
    requests: Option<mpsc::UnboundedSender<Result<SubmitStreamRequest, Status>>>,
    responses: submit_stream::Responses,
    gate: ShutdownGate,
    sequence: u64,
}

impl Client {
    fn connect(in_flight_max: usize) -> Self {
        let (group, gate) = (FakeGroup::default(), ShutdownGate::default());
        let (requests, stream) = mpsc::unbounded_channel();
        let stream = UnboundedReceiverStream::new(stream);
        let responses =
            submit_stream::start(group.clone().into_resolver(), in_flight_max, &gate, stream).expect("open");
        Self { group, requests: Some(requests), responses, gate, sequence: 0 }
    }

    fn send(&mut self, command: &str) {
        self.send_to("acme/there", command);
    }

    fn send_to(&mut self, group: &str, command: &str) {
        self.sequence += 1;
        let request = SubmitStreamRequest {
            group: group.to_owned(),
            sequence: self.sequence,
            command: Bytes::copy_from_slice(command.as_bytes()),
            ..Default::default()
        };
        self.requests.as_ref().expect("open").send(Ok(request)).expect("the stream is read");
    }

    /// Closes the request stream and reads the remaining responses. Returns the sequence number and the reply
    /// or error reason of each, and the stream's final status.
    async fn finish(&mut self) -> (Vec<(u64, String)>, Result<(), Status>) {
        self.requests = None;
        let mut answers = Vec::new();
        loop {
            match self.responses.next().await {
                Some(Ok(answer)) => answers.push(summarize(answer)),
                Some(Err(status)) => return (answers, Err(status)),
                None => return (answers, Ok(())),
            }
        }
    }

    /// Yields until the group has accepted `count` commands, and checks that no more follow.
    async fn wait_until_accepted(&self, count: usize) {
        while self.group.accepted().len() < count {
            tokio::task::yield_now().await;
        }
        for _ in 0..20 {
            tokio::task::yield_now().await;
        }
        assert_eq!(self.group.accepted().len(), count);
    }
}

fn summarize(answer: SubmitStreamResponse) -> (u64, String) {
    use quorate_proto::v1::outcome::Result as Outcome;
    let text = match answer.result.expect("a result") {
        Answer::Applied(applied) => match applied.outcome.and_then(|outcome| outcome.result) {
            Some(Outcome::Reply(reply)) => String::from_utf8(reply.to_vec()).expect("text"),
            other => format!("{other:?}"),
        },
        Answer::Failure(failure) => failure.reason,
    };
    (answer.sequence, text)
}

fn expected(answers: &[(u64, &str)]) -> Vec<(u64, String)> {
    answers.iter().map(|&(sequence, text)| (sequence, text.to_owned())).collect()
}

#[tokio::test]
async fn commands_are_pipelined_and_answered_in_order() {
    let mut client = Client::connect(10);
    for command in ["hold a", "b", "c"] {
        client.send(command);
    }
    client.wait_until_accepted(3).await;
    client.group.release_held();
    let (answers, end) = client.finish().await;
    assert!(end.is_ok());
    assert_eq!(answers, expected(&[(1, "hold a"), (2, "b"), (3, "c")]));
    assert_eq!(*client.group.accepted(), ["hold a", "b", "c"]);
    assert_eq!(
        *client.group.batch_sizes.lock().expect("the lock is not poisoned"),
        [3],
        "queued commands are submitted as one batch"
    );
}

#[tokio::test]
async fn in_flight_limit_is_enforced() {
    let mut client = Client::connect(2);
    for command in ["hold 1", "hold 2", "hold 3"] {
        client.send(command);
    }
    client.wait_until_accepted(2).await;
    client.group.release_held();
    client.wait_until_accepted(3).await;
    client.group.release_held();
    assert_eq!(client.finish().await.0.len(), 3);
}

#[tokio::test]
async fn commands_after_a_refusal_are_not_submitted() {
    let mut client = Client::connect(10);
    for command in ["a", "full", "b", "c"] {
        client.send(command);
    }
    let (answers, end) = client.finish().await;
    assert!(end.is_ok());
    let skipped = reason::BEHIND_FAILURE;
    assert_eq!(answers, expected(&[(1, "a"), (2, reason::OVERLOADED), (3, skipped), (4, skipped)]));
    assert_eq!(*client.group.accepted(), ["a"]);
}

#[tokio::test]
async fn after_one_command_fails_in_flight_commands_are_answered_and_no_more_are_submitted() {
    let mut client = Client::connect(2);
    for command in ["hold lost", "hold b", "c"] {
        client.send(command);
    }
    client.wait_until_accepted(2).await;
    client.group.release_held();
    let (answers, _) = client.finish().await;
    assert_eq!(
        answers,
        expected(&[(1, reason::OUTCOME_UNKNOWN), (2, "hold b"), (3, reason::BEHIND_FAILURE)])
    );
    assert_eq!(*client.group.accepted(), ["hold lost", "hold b"]);
}

#[tokio::test]
async fn invalid_command_does_not_block_later_ones() {
    let mut client = Client::connect(10);
    client.send("large");
    client.send_to("acme/other", "a");
    client.send_to("", "b");
    let (answers, _) = client.finish().await;
    assert_eq!(answers, expected(&[(1, reason::COMMAND_TOO_LARGE), (2, reason::INVALID_ARGUMENT), (3, "b")]));
}

#[tokio::test]
async fn unknown_group_ends_stream_with_not_found() {
    let mut client = Client::connect(10);
    client.send_to("acme/nowhere", "a");
    let (answers, end) = client.finish().await;
    assert!(answers.is_empty());
    let info = end.expect_err("the stream fails").get_details_error_info().expect("an ErrorInfo");
    assert_eq!(info.reason, reason::GROUP_NOT_FOUND);
}

#[tokio::test]
async fn submitted_commands_are_answered_before_broken_request_stream_ends_with_error() {
    let mut client = Client::connect(10);
    client.send("hold a");
    client.wait_until_accepted(1).await;
    let broken = Err(Status::data_loss("torn"));
    client.requests.as_ref().expect("open").send(broken).expect("the stream is read");
    client.group.release_held();
    let (answers, end) = client.finish().await;
    assert_eq!(answers, expected(&[(1, "hold a")]));
    assert_eq!(end.expect_err("broken").message(), "torn");
}

#[tokio::test]
async fn shutdown_answers_in_flight_commands_then_ends_stream() {
    let mut client = Client::connect(10);
    client.send("hold a");
    client.wait_until_accepted(1).await;
    client.gate.close();
    client.group.release_held();
    let requests = client.requests.take();
    let (answers, end) = client.finish().await;
    drop(requests);
    assert_eq!(answers, expected(&[(1, "hold a")]));
    let info = end.expect_err("the stream fails").get_details_error_info().expect("an ErrorInfo");
    assert_eq!(info.reason, reason::SHUTTING_DOWN);
    assert!(client.gate.drain(Duration::from_secs(60)).await);
    assert!(client.gate.enter().is_err());
}

#[tokio::test]
async fn unread_responses_do_not_block_shutdown() {
    /// The number of responses that a stream buffers while the client does not read.
    const RESPONSE_BUFFER: usize = 256;
    let mut client = Client::connect(10);
    (0..2 * RESPONSE_BUFFER).for_each(|_| client.send("a"));
    while client.group.accepted().len() <= RESPONSE_BUFFER {
        tokio::task::yield_now().await;
    }
    client.gate.close();
    assert!(
        client.gate.drain(Duration::from_secs(60)).await,
        "the stream is still blocked on its full response buffer"
    );
}

#[tokio::test]
async fn client_disconnect_ends_stream() {
    let mut client = Client::connect(10);
    client.send("hold a");
    client.wait_until_accepted(1).await;
    drop(client.responses);
    let requests = client.requests.take().expect("open");
    poll_fn(|context| {
        let mut closed = Box::pin(requests.closed());
        match closed.as_mut().poll(context) {
            Poll::Ready(()) => Poll::Ready(()),
            Poll::Pending => {
                context.waker().wake_by_ref();
                Poll::Pending
            }
        }
    })
    .await;
}
