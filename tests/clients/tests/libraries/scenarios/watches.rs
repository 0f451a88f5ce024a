//! Starting, resuming and ending watches.

use super::reasons::TRANSIENT;
use crate::{
    runner::{Context, Runs::*, Scenario, scenarios},
    time_scales::{EXPIRING_TIMEOUT_MS, SHORT_TIMEOUT_MS, SILENCE_MS},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_client_conformance::scripted::{
    Action::*, INDEX, Method, Step::*, event, missed, progress, started,
};
use quorate_proto::{
    reason::*,
    v1::{Event, Position, WatchStarted, watch_request::Start, watch_response::Message},
};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Text that needs escaping in a URL.
const AWKWARD: &str = "a+b&c=%41/#?";

pub(super) fn all() -> Vec<Scenario> {
    let mut all = scenarios![
        resuming_outlasts_the_timeout_and_backs_off: Once,
        a_silent_watch_moves_to_another_node: Once,
        a_slow_reader_gets_backpressure_and_does_not_block_commands: Once,
        opening_a_watch_waits_for_the_started_message: Once,
        every_starting_point_is_replaced_by_a_cursor_on_resume: Once,
        a_watch_resumes_after_its_last_event_or_progress: Once,
        events_gaps_and_progress_arrive_in_order: Once,
        events_have_an_id_and_a_key_and_the_filter_survives_resumption: Once,
        the_cursor_replaces_a_missing_id_only_if_it_is_stable: Once,
        a_permanent_reason_ends_a_watch: Once,
        stopping_a_watch_ends_its_stream: Once,
    ];
    for reason in
        TRANSIENT.iter().copied().filter(|reason| *reason != SESSION_WINDOW_FULL).chain([REPLICA_FAILED])
    {
        all.push(Scenario::new(&format!("a_watch_survives {reason}"), Once, move |context| async move {
            a_watch_survives(&context, reason).await;
        }));
    }
    all
}

pub(super) fn after(cursor: &str) -> Option<Start> {
    Some(Start::After(cursor.to_owned()))
}

/// The starting points of all `Watch` calls so far.
pub(super) fn starts(context: &Context) -> Vec<Option<Start>> {
    context.nodes.calls(Method::Watch).into_iter().map(|call| call.watch.start).collect()
}

pub(super) async fn all_watches_end(context: &Context) {
    context
        .nodes
        .until("the client has ended its watches", |nodes| nodes.statistics().open_watches == 0)
        .await;
}

async fn opening_a_watch_waits_for_the_started_message(context: &Context) {
    context.nodes.script(Method::Watch, [Stream(Vec::new())]);
    context.start_waiting();
    context.client_with(json!({"timeout_ms": SHORT_TIMEOUT_MS})).await.try_watch(json!({})).await.is("error");
    all_watches_end(context).await;
}

async fn every_starting_point_is_replaced_by_a_cursor_on_resume(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    let topics = ["changed", AWKWARD, "größe, neu"];
    for (mut options, start) in [
        (json!({}), None),
        (json!({"after": AWKWARD}), after(AWKWARD)),
        (json!({"after_index": 0}), Some(Start::AfterIndex(0))),
        (json!({"after_index": INDEX}), Some(Start::AfterIndex(INDEX))),
        (json!({"from_oldest": true}), Some(Start::FromOldest(true))),
        (json!({"consumer": "mailer"}), Some(Start::Consumer("mailer".to_owned()))),
    ] {
        nodes.script(Method::Watch, [vec![started("s"), End], vec![started("s"), event(1, "a")]].map(Stream));
        options["topics"] = json!(topics);
        let watch = client.watch(options).await;
        assert_eq!(watch.opened["cursor"], "s", "the cursor does not run ahead of the reader");
        watch.yields(&["event a"]).await;
        watch.stop().await;
        assert_eq!(starts(context).last_chunk(), Some(&[start, after("s")]));
    }
    for call in nodes.calls(Method::Watch) {
        assert!(
            call.watch.progress && call.watch.topics == topics && call.watch.key.is_none(),
            "{:?}",
            call.watch
        );
    }
}

async fn a_watch_resumes_after_its_last_event_or_progress(context: &Context) {
    // Cursors descend and events share a position, so a client that compares either one drops an event.
    let streams = [
        vec![started("z"), event(1, "y"), event(1, "x")],
        vec![started("x"), event(1, "w"), progress(AWKWARD), End],
        vec![started(AWKWARD), missed(), event(9, "0")],
    ];
    context.nodes.script(Method::Watch, streams.map(Stream));
    let watch = context.client().await.watch(json!({})).await;
    watch.yields(&["event y", "event x"]).await;
    context.nodes.disconnect();
    watch.yields(&["event w", "gap", "event 0"]).await;
    assert_eq!(starts(context), [None, after("x"), after(AWKWARD)]);
    watch.stop().await;
}

async fn a_watch_survives(context: &Context, reason: &'static str) {
    let first = Stream(vec![started("s"), event(1, "a"), Abort(reason)]);
    context.nodes.script(
        Method::Watch,
        [Fail(reason), first, Fail(reason), Stream(vec![started("a"), event(2, "b")])],
    );
    let watch = context.client().await.watch(json!({})).await;
    watch.yields(&["event a", "event b"]).await;
    assert_eq!(starts(context), [None, None, after("a"), after("a")]);
    let calls = context.nodes.calls(Method::Watch);
    assert!(reason == OVERLOADED || calls[1].node != calls[2].node, "the watch resumes on another node");
    watch.stop().await;
}

async fn resuming_outlasts_the_timeout_and_backs_off(context: &Context) {
    const ATTEMPTS_PER_SECOND_MAX: u64 = 22;
    let outage = Duration::from_millis(EXPIRING_TIMEOUT_MS) + Duration::from_secs(1);
    let mut first = None;
    context.nodes.on(Method::Watch, move |call| match call.watch.start {
        None => Stream(vec![started("s"), End]),
        Some(_) if first.get_or_insert_with(Instant::now).elapsed() < outage => Fail(GROUP_NOT_READY),
        Some(_) => Stream(vec![started("s"), event(1, "a")]),
    });
    let watch = context.client_with(json!({"timeout_ms": EXPIRING_TIMEOUT_MS})).await.watch(json!({})).await;
    context.start_waiting();
    watch.yields(&["event a"]).await;
    assert!(starts(context).len() as u64 <= ATTEMPTS_PER_SECOND_MAX * outage.as_secs());
    watch.stop().await;
}

async fn a_silent_watch_moves_to_another_node(context: &Context) {
    context.nodes.script(Method::Watch, [vec![started("s")], vec![started("s"), event(1, "a")]].map(Stream));
    let watch = context.client_with(json!({"watch_idle_ms": SILENCE_MS})).await.watch(json!({})).await;
    context.start_waiting();
    watch.yields(&["event a"]).await;
    let calls = context.nodes.calls(Method::Watch);
    assert_ne!(calls[0].node, calls[1].node);
    assert_eq!(calls[1].watch.start, after("s"));
    watch.stop().await;
    all_watches_end(context).await;
}

async fn events_gaps_and_progress_arrive_in_order(context: &Context) {
    // Protobuf JSON omits an empty topic and payload.
    let empty = Event {
        position: Some(Position { index: INDEX + 1, ..Position::default() }),
        cursor: "b".to_owned(),
        ..Event::default()
    };
    let steps = vec![started("s"), event(INDEX, "a"), progress("p"), missed(), Send(Message::Event(empty))];
    context.nodes.script(Method::Watch, [Stream(steps)]);
    let watch = context.client().await.watch(json!({"progress": true})).await;
    watch.next().await.is("event a").has("topic", "changed").has("index", INDEX).has("cursor", "a");
    watch.next().await.is("progress").has("cursor", "p");
    watch.next().await.is("gap");
    assert!(watch.next().await.is("event").has("cursor", "b").has("topic", "").payload().is_empty());
    watch.stop().await;
}

async fn events_have_an_id_and_a_key_and_the_filter_survives_resumption(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    // The empty key is a filter, too.
    for (key, follows) in [(&b"\0\xff&"[..], false), (&b""[..], false), (&b"room"[..], true)] {
        let streams =
            [vec![started("s"), event(INDEX + 1, "a"), End], vec![started("a"), event(INDEX + 2, "b")]];
        nodes.script(Method::Watch, streams.map(Stream));
        let options = json!({"filter_key": BASE64_STANDARD.encode(key)});
        let stream = if follows {
            let follower = client.follow("get", options).await;
            follower.yields(&["snapshot"]).await;
            follower
        } else {
            client.watch(options).await
        };
        for cursor in ["a", "b"] {
            let item = stream.next().await.is("event").has("event_id", format!("id-{cursor}"));
            item.has("key", BASE64_STANDARD.encode(format!("key-{cursor}")));
        }
        stream.stop().await;
        assert_eq!(starts(context).last_chunk(), Some(&[None, after("a")]));
        for call in nodes.calls(Method::Watch).iter().rev().take(2) {
            assert_eq!(call.watch.key.as_deref(), Some(key));
        }
    }
}

/// Nodes before 0.4.0 send neither an ID nor a key.
async fn the_cursor_replaces_a_missing_id_only_if_it_is_stable(context: &Context) {
    let client = context.client().await;
    for (retained, range, id) in [(true, None, "a"), (true, Some(2), ""), (false, None, "")] {
        let first = Message::Started(WatchStarted { cursor: "s".to_owned(), retained });
        let position = Some(Position::default());
        let old = Event { position, cursor: "a".to_owned(), range, ..Event::default() };
        context.nodes.script(Method::Watch, [Stream(vec![Send(first), Send(Message::Event(old))])]);
        let watch = client.watch(json!({})).await;
        watch.next().await.is("event").has("event_id", id).has("key", Value::Null);
        watch.stop().await;
    }
}

async fn a_permanent_reason_ends_a_watch(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    let unexpected = Stream(vec![started("s"), event(2, "unexpected")]);
    for reason in [
        EVENTS_GONE,
        CURSOR_UNKNOWN,
        EVENTS_NOT_RETAINED,
        CONSUMER_NOT_FOUND,
        GROUP_NOT_FOUND,
        PERMISSION_DENIED,
    ] {
        let error = format!("error {reason}");
        nodes.script(Method::Watch, [Fail(reason), unexpected.clone()]);
        client.try_watch(json!({})).await.is(&error);
        // The reason ends the open stream, or refuses the attempt to resume it.
        for (end, resumed) in [(Abort(reason), unexpected.clone()), (End, Fail(reason))] {
            nodes.script(
                Method::Watch,
                [Stream(vec![started("s"), event(1, "a"), end]), resumed, unexpected.clone()],
            );
            client.watch(json!({})).await.yields(&["event a", &error]).await;
        }
    }
}

async fn stopping_a_watch_ends_its_stream(context: &Context) {
    let client = context.client().await;
    client.watch(json!({})).await.stop().await;
    all_watches_end(context).await;
    client.query("a").await.is("reply a");
    assert_eq!(starts(context).len(), 1, "a stopped watch does not resume");
}

async fn a_slow_reader_gets_backpressure_and_does_not_block_commands(context: &Context) {
    /// Far above socket buffers and HTTP/2 windows.
    const BUFFERED_BYTES_MAX: usize = 128 << 20;
    let (nodes, client) = (&context.nodes, context.client_of(0).await);
    let large = Event {
        position: Some(Position::default()),
        payload: vec![0; 32 << 10].into(),
        cursor: "a".to_owned(),
        ..Event::default()
    };
    nodes.script(Method::Watch, [Stream(vec![started("s"), Flood(Message::Event(large))])]);
    let watch = client.watch(json!({})).await;
    watch.yields(&["event"]).await;
    let mut sent = 0;
    while sent != nodes.statistics().flooded_bytes {
        sent = nodes.statistics().flooded_bytes;
        assert!(sent < BUFFERED_BYTES_MAX, "the client has buffered {sent} bytes");
        sleep(Duration::from_millis(500)).await;
    }
    client.submit("a").await.is("reply a");
    watch.yields(&["event"]).await;
    watch.stop().await;
}
