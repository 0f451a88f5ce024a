//! Tests of retained events and consumers, over a real connection.

use super::{
    authorization::{TenantCluster, reason_of, with_token},
    batches,
    http::call,
    metrics::{delete, scrape, value},
    test_server::{TEST_TIMEOUT, TestServer, serve},
};
use quorate_guests::Guest;
use quorate_proto::{
    reason,
    v1::{
        self, commands_client::CommandsClient, consumers_client::ConsumersClient, watch_request::Start,
        watch_response::Message,
    },
};
use serde_json::{Value, json};
use std::{ops::Range, time::Duration};
use tokio::time::{sleep, timeout};
use tonic::Streaming;

const GROUP: &str = "acme/there";

/// A started watch. Its methods return errors as reason codes.
#[derive(Debug)]
struct Watcher {
    started: v1::WatchStarted,
    messages: Streaming<v1::WatchResponse>,
}

impl Watcher {
    async fn open(server: &TestServer, start: Option<Start>, progress: bool) -> Result<Self, String> {
        let request = v1::WatchRequest { group: GROUP.into(), start, progress, ..Default::default() };
        let opened = CommandsClient::new(server.channel.clone()).watch(request).await;
        let mut messages = opened.map_err(|status| reason_of(&status))?.into_inner();
        let first = messages.message().await.unwrap().unwrap().message;
        let Some(Message::Started(started)) = first else { panic!("{first:?}") };
        Ok(Self { started, messages })
    }

    async fn open_at(server: &TestServer, start: Start) -> Result<Self, String> {
        Self::open(server, Some(start), false).await
    }

    async fn next(&mut self) -> Result<Message, String> {
        let next = timeout(TEST_TIMEOUT, self.messages.message()).await.unwrap();
        Ok(next.map_err(|status| reason_of(&status))?.unwrap().message.unwrap())
    }

    /// Expects the events with these numbers, and returns the last cursor.
    async fn receive(&mut self, numbers: Range<u64>) -> String {
        let mut cursor = String::new();
        for number in numbers {
            let next = self.next().await;
            let Ok(Message::Event(event)) = next else { panic!("{next:?}") };
            assert_eq!(event.topic, number.to_string());
            cursor = event.cursor;
        }
        cursor
    }
}

/// Submits commands that emit their numbers. Returns the replies, or the reasons of the failures.
async fn emit(server: &TestServer, numbers: Range<u64>) -> Vec<String> {
    let mut batch = batches::BatchClient::open(server, "").await.unwrap();
    batch.send(&[(1, GROUP)], numbers.clone().map(|number| batches::command(number, 1, number.to_string())));
    batch.answers(numbers.count()).await.into_values().collect()
}

async fn json_call(server: &TestServer, method: &str, request: Value) -> Value {
    call(server, method, &request.to_string()).await.1
}

