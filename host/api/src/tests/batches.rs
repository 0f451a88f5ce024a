//! Tests of the `Batch` stream, over a real connection.

use super::{
    authorization::with_token,
    test_server::{TestServer, serve},
};
use bytes::Bytes;
use futures::StreamExt;
use quorate_proto::{
    batch::UNANSWERED_MAX,
    reason,
    v1::{self, batched_answer::Result as Answer, commands_client::CommandsClient, outcome},
};
use std::collections::BTreeMap;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};
use tonic_types::StatusExt;

pub(super) struct BatchClient {
    requests: mpsc::UnboundedSender<v1::BatchRequest>,
    answers: Streaming<v1::BatchResponse>,
}

impl BatchClient {
    async fn connect(server: &TestServer) -> Self {
        Self::open(server, "").await.expect("a stream")
    }

    /// Opens a stream with this token.
    pub(super) async fn open(server: &TestServer, token: &str) -> Result<Self, Status> {
        let (requests, stream) = mpsc::unbounded_channel();
        let mut client = CommandsClient::new(server.channel.clone());
        let answers = client.batch(with_token(UnboundedReceiverStream::new(stream), token)).await?;
        Ok(Self { requests, answers: answers.into_inner() })
    }

    pub(super) fn send(
        &self,
        groups: &[(u32, &str)],
        commands: impl IntoIterator<Item = v1::BatchedCommand>,
    ) {
        let named = |&(number, name): &(u32, &str)| v1::NumberedGroup { number, name: name.to_owned() };
        let groups = groups.iter().map(named).collect();
        let request =
            v1::BatchRequest { groups, commands: commands.into_iter().collect(), queries: Vec::new() };
        self.requests.send(request).expect("the stream is open");
    }

    pub(super) fn send_query(&self, query: v1::BatchedQuery) {
        let request = v1::BatchRequest { queries: vec![query], ..Default::default() };
        self.requests.send(request).expect("the stream is open");
    }

    /// Receives `count` answers, and returns each reply or failure reason by sequence number.
    pub(super) async fn answers(&mut self, count: usize) -> BTreeMap<u64, String> {
        let mut answers = BTreeMap::new();
        while answers.len() < count {
            let message = self.answers.message().await.expect("no error").expect("another message");
            assert!(!message.answers.is_empty());
            for answer in message.answers {
                let before = answers.insert(answer.sequence, reply_or_reason(answer));
                assert_eq!(before, None, "each request is answered once");
            }
        }
        answers
    }

    /// Expects the node to end the stream with an error, and returns it.
    pub(super) async fn final_error(mut self) -> Status {
        self.answers.message().await.expect_err("the stream ends with an error")
    }

    pub(super) async fn close(mut self) -> Result<(), Status> {
        drop(self.requests);
        assert_eq!(self.answers.message().await?, None);
        Ok(())
    }
}

fn reply_or_reason(answer: v1::BatchedAnswer) -> String {
    let outcome = match answer.result.expect("a result") {
        Answer::Applied(applied) => applied.outcome,
        Answer::Queried(queried) => queried.outcome,
        Answer::Failure(failure) => return failure.reason,
    };
    match outcome.and_then(|outcome| outcome.result) {
        Some(outcome::Result::Reply(reply)) => String::from_utf8(reply.to_vec()).expect("text"),
        other => panic!("{other:?}"),
    }
}

pub(super) fn command(sequence: u64, group: u32, command: impl Into<Bytes>) -> v1::BatchedCommand {
    v1::BatchedCommand { sequence, group, command: command.into(), ..Default::default() }
}

