//! Tests of server-sent events.

use super::served::{Served, serve, serve_with};
use crate::http::events::{SIGN_OF_LIFE, events};
use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_end_to_end::plain_http::ask;
use quorate_proto::v1::{CreateTenantRequest, access_client::AccessClient};
use std::time::Duration;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};
use tonic::Status;

const GROUP: &str = "/v1/groups/acme/there/events";
const AUDIT: &str = "/v1/audit";

/// A client that reads a stream line by line.
struct Watcher(BufReader<TcpStream>);

impl Watcher {
    /// Opens a stream, optionally after the event ID `last`, and checks that its headers forbid caching,
    /// buffering and compression.
    async fn of(served: &Served, path: &str, last: Option<&str>) -> Self {
        let last = last.map(|last| format!("last-event-id: {last}\r\n")).unwrap_or_default();
        Self::with_headers(served, path, &last).await
    }

    async fn with_headers(served: &Served, path: &str, headers: &str) -> Self {
        let mut stream = TcpStream::connect(&served.address).await.expect("the client connects");
        let host = &served.address;
        let head = format!("GET {path} HTTP/1.1\r\nhost: {host}\r\naccept-encoding: gzip\r\n{headers}\r\n");
        stream.write_all(head.as_bytes()).await.expect("the write succeeds");
        let mut watcher = Self(BufReader::new(stream));
        let (mut head, mut line) = (Vec::new(), watcher.next().await);
        while !line.is_empty() {
            head.push(line);
            line = watcher.next().await;
        }
        for said in ["cache-control: no-store, no-transform", "x-accel-buffering: no"] {
            assert!(head.iter().any(|line| line == said), "{said}: {head:?}");
        }
        assert!(!head.iter().any(|line| line.starts_with("content-encoding")), "{head:?}");
        watcher
    }

    async fn next(&mut self) -> String {
        let mut line = String::new();
        let bytes = self.0.read_line(&mut line).await.expect("the read succeeds");
        assert!(bytes > 0, "the stream has ended");
        line.trim_end().to_owned()
    }