/// Calls a method for the consumer `billing`.
async fn billing(server: &TestServer, method: &str, mut request: Value) -> Value {
    (request["group"], request["name"]) = (GROUP.into(), "billing".into());
    json_call(server, &format!("Consumers/{method}"), request).await
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_delivers_stored_then_live_events_until_event_retention_is_disabled() {
    let server = serve(&[]).await;
    server.create_retaining_group(GROUP, 1 << 20).await;
    let mut early = Watcher::open(&server, None, false).await.unwrap();
    emit(&server, 0..1_500).await;
    let mut late = Watcher::open_at(&server, Start::FromOldest(true)).await.unwrap();
    let (_, cursor) = tokio::join!(emit(&server, 1_500..3_000), late.receive(0..2_990));
    let mut resumed = Watcher::open_at(&server, Start::After(cursor.clone())).await.unwrap();
    assert_eq!(resumed.started, v1::WatchStarted { cursor: cursor.clone(), retained: true });
    assert_eq!(resumed.receive(2_990..3_000).await, early.receive(0..3_000).await);

    json_call(&server, "Groups/Reconfigure", json!({ "name": GROUP, "limits": { "eventRetentionMs": 0 } }))
        .await;
    assert_eq!(resumed.next().await.unwrap_err(), reason::EVENTS_GONE);
    assert_eq!(early.next().await.unwrap_err(), reason::GROUP_NOT_READY);
    for (start, expected) in [
        (Start::After(cursor), reason::CURSOR_UNKNOWN),
        (Start::FromOldest(true), reason::EVENTS_NOT_RETAINED),
        (Start::FromOldest(false), reason::INVALID_ARGUMENT),
    ] {
        assert_eq!(Watcher::open_at(&server, start).await.unwrap_err(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_group_ends_its_watches_and_invalidates_its_cursors() {
    let server = serve(&[]).await;
    server.create_retaining_group(GROUP, 1 << 20).await;
    let mut watcher = Watcher::open_at(&server, Start::FromOldest(true)).await.unwrap();
    delete(&server, GROUP).await;
    assert_eq!(watcher.next().await.unwrap_err(), reason::GROUP_NOT_FOUND);
    server.create_retaining_group(GROUP, 1 << 20).await;
    assert_eq!(
        Watcher::open_at(&server, Start::After(watcher.started.cursor)).await.unwrap_err(),
        reason::CURSOR_UNKNOWN
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn without_event_retention_watch_resumes_or_reports_gap_and_progress_messages_are_opt_in() {
    let server = serve(&[GROUP]).await;
    let mut plain = Watcher::open(&server, None, false).await.unwrap();
    assert!(!plain.started.retained);
    emit(&server, 0..3).await;
    let first = plain.receive(0..1).await;
    let mut resumed = Watcher::open(&server, Some(Start::After(first)), true).await.unwrap();
    let cursor = resumed.receive(1..3).await;
    assert_eq!(resumed.next().await, Ok(Message::Progress(v1::WatchProgress { cursor })));
    let mut lost = Watcher::open_at(&server, Start::After(plain.started.cursor.clone())).await.unwrap();
    assert_eq!(lost.next().await, Ok(Message::Missed(v1::EventsMissed { count: 0 })));
    emit(&server, 3..4).await;
    plain.receive(1..4).await;
    assert_eq!(billing(&server, "Create", json!({})).await["reason"], reason::EVENTS_NOT_RETAINED);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_retained_until_consumer_acknowledges_them() {
    let server = serve(&[]).await;
    server.create_retaining_group(GROUP, 1_024).await;
    let consume = async || Watcher::open_at(&server, Start::Consumer("billing".into())).await;
    let nearly_full = async || value(&scrape(&server).await, "quorate_groups_stream_nearly_full");
    assert_eq!(billing(&server, "Create", json!({})).await, json!({ "created": true }));
    assert_eq!(billing(&server, "Create", json!({})).await, json!({}));
    let replies = emit(&server, 0..500).await;
    let accepted = replies.iter().position(|reply| reply == reason::STREAM_FULL).unwrap() as u64;
    assert_eq!(nearly_full().await, Some(1.0));
    let listed = json_call(&server, "Consumers/List", json!({ "group": GROUP })).await;
    assert_eq!(listed["consumers"][0]["pendingEvents"], accepted.to_string());
    let described = json_call(&server, "Groups/Describe", json!({ "name": GROUP })).await;
    assert_eq!(described["replica"]["retainedEvents"]["events"], accepted.to_string());

    let mut watcher = consume().await.unwrap();
    let cursor = watcher.receive(0..accepted).await;
    assert_eq!(listed["newestCursor"], cursor);
    assert_eq!(
        billing(&server, "Acknowledge", json!({ "cursor": "1.0.1" })).await["reason"],
        reason::INVALID_ARGUMENT
    );
    assert_eq!(billing(&server, "Acknowledge", json!({ "cursor": cursor })).await, json!({}));
    assert_eq!(nearly_full().await, Some(0.0));
    emit(&server, 500..502).await;
    consume().await.unwrap().receive(500..502).await;
    assert_eq!(
        Watcher::open_at(&server, Start::After(watcher.started.cursor)).await.unwrap_err(),
        reason::EVENTS_GONE
    );

    assert_eq!(billing(&server, "Delete", json!({})).await, json!({ "deleted": true }));
    assert_eq!(consume().await.unwrap_err(), reason::CONSUMER_NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn event_consumers_work_while_group_refuses_commands_after_traps_or_pause() {
    let server = serve(&[]).await;
    let trap = "(if (i32.eq (local.get $len) (i32.const 4)) (then unreachable))";
    let guest = Guest::store().apply(&format!("{trap} (call $ok (local.get $ptr) (local.get $len))"));
    server.upload("acme/broken@1", &guest).await;
    let limits = json!({ "eventRetentionMs": 60_000 });
    let create = json!({ "name": GROUP, "plugin": "acme/broken@1", "limits": limits, "freezeAfterTraps": 1 });
    json_call(&server, "Groups/Create", create).await;
    server.submit(GROUP, "trap").await.unwrap();
    assert_eq!(emit(&server, 0..1).await, [reason::GROUP_FROZEN]);
    json_call(&server, "Access/PauseGroup", json!({ "name": GROUP, "paused": true })).await;
    assert_eq!(emit(&server, 0..1).await, [reason::PAUSED]);
    assert_eq!(billing(&server, "Create", json!({})).await, json!({ "created": true }));
    let cursor = Watcher::open_at(&server, Start::Consumer("billing".into())).await.unwrap().started.cursor;
    assert_eq!(billing(&server, "Acknowledge", json!({ "cursor": cursor })).await, json!({}));
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_are_confined_to_their_tenant() {
    let secured = TenantCluster::start(&["other/there"]).await;
    let token = secured.create_token("acme", v1::TokenRole::Publish).await;
    let mut client = ConsumersClient::new(secured.server.channel.clone());
    let (group, name) = (|| "other/there".to_owned(), || "billing".to_owned());
    let cursor = quorate_types::Cursor::default().to_string();
    let create = v1::CreateConsumerRequest { group: group(), name: name(), from_oldest: false };
    let acknowledge = v1::AcknowledgeRequest { group: group(), name: name(), cursor };
    let delete = v1::DeleteConsumerRequest { group: group(), name: name() };
    for status in [
        client.create(with_token(create, &token)).await.unwrap_err(),
        client.list(with_token(v1::ListConsumersRequest { group: group() }, &token)).await.unwrap_err(),
        client.acknowledge(with_token(acknowledge, &token)).await.unwrap_err(),
        client.delete(with_token(delete, &token)).await.unwrap_err(),
    ] {
        assert_eq!(reason_of(&status), reason::PERMISSION_DENIED);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retained_events_count_as_storage_before_the_first_snapshot() {
    let server = TenantCluster::start(&[]).await.server;
    server.create_retaining_group(GROUP, 1 << 20).await;
    emit(&server, 0..100).await;
    let retained = value(&scrape(&server).await, "quorate_retained_bytes").unwrap();
    assert!(retained > 100.0);
    let tenants = async || json_call(&server, "Access/ListTenants", json!({ "name": "acme" })).await;
    let counted = async {
        while !tenants().await.to_string().contains(&format!(r#""storedBytes":"{retained}""#)) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    assert!(timeout(TEST_TIMEOUT, counted).await.is_ok(), "{retained}: {}", tenants().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_at_quota_can_still_acknowledge_events_and_they_expire_in_idle_group() {
    let server = TenantCluster::start(&["other/there"]).await.server;
    server
        .create_group_with_limits(
            GROUP,
            v1::GroupLimits { event_retention_ms: Some(5_000), ..Default::default() },
        )
        .await;
    billing(&server, "Create", json!({})).await;
    emit(&server, 0..500).await;
    let cursor = json_call(&server, "Consumers/List", json!({ "group": GROUP })).await["newestCursor"].take();
    let quotas = json!({ "storedBytesMax": 2_000, "commandsPerSecondMax": 1 });
    json_call(&server, "Access/ChangeTenant", json!({ "name": "acme", "quotas": quotas })).await;
    let drained = async {
        while billing(&server, "Create", json!({})).await["reason"] != reason::OVERLOADED {
            sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(billing(&server, "Acknowledge", json!({ "cursor": cursor })).await, json!({}));
        while value(&scrape(&server).await, "quorate_retained_bytes") != Some(0.0) {
            sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(TEST_TIMEOUT, drained).await.unwrap();
}
