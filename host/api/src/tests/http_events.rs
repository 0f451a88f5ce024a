//! Tests of server-sent events.

use super::test_server::{TestServer, serve, serve_with};
use crate::http::events::{KEEP_ALIVE_INTERVAL, render_events};
use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_end_to_end::plain_http::send_request;
use quorate_proto::v1::{CreateTenantRequest, access_client::AccessClient};
use std::time::Duration;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};
use tonic::Status;

const EVENTS_PATH: &str = "/v1/groups/acme/there/events";
const AUDIT_PATH: &str = "/v1/audit";

/// A client that reads a stream line by line.
pub(super) struct Watcher(BufReader<TcpStream>);

impl Watcher {
    /// Opens a stream, optionally after the event ID `last`, and checks that its headers forbid caching,
    /// buffering and compression.
    async fn open(server: &TestServer, path: &str, last: Option<&str>) -> Self {
        let last = last.map_or_default(|last| format!("last-event-id: {last}\r\n"));
        Self::with_headers(server, path, &last).await
    }

    async fn with_headers(server: &TestServer, path: &str, headers: &str) -> Self {
        Self::request(server, &format!("GET {path}"), headers, "").await
    }

    pub(super) async fn request(server: &TestServer, route: &str, headers: &str, body: &str) -> Self {
        let mut stream = TcpStream::connect(&server.address).await.expect("the client connects");
        let host = &server.address;
        let head =
            format!("{route} HTTP/1.1\r\nhost: {host}\r\naccept-encoding: gzip\r\n{headers}\r\n{body}");
        stream.write_all(head.as_bytes()).await.expect("the write succeeds");
        let mut watcher = Self(BufReader::new(stream));
        let (mut head, mut line) = (Vec::new(), watcher.next_line().await);
        while !line.is_empty() {
            head.push(line);
            line = watcher.next_line().await;
        }
        for expected in ["cache-control: no-store, no-transform", "x-accel-buffering: no"] {
            assert!(head.iter().any(|line| line == expected), "{expected}: {head:?}");
        }
        assert!(!head.iter().any(|line| line.starts_with("content-encoding")), "{head:?}");
        watcher
    }

    async fn next_line(&mut self) -> String {
        let mut line = String::new();
        let bytes = self.0.read_line(&mut line).await.expect("the read succeeds");
        assert!(bytes > 0, "the stream has ended");
        line.trim_end().to_owned()
    }