fn expected(answers: &[(u64, &str)]) -> BTreeMap<u64, String> {
    answers.iter().map(|&(sequence, text)| (sequence, text.to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_command_and_query_gets_its_own_answer() {
    let server = serve(&["acme/one", "acme/two"]).await;
    let mut client = BatchClient::connect(&server).await;
    let groups = [(0, "acme/one"), (1, "acme/two"), (2, "acme/nowhere"), (3, "no name")];
    let too_large = vec![7; 1024 * 1024 + 1];
    let unnumbered = v1::Ticket { session: None, sequence: 0, answered_below: 0 };
    let commands = [
        command(10, 0, "a"),
        command(11, 1, "b"),
        command(12, 2, "c"),
        command(13, 3, "d"),
        command(14, 9, "e"),
        command(15, 0, too_large),
        v1::BatchedCommand { ticket: Some(unnumbered), ..command(16, 0, "f") },
        command(17, 0, "g"),
    ];
    client.send(&groups, commands);
    let query = v1::BatchedQuery { sequence: 18, group: 1, request: "h".into(), ..Default::default() };
    let queries = vec![query.clone(), v1::BatchedQuery { sequence: 19, consistency: 99, ..query }];
    client.requests.send(v1::BatchRequest { queries, ..Default::default() }).expect("the stream is open");
    let answers = client.answers(10).await;
    assert_eq!(
        answers,
        expected(&[
            (10, "a"),
            (11, "b"),
            (12, reason::GROUP_NOT_FOUND),
            (13, reason::INVALID_NAME),
            (14, reason::INVALID_ARGUMENT),
            (15, reason::COMMAND_TOO_LARGE),
            (16, reason::INVALID_ARGUMENT),
            (17, "g"),
            (18, "h"),
            (19, reason::INVALID_ARGUMENT),
        ])
    );
    client.close().await.expect("the stream ends cleanly");
}

#[tokio::test(flavor = "multi_thread")]
async fn redefined_numeric_group_alias_refers_to_its_latest_group_name() {
    let server = serve(&["acme/one"]).await;
    let mut client = BatchClient::connect(&server).await;
    client.send(&[(7, "acme/nowhere")], [command(1, 7, "a")]);
    client.send(&[(7, "acme/one")], [command(2, 7, "b")]);
    assert_eq!(client.answers(2).await, expected(&[(1, reason::GROUP_NOT_FOUND), (2, "b")]));
    client.close().await.expect("the stream ends cleanly");
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_beyond_stream_capacity_are_refused() {
    const EXCESS: usize = 10;
    let server = serve(&["acme/one"]).await;
    let mut client = BatchClient::connect(&server).await;
    let all = UNANSWERED_MAX + EXCESS;
    client.send(&[(0, "acme/one")], (0..).take(all).map(|sequence| command(sequence, 0, "a")));
    let answers = client.answers(all).await;
    let refused = answers.values().filter(|text| *text == reason::OVERLOADED).count();
    let applied = answers.values().filter(|text| *text == "a").count();
    assert_eq!((refused, applied), (EXCESS, UNANSWERED_MAX));
    client.send(&[], [command(1, 0, "again")]);
    assert_eq!(client.answers(1).await, expected(&[(1, "again")]));
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_ends_the_stream_with_a_reason() {
    let server = serve(&["acme/one"]).await;
    let mut client = BatchClient::connect(&server).await;
    client.send(&[(0, "acme/one")], [command(1, 0, "a")]);
    client.answers(1).await;
    server.stop.cancel();
    let status = client.answers.message().await.expect_err("the stream ends with an error");
    assert_eq!(status.get_details_error_info().expect("an ErrorInfo").reason, reason::SHUTTING_DOWN);
}

/// Sends each command in its own frame, as the client libraries of other languages do.
#[tokio::test(flavor = "multi_thread")]
async fn fast_writer_gets_backpressure_instead_of_disconnect() {
    const COMMANDS: u64 = 25_000;
    let server = serve(&["acme/one"]).await;
    let requests = futures::stream::iter(0..COMMANDS).then(|sequence| async move {
        tokio::task::yield_now().await;
        let group = if sequence == 0 { "acme/one".to_owned() } else { String::new() };
        v1::SubmitStreamRequest { group, sequence, command: "a".into(), ..Default::default() }
    });
    let mut client = CommandsClient::new(server.channel.clone());
    let mut answers = client.submit_stream(requests).await.expect("a stream").into_inner();
    for sequence in 0..COMMANDS {
        let answer = answers.message().await.expect("the stream is not reset").expect("another response");
        assert_eq!(answer.sequence, sequence);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn batched_queries_get_individual_answers() {
    const QUERIES: u64 = 200;
    const TOO_LARGE: [u64; 3] = [0, 70, 71];
    let server = serve(&["acme/one"]).await;
    let mut client = BatchClient::connect(&server).await;
    client.send(&[(0, "acme/one")], [command(QUERIES, 0, "a")]);
    client.answers(1).await;
    let query = |sequence: u64| {
        let bytes = if TOO_LARGE.contains(&sequence) {
            vec![7; 1024 * 1024 + 1]
        } else {
            sequence.to_string().into()
        };
        v1::BatchedQuery { sequence, request: bytes.into(), ..Default::default() }
    };
    let queries = (0..QUERIES).map(query).collect();
    client.requests.send(v1::BatchRequest { queries, ..Default::default() }).expect("the stream is open");
    let expected_answer = |sequence: u64| {
        let expected_answer = if TOO_LARGE.contains(&sequence) {
            reason::REQUEST_TOO_LARGE.into()
        } else {
            sequence.to_string()
        };
        (sequence, expected_answer)
    };
    let expected: BTreeMap<_, _> = (0..QUERIES).map(expected_answer).collect();
    assert_eq!(client.answers(expected.len()).await, expected);
    client.close().await.expect("the stream ends cleanly");
}
