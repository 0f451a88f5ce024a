//! Tests of commands, queries, plugin uploads and JSON methods over HTTP.

use super::served::{Served, serve, serve_with};
use crate::{
    MESSAGE_BYTES_MAX,
    http::{
        HEADER_BYTES_MAX,
        methods::{JSON_BYTES_MAX, METHODS, accepts_json},
    },
};
use quorate_end_to_end::plain_http::{Told, ask};
use quorate_guests::Guest;
use serde_json::Value;
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

const COMMANDS: &str = "POST /v1/groups/acme/there/commands";
const JSON: &str = "content-type: application/json\r\n";

/// The size of a slow client's body, which it sends with `SLOW_BYTE_DELAY` between bytes. The total far
/// exceeds the request's timeout.
const SLOW_BYTES: usize = 10_000;
const SLOW_BYTE: Duration = Duration::from_millis(5);

/// Sends a body byte by byte, and returns the raw response once the connection has closed.
async fn trickle(address: &str, first: &str) -> String {
    let stream = TcpStream::connect(address).await.expect("the client connects");
    let (mut answers, mut body) = stream.into_split();
    let head = format!(
        "{first} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {SLOW_BYTES}\r\nconnect-timeout-ms: 200\r\n\r\n"
    );
    let sending = async move {
        body.write_all(head.as_bytes()).await.expect("the write succeeds");
        for _ in 0..SLOW_BYTES {
            if body.write_all(b"x").await.is_err() {
                // The node has closed the connection.
                break;
            }
            sleep(SLOW_BYTE).await;
        }
    };
    let mut answer = Vec::new();
    let _ = tokio::join!(answers.read_to_end(&mut answer), sending);
    String::from_utf8_lossy(&answer).into_owned()
}

pub(super) async fn call(served: &Served, method: &str, json: &str) -> (u16, Value) {
    let told = ask(&served.address, &format!("POST /quorate.v1.{method}"), JSON, json.as_bytes()).await;
    (told.status, serde_json::from_str(&told.body).unwrap_or_else(|error| panic!("{error}: {told:?}")))
}

