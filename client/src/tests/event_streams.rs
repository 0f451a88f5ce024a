//! Tests of resuming watches in a cluster of mixed releases, and of slow readers.

use super::{
    support::{FakeNode, GROUP, applied, client, wait_for},
    watches::watch_stream,
};
use crate::{Event, Position, WatchItem, WatchOptions, WatchStart, reason};
use futures::{StreamExt, TryStreamExt};
use quorate_proto::v1::{WatchStarted, watch_request::Start, watch_response::Message};
use std::sync::mpsc;

/// The cursor of a node before release 0.3.0.
const NO_CURSOR: &str = "";

fn started(cursor: &str) -> Message {
    Message::Started(WatchStarted { cursor: cursor.to_owned(), retained: false })
}

fn event(index: u64, cursor: &str) -> Event {
    Event {
        range: None,
        position: Some(Position { index, ordinal: 0, time_ms: 1 }),
        cursor: cursor.to_owned(),
        ..Event::default()
    }
}

#[tokio::test]
async fn watch_fails_if_node_ignores_requested_start_position() {
    let node = FakeNode::start().await;
    node.watch.respond_with(|_| Ok(watch_stream(vec![Ok(started(NO_CURSOR))])));
    let opened = client([&node]).group(GROUP).watch(WatchOptions::default().start(WatchStart::Oldest)).await;
    assert_eq!(opened.expect_err("unsupported").reason, reason::NOT_FINALIZED);
}

#[tokio::test]
async fn watch_resumes_across_nodes_with_and_without_cursor_support_and_reports_possible_gaps() {
    let node = FakeNode::start().await;
    let (sender, requests) = mpsc::channel();
    let mut calls = [(1, NO_CURSOR), (2, "two"), (3, NO_CURSOR), (4, NO_CURSOR)].into_iter();
    node.watch.respond_with(move |(request, [_, last_event_id])| {
        sender.send((request.start, last_event_id)).expect("open");
        let (index, cursor) = calls.next().expect("four calls");
        Ok(watch_stream(vec![Ok(started(cursor)), Ok(Message::Event(event(index, cursor)))]))
    });
    let events = client([&node]).group(GROUP).watch(WatchOptions::default()).await.expect("started");
    let items: Vec<_> = wait_for("six items", events.take(6).try_collect()).await.expect("no error");
    let (event_item, gap) = (|index, cursor| WatchItem::Event(event(index, cursor)), || WatchItem::Gap(0));
    assert_eq!(
        items,
        [
            event_item(1, NO_CURSOR),
            event_item(2, "two"),
            gap(),
            event_item(3, NO_CURSOR),
            gap(),
            event_item(4, NO_CURSOR)
        ]
    );
    let by_id = |id: &str| (None, Some(id.to_owned()));
    let expected =
        [(None, None), by_id("1.0.1"), (Some(Start::After("two".to_owned())), None), by_id("3.0.1")];
    assert_eq!(requests.try_iter().collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn unread_watches_do_not_block_commands() {
    let node = FakeNode::start().await;
    node.watch.respond_with(|_| {
        let large = Message::Event(Event { payload: vec![0; 1 << 20].into(), ..event(1, "one") });
        Ok(watch_stream([vec![Ok(started("start"))], vec![Ok(large); 4]].concat()))
    });
    node.submit.respond_with(|_| Ok(applied(1, vec![0; 1 << 20])));
    let (group, mut unread) = (client([&node]).group(GROUP), Vec::new());
    for _ in 0..6 {
        unread.push(group.watch(WatchOptions::default()).await.expect("started"));
        group.submit_at_most_once("x").await.expect("applied");
    }
}
