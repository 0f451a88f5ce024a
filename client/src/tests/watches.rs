//! Tests of `Client::watch`: delivery, resumption with a new token, and termination.

use super::support::{FakeNode, FakeResponseStream, GROUP, client, node_error, wait_for};
use crate::{Event, Position, Watched, reason};
use quorate_proto::v1::{EventsMissed, WatchRequest, WatchResponse, WatchStarted, watch_response::Message};
use std::sync::mpsc;
use tonic::{Code, Status};

fn event(topic: &str) -> Event {
    Event { topic: topic.to_owned(), ..Event::default() }
}

pub(super) fn watch_stream(messages: Vec<Result<Message, Status>>) -> FakeResponseStream<WatchResponse> {
    let responses =
        messages.into_iter().map(|message| message.map(|message| WatchResponse { message: Some(message) }));
    Box::pin(futures::stream::iter(responses))
}

fn started() -> Result<Message, Status> {
    Ok(Message::Started(WatchStarted::default()))
}

#[tokio::test]
async fn watch_delivers_events_gaps_and_final_error_in_order() {
    let node = FakeNode::start().await;
    let (sender, received) = mpsc::channel();
    node.watch.respond_with(move |request| {
        sender.send(request).expect("open");
        Ok(watch_stream(vec![
            started(),
            Ok(Message::Event(event("one"))),
            Ok(Message::Missed(EventsMissed { count: 3 })),
            Ok(Message::Event(event("two"))),
            Err(node_error(Code::Unavailable, reason::SHUTTING_DOWN, &[])),
        ]))
    });
    let mut watch = client([&node]).watch(GROUP, ["one", "two"]).await.expect("started");
    assert_eq!(
        received.try_recv(),
        Ok((
            WatchRequest {
                group: GROUP.to_owned(),
                topics: vec!["one".to_owned(), "two".to_owned()],
                ..WatchRequest::default()
            },
            // No timeout is set, because it would apply to the whole watch rather than only its start.
            [None, None]
        ))
    );
    assert_eq!(watch.next().await, Some(Ok(Watched::Event(event("one")))));
    assert_eq!(watch.next().await, Some(Ok(Watched::Missed(3))));
    assert_eq!(watch.next().await, Some(Ok(Watched::Event(event("two")))));
    let error = watch.next().await.expect("a final item").expect_err("an error");
    assert_eq!(error.reason, reason::SHUTTING_DOWN);
    assert_eq!(watch.next().await, None);
}

#[tokio::test]
async fn watch_resumes_after_last_event_when_token_becomes_invalid() {
    let node = FakeNode::start().await;
    let (sender, received) = mpsc::channel();
    let invalid = || node_error(Code::Unauthenticated, reason::TOKEN_INVALID, &[]);
    let event_at = |index, ordinal| {
        let position = Some(Position { index, ordinal, time_ms: 1 });
        Ok(Message::Event(Event { position, ..event("a") }))
    };
    let mut answers = vec![
        vec![started(), Err(invalid())],
        vec![started(), event_at(7, 1), event_at(7, 1), Err(invalid())],
        vec![started(), event_at(8, 0), Err(invalid())],
        vec![Err(invalid())],
        vec![Err(invalid())],
    ]
    .into_iter();
    node.watch.respond_with(move |(_, [_, last_event_id])| {
        sender.send(last_event_id).expect("open");
        Ok(watch_stream(answers.next().expect("the client stops retrying")))
    });
    let mut watch = client([&node]).watch(GROUP, ["a"]).await.expect("started");
    // The watch has no event to resume after, so it must report a gap.
    assert_eq!(wait_for("the watch resumes", watch.next()).await, Some(Ok(Watched::Missed(0))));
    for (index, ordinal) in [(7, 1), (7, 1), (8, 0)] {
        let next =
            wait_for("the next event", watch.next()).await.expect("the watch is open").expect("no error");
        let Watched::Event(Event { position: Some(position), .. }) = next else { panic!("{next:?}") };
        assert_eq!((position.index, position.ordinal), (index, ordinal));
    }
    let error = wait_for("the watch ends", watch.next())
        .await
        .expect("a final item")
        .expect_err("no valid token remains");
    assert_eq!(error.reason, reason::TOKEN_INVALID);
    let last_event_id = |id: &str| Some(id.to_owned());
    let expected = [None, None, last_event_id("7.1.2"), last_event_id("8.0.1"), last_event_id("8.0.1")];
    assert_eq!(received.try_iter().collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn watch_fails_over_when_first_node_is_not_ready() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.watch.respond_with(|_| Err(node_error(Code::Unavailable, reason::GROUP_NOT_READY, &[])));
    two.watch.respond_with(|_| Ok(watch_stream(vec![started(), Ok(Message::Event(event("here")))])));
    let no_topics: [&str; 0] = [];
    let mut watch = wait_for("begun", client([&one, &two]).watch(GROUP, no_topics)).await.expect("started");
    assert_eq!(watch.next().await, Some(Ok(Watched::Event(event("here")))));
}

#[tokio::test]
async fn watch_closed_without_status_ends_with_error() {
    let node = FakeNode::start().await;
    node.watch.respond_with(|_| Ok(watch_stream(vec![started()])));
    let mut watch = client([&node]).watch(GROUP, ["a"]).await.expect("started");
    let error = watch.next().await.expect("a final item").expect_err("an error");
    assert_eq!(error.reason, reason::UNREACHABLE);
    assert_eq!(watch.next().await, None);
}

#[tokio::test]
async fn watch_without_started_message_is_retried_on_another_node() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.watch.respond_with(|_| Ok(watch_stream(vec![Ok(Message::Event(event("too early")))])));
    two.watch.respond_with(|_| Ok(watch_stream(vec![started()])));
    wait_for("begun", client([&one, &two]).watch(GROUP, ["a"])).await.expect("started");
    assert_eq!((one.watch.call_count(), two.watch.call_count()), (1, 1));
}

#[tokio::test]
async fn broken_connection_ends_watch() {
    let node = FakeNode::start().await;
    node.watch.respond_with(|_| {
        let open = futures::StreamExt::chain(watch_stream(vec![started()]), futures::stream::pending());
        let open: FakeResponseStream<WatchResponse> = Box::pin(open);
        Ok(open)
    });
    let mut watch = client([&node]).watch(GROUP, ["a"]).await.expect("started");
    node.cut_connections();
    wait_for("the watch ends", watch.next()).await.expect("a final item").expect_err("an error");
    assert_eq!(watch.next().await, None);
}
