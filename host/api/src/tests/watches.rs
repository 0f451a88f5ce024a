//! Tests of watch streams that are served from a group's in-memory event buffer.

use crate::{gate::ShutdownGate, watch};
use bytes::Bytes;
use futures::StreamExt;
use quorate_proto::v1::{EventsMissed, WatchStarted, watch_response::Message};
use quorate_runtime::{
    ConnectionTasks, EventReceiver, GroupEvent, RequestError, Topics, Watch, WatchItem, WatchSpec,
};
use quorate_types::{GroupId, Position};
use std::{sync::Arc, time::Duration};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, broadcast, oneshot},
    time::timeout,
};

fn channel(events_max: usize) -> (broadcast::Sender<WatchItem>, EventReceiver) {
    let (events, receiver) = broadcast::channel(events_max);
    (events, EventReceiver::new(receiver, Arc::default()))
}

fn started() -> Message {
    Message::Started(WatchStarted { cursor: "0.0.0".to_owned(), retained: false })
}

/// Starts a live watch that has no earlier events to catch up on.
fn start(
    events: EventReceiver,
    topics: Topics,
    gate: ShutdownGate,
    guard: impl Send + 'static,
) -> watch::Responses {
    let tasks = ConnectionTasks::on(Handle::current());
    let spec = WatchSpec { topics, ..WatchSpec::default() };
    watch::start(&tasks, Watch::live(GroupId(7), &spec, None, Some(Vec::new()), events), gate, guard)
        .expect("open")
}

fn event(position: Position, topic: &str) -> GroupEvent {
    let emitted = quorate_replica::ports::Event { topic: topic.into(), payload: Bytes::from_static(b"x") };
    GroupEvent::from_command(position, None, &[emitted]).remove(0)
}

#[tokio::test]
async fn watcher_receives_events_of_its_topics_and_count_of_missed_events() {
    let (events, receiver) = channel(4);
    let topics = watch::topics(vec!["wanted".to_owned()]).expect("a valid filter");
    let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().expect("a free permit");
    let mut messages = start(receiver, topics, ShutdownGate::default(), permit);
    let mut next = async || messages.next().await.expect("the stream is open").expect("no error").message;
    assert_eq!(next().await, Some(started()));
    let emit = |topic: &str, index: u64| {
        let position = Position { index, ordinal: 0, time_ms: 0 };
        let event = event(position, topic);
        events.send(WatchItem::Event(event)).expect("the watch is subscribed");
    };
    emit("unwanted", 1);
    emit("wanted", 2);
    let Some(Message::Event(event)) = next().await else { panic!("not an event") };
    assert_eq!((event.topic.as_str(), event.position.expect("a position").index), ("wanted", 2));

    // Emit eight events before the watch task can run, which overflows the buffer of four.
    for index in 3..11 {
        emit("wanted", index);
    }
    assert_eq!(next().await, Some(Message::Missed(EventsMissed { count: 4 })));
}

#[tokio::test]
async fn pending_events_are_batched_in_order() {
    const EVENTS: u64 = 200;
    let (events, receiver) = channel(256);
    let messages = start(receiver, Topics::default(), ShutdownGate::default(), ());
    for index in 1..=EVENTS {
        let position = Position { index, ..Position::default() };
        let event = event(position, "x");
        events.send(WatchItem::Event(event)).expect("the watch is subscribed");
    }
    drop(events);
    let (mut indexes, mut wakes) = (Vec::new(), 0);
    let mut batches = messages.ready_chunks(256);
    while let Some(messages) = batches.next().await {
        wakes += 1;
        for message in messages {
            match message.map(|message| message.message) {
                Ok(Some(Message::Event(event))) => indexes.push(event.position.expect("a position").index),
                Ok(other) => assert_eq!(other, Some(started())),
                Err(ended) => assert!(ended.message().contains("closed"), "{ended}"),
            }
        }
    }
    assert_eq!(indexes, (1..=EVENTS).collect::<Vec<_>>());
    assert!(wakes < 50, "{wakes} wakeups for {EVENTS} events");
}

#[tokio::test]
async fn watch_that_client_does_not_read_still_ends_when_access_is_revoked() {
    const EVENTS: usize = 256;
    const TIMEOUT: Duration = Duration::from_secs(60);
    let (events, receiver) = channel(EVENTS);
    let ((guard, released), (revoke, revoked)) = (oneshot::channel::<()>(), oneshot::channel::<()>());
    let gate = ShutdownGate::default().with_revocation(async {
        // Dropping the sender signals the revocation, so the receive error is expected.
        let _ = revoked.await;
        RequestError::ShuttingDown.into()
    });
    let _unread = start(receiver, Topics::default(), gate, guard);
    for _ in 0..EVENTS {
        let event = event(Position::default(), "x");
        events.send(WatchItem::Event(event)).expect("the watch is subscribed");
    }
    // Let the watch block on its full channel.
    tokio::time::sleep(Duration::from_millis(50)).await;
    drop(revoke);
    let ended = timeout(TIMEOUT, released).await.expect("the watch drops its guard");
    assert!(ended.is_err(), "the guard is dropped without sending");
}