    /// Reads until a line starts with `prefix`, and returns the rest of that line.
    async fn line(&mut self, begin: &str) -> String {
        loop {
            if let Some(rest) = self.next().await.strip_prefix(begin) {
                return rest.trim().to_owned();
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_who_comes_back_gets_what_it_has_missed_or_is_told() {
    let served = serve(&["acme/there"]).await;
    let topics = format!("{GROUP}?topic=one&topic=two");
    let mut watcher = Watcher::of(&served, &topics, None).await;
    watcher.line(": the watch has begun").await;
    for command in ["one", "unwanted", "two"] {
        served.submit("acme/there", command).await.expect("an answer");
    }
    let id = watcher.line("id: ").await;
    assert!(watcher.line("data: ").await.contains("\"topic\":\"one\""));
    drop(watcher);

    let mut back = Watcher::of(&served, &topics, Some(&id)).await;
    assert!(back.line("data: ").await.contains("\"topic\":\"two\""), "the missed event comes first");
    let (without_time, _) = id.rsplit_once('.').expect("an ID with a time");
    let mut released = Watcher::of(&served, &topics, Some(without_time)).await;
    assert!(released.line("data: ").await.contains("\"topic\":\"two\""));
    let mut browser = Watcher::with_headers(&served, GROUP, "accept: text/event-stream\r\n").await;
    let (before_any_event, of_deleted_group) = (browser.line("id: ").await, format!("{without_time}.1"));
    for unknown in ["999999.0.1", &before_any_event, &of_deleted_group] {
        let mut stranger = Watcher::of(&served, GROUP, Some(unknown)).await;
        assert_eq!(stranger.line("event: ").await, "missed", "{unknown}");
    }

    let create = async |name: &str| {
        let request = CreateTenantRequest { name: name.to_owned() };
        AccessClient::new(served.channel.clone()).create_tenant(request).await.expect("created");
    };
    let mut auditor = Watcher::of(&served, AUDIT, None).await;
    create("one").await;
    assert_eq!(auditor.line("event: ").await, "change");
    let id = auditor.line("id: ").await;
    assert!(auditor.line("data: ").await.contains("tenant one created"));
    drop(auditor);
    create("two").await;
    let mut auditor = Watcher::of(&served, AUDIT, Some(&id)).await;
    assert!(auditor.line("data: ").await.contains("tenant two created"), "the missed record comes first");

    served.stop.cancel();
    for watcher in [&mut back, &mut auditor] {
        assert_eq!(watcher.line("event: ").await, "ended");
        assert!(watcher.line("data: ").await.contains("SHUTTING_DOWN"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_that_is_refused_for_a_moment_comes_back() {
    let served = serve_with(&["acme/there"], |config| config.watchers_max = 1).await;
    let browser = "accept: text/event-stream\r\n";
    let told = ask(&served.address, "GET /v1/groups/acme/nowhere/events", browser, b"").await;
    assert_eq!(told.status, 404, "a permanent error must stop reconnection: {told:?}");
    assert_eq!(ask(&served.address, &format!("GET {GROUP}?topic=%FF"), browser, b"").await.status, 400);
    let _only = Watcher::of(&served, GROUP, None).await;
    let first = format!("GET {GROUP}");
    let told = ask(&served.address, &first, "", b"").await;
    assert_eq!((told.status, told.header("quorate-reason")), (429, Some("overloaded")), "{told:?}");
    let told = ask(&served.address, &first, browser, b"").await;
    assert_eq!((told.status, told.header("content-type")), (200, Some("text/event-stream")), "{told:?}");
    assert!(told.body.contains("event: ended\ndata: ") && told.body.contains("OVERLOADED"), "{told:?}");
}

#[tokio::test]
async fn something_is_said_when_nothing_happens() {
    assert!(SIGN_OF_LIFE <= Duration::from_secs(15), "proxies close connections that are idle for a minute");
    let silent = stream::pending::<Result<Bytes, Status>>();
    let mut events = Box::pin(events(silent, |_| Ok(String::new()), Duration::from_millis(5)));
    for _ in 0..2 {
        let said = events.next().await.expect("the stream continues");
        assert!(said.starts_with(':') && said.ends_with("\n\n"), "{said:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retained_events_start_where_the_url_says_unless_the_client_reconnects() {
    let served = serve(&[]).await;
    served.retaining_group("acme/there", 1 << 20).await;
    let mut browser = Watcher::with_headers(&served, GROUP, "accept: text/event-stream\r\n").await;
    let start = browser.line("id: ").await;
    let index = served.submit("acme/there", "one").await.unwrap().position.unwrap().index;
    served.submit("acme/there", "two").await.unwrap();
    assert_eq!(browser.line("event: ").await, "message");
    let one = browser.line("id: ").await;
    assert!(browser.line("data: ").await.contains(&format!(r#""cursor":"{one}""#)));
    let two = browser.line("id: ").await;

    for (query, last, expected) in [
        ("from_oldest=true", None, &one),
        ("", Some(&*start), &one),
        (&format!("after={one}"), None, &two),
        (&format!("after_index={index}"), None, &two),
        ("from_oldest=true", Some(&one), &two),
    ] {
        let mut watcher = Watcher::of(&served, &format!("{GROUP}?{query}"), last).await;
        assert_eq!(&watcher.line("id: ").await, expected, "{query}");
    }
    let filtered = format!("{GROUP}?from_oldest=true&topic=one&progress=true");
    let mut watcher = Watcher::of(&served, &filtered, None).await;
    for (kind, id) in [("started", start), ("message", one), ("progress", two)] {
        assert_eq!((watcher.line("event: ").await, watcher.line("id: ").await), (kind.to_owned(), id));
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
            ask(&served.address, &format!("GET {GROUP}?{query}"), "", b"").await.status,
            status,
            "{query}"
        );
    }
}
