//! Tests of commands, queries, plugin uploads and JSON methods over HTTP.

use super::test_server::{TestServer, serve, serve_with};
use crate::{
    MESSAGE_BYTES_MAX,
    http::{
        HEADER_BYTES_MAX,
        methods::{JSON_BYTES_MAX, METHODS, accepts_json},
    },
};
use quorate_end_to_end::plain_http::{HttpResponse, send_request};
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
const SLOW_BODY_BYTES: usize = 10_000;
const SLOW_BYTE_DELAY: Duration = Duration::from_millis(5);

/// Sends a body byte by byte, and returns the raw response once the connection has closed.
async fn send_slowly(address: &str, request_line: &str) -> String {
    let stream = TcpStream::connect(address).await.expect("the client connects");
    let (mut reader, mut body) = stream.into_split();
    let head = format!(
        "{request_line} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {SLOW_BODY_BYTES}\r\nconnect-timeout-ms: 200\r\n\r\n"
    );
    let sending = async move {
        body.write_all(head.as_bytes()).await.expect("the write succeeds");
        for _ in 0..SLOW_BODY_BYTES {
            if body.write_all(b"x").await.is_err() {
                // The node has closed the connection.
                break;
            }
            sleep(SLOW_BYTE_DELAY).await;
        }
    };
    let mut raw_response = Vec::new();
    let _ = tokio::join!(reader.read_to_end(&mut raw_response), sending);
    String::from_utf8_lossy(&raw_response).into_owned()
}

pub(super) async fn call(server: &TestServer, method: &str, json: &str) -> (u16, Value) {
    let response =
        send_request(&server.address, &format!("POST /quorate.v1.{method}"), JSON, json.as_bytes()).await;
    (
        response.status,
        serde_json::from_str(&response.body).unwrap_or_else(|error| panic!("{error}: {response:?}")),
    )
}