    /// Reads until a line starts with `prefix`, and returns the rest of that line.
    pub(super) async fn line_after(&mut self, prefix: &str) -> String {
        loop {
            if let Some(rest) = self.next_line().await.strip_prefix(prefix) {
                return rest.trim().to_owned();
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnecting_watcher_resumes_or_is_notified_of_the_gap() {
    let server = serve(&["acme/there"]).await;
    let topics = format!("{EVENTS_PATH}?topic=one&topic=two");
    let mut watcher = Watcher::open(&server, &topics, None).await;
    watcher.line_after(": the watch has begun").await;
    for command in ["one", "unwanted", "two"] {
        server.submit("acme/there", command).await.expect("an answer");
    }
    let id = watcher.line_after("id: ").await;
    assert!(watcher.line_after("data: ").await.contains("\"topic\":\"one\""));
    drop(watcher);

    let mut resumed = Watcher::open(&server, &topics, Some(&id)).await;
    assert!(resumed.line_after("data: ").await.contains("\"topic\":\"two\""), "the missed event comes first");
    let (without_time, _) = id.rsplit_once('.').expect("an ID with a time");
    let mut old_format = Watcher::open(&server, &topics, Some(without_time)).await;
    assert!(old_format.line_after("data: ").await.contains("\"topic\":\"two\""));
    let mut browser = Watcher::with_headers(&server, EVENTS_PATH, "accept: text/event-stream\r\n").await;
    let (before_any_event, deleted_group_id) =
        (browser.line_after("id: ").await, format!("{without_time}.1"));
    for unknown in ["999999.0.1", &before_any_event, &deleted_group_id] {
        let mut invalid_resume = Watcher::open(&server, EVENTS_PATH, Some(unknown)).await;
        assert_eq!(invalid_resume.line_after("event: ").await, "missed", "{unknown}");
    }

    let create = async |name: &str| {
        let request = CreateTenantRequest { name: name.to_owned() };
        AccessClient::new(server.channel.clone()).create_tenant(request).await.expect("created");
    };
    let mut auditor = Watcher::open(&server, AUDIT_PATH, None).await;
    create("one").await;
    assert_eq!(auditor.line_after("event: ").await, "change");
    let id = auditor.line_after("id: ").await;
    assert!(auditor.line_after("data: ").await.contains("tenant one created"));
    drop(auditor);
    create("two").await;
    let mut auditor = Watcher::open(&server, AUDIT_PATH, Some(&id)).await;
    assert!(
        auditor.line_after("data: ").await.contains("tenant two created"),
        "the missed record comes first"
    );

    server.stop.cancel();
    for watcher in [&mut resumed, &mut auditor] {
        assert_eq!(watcher.line_after("event: ").await, "ended");
        assert!(watcher.line_after("data: ").await.contains("SHUTTING_DOWN"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn browser_event_source_receives_transient_error_as_event_named_ended() {
    let server = serve_with(&["acme/there"], |config| config.watchers_max = 1).await;
    let browser = "accept: text/event-stream\r\n";
    let response = send_request(&server.address, "GET /v1/groups/acme/nowhere/events", browser, b"").await;
    assert_eq!(response.status, 404, "a permanent error must stop reconnection: {response:?}");
    assert_eq!(
        send_request(&server.address, &format!("GET {EVENTS_PATH}?topic=%FF"), browser, b"").await.status,
        400
    );
    let _only = Watcher::open(&server, EVENTS_PATH, None).await;
    let request_line = format!("GET {EVENTS_PATH}");
    let response = send_request(&server.address, &request_line, "", b"").await;
    assert_eq!(
        (response.status, response.header("quorate-reason")),
        (429, Some("overloaded")),
        "{response:?}"
    );
    let response = send_request(&server.address, &request_line, browser, b"").await;
    assert_eq!(
        (response.status, response.header("content-type")),
        (200, Some("text/event-stream")),
        "{response:?}"
    );
    assert!(
        response.body.contains("event: ended\ndata: ") && response.body.contains("OVERLOADED"),
        "{response:?}"
    );
}

#[tokio::test]
async fn idle_stream_sends_keep_alive_comments() {
    assert!(
        KEEP_ALIVE_INTERVAL <= Duration::from_secs(15),
        "proxies close connections that are idle for a minute"
    );
    let silent = stream::pending::<Result<Bytes, Status>>();
    let mut events = Box::pin(render_events(silent, |_: Bytes| Ok(String::new()), Duration::from_millis(5)));
    for _ in 0..2 {
        let comment = events.next().await.expect("the stream continues");
        assert!(comment.starts_with(':') && comment.ends_with("\n\n"), "{comment:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_of_stored_events_starts_at_position_in_url_unless_last_event_id_is_sent() {
    let server = serve(&[]).await;
    server.create_retaining_group("acme/there", 1 << 20).await;
    let mut browser = Watcher::with_headers(&server, EVENTS_PATH, "accept: text/event-stream\r\n").await;
    let start = browser.line_after("id: ").await;
    let index = server.submit("acme/there", "one").await.unwrap().position.unwrap().index;
    server.submit("acme/there", "two").await.unwrap();
    assert_eq!(browser.line_after("event: ").await, "message");
    let one = browser.line_after("id: ").await;
    assert!(browser.line_after("data: ").await.contains(&format!(r#""cursor":"{one}""#)));
    let two = browser.line_after("id: ").await;

    for (query, last, expected) in [
        ("from_oldest=true", None, &one),
        ("", Some(&*start), &one),
        (&format!("after={one}"), None, &two),
        (&format!("after_index={index}"), None, &two),
        ("from_oldest=true", Some(&one), &two),
    ] {
        let mut watcher = Watcher::open(&server, &format!("{EVENTS_PATH}?{query}"), last).await;
        assert_eq!(&watcher.line_after("id: ").await, expected, "{query}");
    }
    let filtered = format!("{EVENTS_PATH}?from_oldest=true&topic=one&progress=true");
    let mut watcher = Watcher::open(&server, &filtered, None).await;
    for (kind, id) in [("started", start), ("message", one), ("progress", two)] {
        assert_eq!(
            (watcher.line_after("event: ").await, watcher.line_after("id: ").await),
            (kind.to_owned(), id)
        );
    }
    for (query, status) in [
        ("after=", 400),
        ("after=x", 400),
        ("after_index=-1", 400),
        ("progress=1", 400),
        ("consumer=A", 400),
        ("after_index=1&from_oldest=true", 400),
        ("consumer=nobody", 404),
        ("after_index=999999", 409),
    ] {
        assert_eq!(
            send_request(&server.address, &format!("GET {EVENTS_PATH}?{query}"), "", b"").await.status,
            status,
            "{query}"
        );
    }
}