fn outcome(told: &Told) -> (u16, Option<&str>, &str) {
    (told.status, told.header("quorate-outcome"), &told.body)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_and_a_query_are_bytes_there_and_back() {
    let served = serve(&["acme/there"]).await;
    let told = ask(&served.address, COMMANDS, "", b"add").await;
    assert_eq!(outcome(&told), (200, Some("reply"), "add"));
    assert!(told.header("quorate-index").is_some_and(|index| index != "0"), "{told:?}");
    for consistency in ["", "?consistency=local", "?consistency=bounded&max_staleness_ms=5000"] {
        let first = format!("POST /v1/groups/acme/there/queries{consistency}");
        let told = ask(&served.address, &first, "", b"get").await;
        assert_eq!(outcome(&told), (200, Some("reply"), "get"), "{consistency}");
    }
    let told = ask(&served.address, "POST /v1/groups/acme/there/queries?consistency=none", "", b"get").await;
    assert_eq!((told.status, told.header("quorate-reason")), (400, Some("invalid_argument")));
    let told = ask(&served.address, "POST /v1/groups/acme/nowhere/commands", "", b"add").await;
    assert_eq!((told.status, told.header("quorate-outcome")), (404, None));
    let error: Value = serde_json::from_str(&told.body).expect("JSON");
    assert_eq!((&error["code"], &error["reason"]), (&"not_found".into(), &"GROUP_NOT_FOUND".into()));
    assert!(error["cause"].is_string() && error["cure"].is_string(), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_with_a_ticket_is_applied_once() {
    let served = serve(&["acme/there"]).await;
    let opened = ask(&served.address, "POST /v1/groups/acme/there/sessions?timeout_ms=5000", "", b"").await;
    assert_eq!(opened.status, 201, "{opened:?}");
    let session = opened.body.trim();
    let ticket = |sequence: u64| format!("quorate-ticket: {session}.{sequence}\r\n");
    let first = ask(&served.address, COMMANDS, &ticket(1), b"one").await;
    assert_eq!((outcome(&first), first.header("quorate-repeated")), ((200, Some("reply"), "one"), None));
    let again = ask(&served.address, COMMANDS, &ticket(1), b"one").await;
    assert_eq!(again.header("quorate-repeated"), Some("true"), "{again:?}");
    assert_eq!(again.header("quorate-index"), first.header("quorate-index"));
    let other = ask(&served.address, COMMANDS, &ticket(1), b"two").await;
    assert_eq!(other.header("quorate-reason"), Some("sequence_reused"), "{other:?}");
    assert_eq!(ask(&served.address, COMMANDS, "quorate-ticket: 1\r\n", b"one").await.status, 400);
    let close = format!("DELETE /v1/groups/acme/there/sessions/{session}");
    assert_eq!(ask(&served.address, &close, "", b"").await.status, 200);
    let late = ask(&served.address, COMMANDS, &ticket(2), b"two").await;
    assert_eq!(late.header("quorate-reason"), Some("session_expired"), "{late:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_of_grpc_can_be_called_with_json() {
    let served = serve(&["acme/there"]).await;
    let (status, group) = call(&served, "Groups/Describe", r#"{"name": "acme/there"}"#).await;
    assert_eq!((status, &group["group"]["name"]), (200, &"acme/there".into()));
    assert!(group["group"]["id"].is_string(), "64-bit integers are encoded as strings: {group}");
    // With a byte order mark and CRLF, as some editors save files.
    let command = "\u{feff}{\"group\": \"acme/there\", \"command\": \"YWRk\"}\r\n";
    let (_, submitted) = call(&served, "Commands/Submit", command).await;
    assert_eq!(submitted["outcome"]["reply"], "YWRk");

    for (path, method) in METHODS.all() {
        let told = ask(&served.address, &format!("POST {path}"), JSON, b"{}").await;
        let is_known = ![405, 415, 501].contains(&told.status);
        assert_eq!(is_known, accepts_json(method), "{path}: {told:?}");
        // Most methods refuse an empty request, but the error must come from the method and not from the
        // router.
        assert!(told.status == 200 || told.header("quorate-reason").is_some(), "{path}: {told:?}");
        assert!(!told.body.contains("the path is not valid"), "{path}: {told:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_is_refused_before_it_is_read() {
    let served = serve(&["acme/there"]).await;
    let (status, error) = call(&served, "Groups/List", r#"{"tenants": "acme"}"#).await;
    assert_eq!((status, &error["reason"]), (400, &"INVALID_ARGUMENT".into()));
    assert!(error["message"].as_str().is_some_and(|why| why.contains("tenants")), "{error}");
    let told = ask(&served.address, "POST /quorate.v1.Groups/List", "", b"{}").await;
    assert_eq!(told.status, 415, "a web page can send this without a preflight: {told:?}");
    // No body follows, so a node that waited for it would never respond.
    for (first, bytes, reason) in [
        (COMMANDS, MESSAGE_BYTES_MAX + 1, "command_too_large"),
        ("POST /v1/groups/acme/there/queries", MESSAGE_BYTES_MAX + 1, "request_too_large"),
        ("POST /quorate.v1.Groups/List", JSON_BYTES_MAX + 1, "invalid_argument"),
        ("PUT /v1/plugins/test/echo@2", 1 << 40, "plugin_too_large"),
    ] {
        let head = format!("content-length: {bytes}\r\n{JSON}");
        let told = ask(&served.address, first, &head, b"").await;
        assert_eq!((told.status, told.header("quorate-reason")), (413, Some(reason)), "{first}: {told:?}");
    }
    for first in [COMMANDS, "POST /quorate.v1.Groups/List", "PUT /v1/plugins/test/echo@2"] {
        let head = format!("content-encoding: gzip\r\n{JSON}");
        let told = ask(&served.address, first, &head, b"{}").await;
        assert_eq!(told.status, 415, "the plugin would receive compressed bytes: {told:?}");
    }
    // Too many headers, and a header that is too large.
    for headers in ["x: 1\r\n".repeat(101), format!("x: {}\r\n", "1".repeat(HEADER_BYTES_MAX))] {
        let told = ask(&served.address, COMMANDS, &headers, b"").await;
        assert_eq!(told.status, 431, "{told:?}");
    }
    let told = ask(&served.address, "GET /v1/groups/acme/there/commands", "", b"").await;
    assert_eq!((told.status, told.header("allow")), (405, Some("post, options")));
    let told =
        ask(&served.address, "PUT /v1/plugins/test/echo@2", "transfer-encoding: chunked\r\n", b"").await;
    assert_eq!(told.status, 411, "{told:?}");
}

/// Without the deadline, the whole body would arrive and the response would be different.
#[tokio::test(flavor = "multi_thread")]
async fn a_body_that_trickles_in_holds_its_place_no_longer_than_its_request_may_take() {
    let served = serve_with(&["acme/there"], |config| config.uploads_max = 1).await;
    for first in [COMMANDS, "PUT /v1/plugins/test/slow@1"] {
        let answer = trickle(&served.address, first).await;
        let is_ended = answer.starts_with("HTTP/1.1 504 ") && answer.contains("DEADLINE_EXCEEDED");
        assert!(is_ended, "{first}: {answer:?}");
    }
    let told = ask(&served.address, "PUT /v1/plugins/test/none@1", "", b"no component").await;
    assert_eq!(told.header("quorate-reason"), Some("plugin_not_wasm"), "the only upload slot is free again: {told:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_is_uploaded_as_it_is() {
    let served = serve(&[]).await;
    let bytes = Guest::store().apply("(call $ok (i32.const 0) (i32.const 0))").bytes();
    let told = ask(&served.address, "PUT /v1/plugins/test/quiet@1", "", &bytes).await;
    let published: Value = serde_json::from_str(&told.body).expect("JSON");
    assert_eq!((told.status, &published["plugin"]["reference"]), (200, &"test/quiet@1".into()));
    let told = ask(&served.address, "PUT /v1/plugins/test/none@1", "", b"no component").await;
    assert_eq!((told.status, told.header("quorate-reason")), (400, Some("plugin_not_wasm")));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_description_is_served() {
    let served = serve(&[]).await;
    let told = ask(&served.address, "GET /openapi.json", "", b"").await;
    let document: Value = serde_json::from_str(&told.body).expect("JSON");
    assert_eq!(document["openapi"], "3.1.0");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_session_timeout_respects_the_limit_of_the_group() {
    let served = serve(&["acme/there"]).await;
    let limits = quorate_proto::v1::GroupLimits { session_timeout_ms_max: Some(2_000), ..Default::default() };
    served.group_with("acme/short", limits).await;
    for (group, expected) in [("acme/there", "60000"), ("acme/short", "2000")] {
        let (_, opened) = call(&served, "Commands/OpenSession", &format!(r#"{{"group": "{group}"}}"#)).await;
        assert_eq!(opened["timeoutMs"], expected, "{opened}");
    }
}