fn outcome(response: &HttpResponse) -> (u16, Option<&str>, &str) {
    (response.status, response.header("quorate-outcome"), &response.body)
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_and_queries_use_raw_bodies() {
    let server = serve(&["acme/there"]).await;
    let response = send_request(&server.address, COMMANDS, "", b"add").await;
    assert_eq!(outcome(&response), (200, Some("reply"), "add"));
    assert!(response.header("quorate-index").is_some_and(|index| index != "0"), "{response:?}");
    for consistency in ["", "?consistency=local", "?consistency=bounded&max_staleness_ms=5000"] {
        let request_line = format!("POST /v1/groups/acme/there/queries{consistency}");
        let response = send_request(&server.address, &request_line, "", b"get").await;
        assert_eq!(outcome(&response), (200, Some("reply"), "get"), "{consistency}");
    }
    let response =
        send_request(&server.address, "POST /v1/groups/acme/there/queries?consistency=none", "", b"get")
            .await;
    assert_eq!((response.status, response.header("quorate-reason")), (400, Some("invalid_argument")));
    let response = send_request(&server.address, "POST /v1/groups/acme/nowhere/commands", "", b"add").await;
    assert_eq!((response.status, response.header("quorate-outcome")), (404, None));
    let error: Value = serde_json::from_str(&response.body).expect("JSON");
    assert_eq!((&error["code"], &error["reason"]), (&"not_found".into(), &"GROUP_NOT_FOUND".into()));
    assert!(error["cause"].is_string() && error["cure"].is_string(), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn command_repeated_with_same_session_and_sequence_number_is_applied_once() {
    let server = serve(&["acme/there"]).await;
    let opened =
        send_request(&server.address, "POST /v1/groups/acme/there/sessions?timeout_ms=5000", "", b"").await;
    assert_eq!(opened.status, 201, "{opened:?}");
    let session = opened.body.trim();
    let ticket = |sequence: u64| format!("quorate-ticket: {session}.{sequence}\r\n");
    let first = send_request(&server.address, COMMANDS, &ticket(1), b"one").await;
    assert_eq!((outcome(&first), first.header("quorate-repeated")), ((200, Some("reply"), "one"), None));
    let again = send_request(&server.address, COMMANDS, &ticket(1), b"one").await;
    assert_eq!(again.header("quorate-repeated"), Some("true"), "{again:?}");
    assert_eq!(again.header("quorate-index"), first.header("quorate-index"));
    let other = send_request(&server.address, COMMANDS, &ticket(1), b"two").await;
    assert_eq!(other.header("quorate-reason"), Some("sequence_reused"), "{other:?}");
    assert_eq!(send_request(&server.address, COMMANDS, "quorate-ticket: 1\r\n", b"one").await.status, 400);
    let close = format!("DELETE /v1/groups/acme/there/sessions/{session}");
    assert_eq!(send_request(&server.address, &close, "", b"").await.status, 200);
    let after_close = send_request(&server.address, COMMANDS, &ticket(2), b"two").await;
    assert_eq!(after_close.header("quorate-reason"), Some("session_expired"), "{after_close:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_unary_method_accepts_json() {
    let server = serve(&["acme/there"]).await;
    let (status, group) = call(&server, "Groups/Describe", r#"{"name": "acme/there"}"#).await;
    assert_eq!((status, &group["group"]["name"]), (200, &"acme/there".into()));
    assert!(group["group"]["id"].is_string(), "64-bit integers are encoded as strings: {group}");
    // With a byte order mark and CRLF, as some editors save files.
    let command = "\u{feff}{\"group\": \"acme/there\", \"command\": \"YWRk\"}\r\n";
    let (_, submitted) = call(&server, "Commands/Submit", command).await;
    assert_eq!(submitted["outcome"]["reply"], "YWRk");

    for (path, method) in METHODS.all() {
        let response = send_request(&server.address, &format!("POST {path}"), JSON, b"{}").await;
        let is_known = ![405, 415, 501].contains(&response.status);
        assert_eq!(is_known, accepts_json(method), "{path}: {response:?}");
        // Most methods refuse an empty request, but the error must come from the method and not from the
        // router.
        assert!(
            response.status == 200 || response.header("quorate-reason").is_some(),
            "{path}: {response:?}"
        );
        assert!(!response.body.contains("the path is not valid"), "{path}: {response:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_are_refused_before_the_body_is_read() {
    let server = serve(&["acme/there"]).await;
    let (status, error) = call(&server, "Groups/List", r#"{"tenants": "acme"}"#).await;
    assert_eq!((status, &error["reason"]), (400, &"INVALID_ARGUMENT".into()));
    assert!(error["message"].as_str().is_some_and(|message| message.contains("tenants")), "{error}");
    let response = send_request(&server.address, "POST /quorate.v1.Groups/List", "", b"{}").await;
    assert_eq!(response.status, 415, "a web page can send this without a preflight: {response:?}");
    // No body follows, so a node that waited for it would never respond.
    for (request_line, bytes, reason) in [
        (COMMANDS, MESSAGE_BYTES_MAX + 1, "command_too_large"),
        ("POST /v1/groups/acme/there/queries", MESSAGE_BYTES_MAX + 1, "request_too_large"),
        ("POST /quorate.v1.Groups/List", JSON_BYTES_MAX + 1, "invalid_argument"),
        ("PUT /v1/plugins/test/echo@2", 1 << 40, "plugin_too_large"),
    ] {
        let head = format!("content-length: {bytes}\r\n{JSON}");
        let response = send_request(&server.address, request_line, &head, b"").await;
        assert_eq!(
            (response.status, response.header("quorate-reason")),
            (413, Some(reason)),
            "{request_line}: {response:?}"
        );
    }
    for request_line in [COMMANDS, "POST /quorate.v1.Groups/List", "PUT /v1/plugins/test/echo@2"] {
        let head = format!("content-encoding: gzip\r\n{JSON}");
        let response = send_request(&server.address, request_line, &head, b"{}").await;
        assert_eq!(response.status, 415, "the plugin would receive compressed bytes: {response:?}");
    }
    // Too many headers, and a header that is too large.
    for headers in ["x: 1\r\n".repeat(101), format!("x: {}\r\n", "1".repeat(HEADER_BYTES_MAX))] {
        let response = send_request(&server.address, COMMANDS, &headers, b"").await;
        assert_eq!(response.status, 431, "{response:?}");
    }
    let response = send_request(&server.address, "GET /v1/groups/acme/there/commands", "", b"").await;
    assert_eq!((response.status, response.header("allow")), (405, Some("post, options")));
    let response =
        send_request(&server.address, "PUT /v1/plugins/test/echo@2", "transfer-encoding: chunked\r\n", b"")
            .await;
    assert_eq!(response.status, 411, "{response:?}");
}

/// If the deadline were not enforced, the whole body would eventually arrive, and the response would not be a
/// timeout.
#[tokio::test(flavor = "multi_thread")]
async fn slow_body_times_out_and_frees_its_upload_slot() {
    let server = serve_with(&["acme/there"], |config| config.uploads_max = 1).await;
    for request_line in [COMMANDS, "PUT /v1/plugins/test/slow@1"] {
        let raw_response = send_slowly(&server.address, request_line).await;
        let has_timed_out =
            raw_response.starts_with("HTTP/1.1 504 ") && raw_response.contains("DEADLINE_EXCEEDED");
        assert!(has_timed_out, "{request_line}: {raw_response:?}");
    }
    let response = send_request(&server.address, "PUT /v1/plugins/test/none@1", "", b"no component").await;
    assert_eq!(
        response.header("quorate-reason"),
        Some("plugin_not_wasm"),
        "the only upload slot is free again: {response:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn plugin_is_uploaded_as_raw_body() {
    let server = serve(&[]).await;
    let bytes = Guest::store().apply("(call $ok (i32.const 0) (i32.const 0))").bytes();
    let response = send_request(&server.address, "PUT /v1/plugins/test/quiet@1", "", &bytes).await;
    let published: Value = serde_json::from_str(&response.body).expect("JSON");
    assert_eq!((response.status, &published["plugin"]["reference"]), (200, &"test/quiet@1".into()));
    let response = send_request(&server.address, "PUT /v1/plugins/test/none@1", "", b"no component").await;
    assert_eq!((response.status, response.header("quorate-reason")), (400, Some("plugin_not_wasm")));
}

#[tokio::test(flavor = "multi_thread")]
async fn openapi_document_is_served() {
    let server = serve(&[]).await;
    let response = send_request(&server.address, "GET /openapi.json", "", b"").await;
    let document: Value = serde_json::from_str(&response.body).expect("JSON");
    assert_eq!(document["openapi"], "3.1.0");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_session_timeout_respects_the_limit_of_the_group() {
    let server = serve(&["acme/there"]).await;
    let limits = quorate_proto::v1::GroupLimits { session_timeout_ms_max: Some(2_000), ..Default::default() };
    server.create_group_with_limits("acme/short", limits).await;
    for (group, expected) in [("acme/there", "60000"), ("acme/short", "2000")] {
        let (_, opened) = call(&server, "Commands/OpenSession", &format!(r#"{{"group": "{group}"}}"#)).await;
        assert_eq!(opened["timeoutMs"], expected, "{opened}");
    }
}
