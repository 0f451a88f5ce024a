//! Tests of the allow list, of replies, and of single attempts against a server on the loopback interface.

use super::*;
use quorate_client::ANSWER_BYTES_MAX;
use reqwest::{Method, Url, header::HeaderMap};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

const SECRET: &str = "private/value";
/// The base of the tests that send nothing.
const BASE: &str = "http://127.0.0.1:1/v1";
const RETRY_FOR_MS: u64 = 5_000;

fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
    pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}

fn endpoint(base: &str) -> Endpoint {
    let (base, timeout) = (Url::parse(base).unwrap(), Duration::from_secs(120));
    let headers = headers(&[("x-api-key", &format!("Bearer {SECRET}")), ("x-version", "2")]);
    Endpoint {
        name: "acme/pay".to_owned(),
        allowed: AllowList::new(base.clone(), vec![Method::GET, Method::POST], &headers),
        secrets: Secrets::new(&headers),
        http: http::client(&base, headers, None, timeout).unwrap(),
        timeout,
        retry_for: Duration::from_millis(RETRY_FOR_MS),
        concurrency: 1,
        conflicts: Conflicts::new(timeout).into(),
    }
}

fn call(command: String) -> EndpointCall {
    EndpointCall { command: command.into(), idempotency_key: "key".to_owned(), ..EndpointCall::default() }
}

fn post(path: &str, headers: &Value) -> EndpointCall {
    call(json!({ "method": "POST", "path": path, "headers": headers }).to_string())
}

fn split(reply: &[u8]) -> (Value, &str) {
    let (line, body) = str::from_utf8(reply).unwrap().split_once('\n').unwrap();
    (serde_json::from_str(line).unwrap(), body)
}

#[test]
fn paths_stay_within_the_base() {
    let allowed = endpoint(BASE).allowed;
    let url = |path| allowed.request(&post(path, &json!({}))).map(|request| request.url().to_string());
    for path in ["/a/b.c/?x=../1", "/a%2Fb", "/.well-known/a...b", "/100%25", "/@a:1"] {
        assert_eq!(url(path), Ok(format!("{BASE}{path}")));
    }
    assert_eq!(url("/?x=1"), Ok(format!("{BASE}?x=1")));
    assert_eq!(url("/a b/\u{e9}"), Ok(format!("{BASE}/a%20b/%C3%A9")));
    let refused = "|a|//a|/..|/a/../../b|/%2e%2E/a|/..%2fa|/%252e%252e|/%2525252e%2525252e|/..;x/a|/..%20/a|/..\\a|\
        /..%5ca|/.\t./a|/..%00|/..%3f|/%c0%ae%c0%ae|/%u002e%u002e|/a#b|/a?%5Fmethod=DELETE";
    let long = "/a".repeat(5_000);
    for path in refused.split('|').chain([BASE, &long]) {
        assert!(allowed.request(&post(path, &json!({}))).is_err(), "{path}");
    }
}

#[test]
fn reserved_headers_and_malformed_messages_are_refused() {
    let allowed = endpoint(BASE).allowed;
    let refusal = |call: EndpointCall| allowed.request(&call).unwrap_err();
    let reserved = "X-Api-Key x_api.key Host Content-Length Transfer-Encoding Idempotency_Key Accept-Encoding \
        X-HTTP-Method-Override X-Forwarded-Host X-Original-URL";
    for name in reserved.split(' ') {
        assert!(refusal(post("/", &json!({ name: "a" }))).ends_with("is reserved"), "{name}");
    }
    for (call, expected) in [
        (post("/", &json!({ "a": "b\r\nc: d" })), "control character"),
        (post("/", &json!({ "a b": "c" })), "is invalid"),
        (post("/", &json!({ "a": "1", "A": "2" })), "is repeated"),
        (post("/", &json!({ "idempotency-key": "1", "Idempotency-Key": "2" })), "is repeated"),
        (post("/", &json!({ "idempotency-key": "" })), "is empty"),
        (post("/", &(0..65).map(|name| (name.to_string(), "a")).collect()), "at most 64"),
        (EndpointCall { key: "a".into(), ..post("/", &json!({})) }, "must be empty"),
        (call(String::new()), "JSON object"),
        (call(json!({ "method": "GET", "path": "/", "host": "a" }).to_string()), "JSON object"),
        (call(json!({ "method": "DELETE", "path": "/" }).to_string()), "GET, POST"),
        (call(format!("{}\na", json!({ "method": "GET", "path": "/" }))), "cannot have a body"),
    ] {
        assert!(refusal(call).contains(expected), "{expected}");
    }
}

#[test]
fn own_idempotency_key_depends_only_on_its_text_and_the_tenant() {
    let allowed = endpoint(BASE).allowed;
    let sent = |sender: &str, name: &str, key: &str| {
        let call = EndpointCall { sender: sender.to_owned(), ..post("/", &json!({ name: key })) };
        allowed.request(&call).unwrap().headers()["idempotency-key"].clone()
    };
    let expected = "9d5ef8d261cb9806992622808976ce47";
    assert_eq!(sent("acme/payouts", "Idempotency-Key", "payout-7"), expected);
    assert_eq!(sent("acme/copy", "idempotency-key", "payout-7"), expected);
    assert_ne!(sent("other/payouts", "idempotency-key", "payout-7"), expected);
    assert_ne!(sent("acme/payouts", "idempotency-key", "payout-7\n\u{e9}"), expected);
}

#[test]
fn reply_is_bounded_and_contains_no_secret_even_where_it_is_cut() {
    let secrets = endpoint(BASE).secrets;
    let long = "\"".repeat(5_000);
    let given =
        headers(&[("long", &long), ("a", "2"), ("a", SECRET), ("set-cookie", "b"), ("x-api-key", "c")]);
    let encode = |body: &str| response::encode(StatusCode::OK, &given, body.as_bytes(), &secrets);
    let line = json!({ "status": 200, "headers": { "a": "2, *************" } });
    assert_eq!(split(&encode("2\nprivate\\/value")), (line.clone(), "2\n**************"));
    let room = ANSWER_BYTES_MAX - encode("").len();
    assert_eq!(split(&encode(&"a".repeat(room))).0, line);
    for body in ["*".repeat(room + 1), SECRET.repeat(3_000), format!("*{}", SECRET.repeat(3_000))] {
        let reply = encode(&body);
        let (line, body) = split(&reply);
        assert_eq!(
            (reply.len(), &line["truncated"], body.trim_matches('*')),
            (ANSWER_BYTES_MAX, &json!(true), "")
        );
    }
}

/// Makes an attempt against a server that checks the request, sends `response` and closes the connection.
async fn attempt(response: &str, failing_for_ms: u64) -> CallOutcome {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = endpoint(&format!("http://{}/v1/", listener.local_addr().unwrap()));
    let server = async move {
        let (mut stream, mut request) = (listener.accept().await.unwrap().0, String::new());
        while !request.ends_with("\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap().into());
        }
        for part in [
            "POST /v1/a?b HTTP",
            "\nc: d\r",
            "idempotency-key: key\r",
            "content-length: 0\r",
            "accept-encoding: identity\r",
            SECRET,
        ] {
            assert!(request.contains(part), "{part}: {request}");
        }
        stream.write_all(format!("HTTP/1.1 {response}").as_bytes()).await.unwrap();
    };
    let call = EndpointCall { failing_for_ms, ..post("/a?b", &json!({ "C": "d" })) };
    let metrics = Metrics::default().endpoint(&endpoint.name);
    tokio::join!(endpoint.attempt(&call, &metrics), server).0
}

#[tokio::test]
async fn call_is_not_repeated_long_after_its_retry_period() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = endpoint(&format!("http://{}", listener.local_addr().unwrap()));
    let call = EndpointCall { failing_for_ms: RETRY_FOR_MS + 3_600_000, ..post("/", &json!({})) };
    let metrics = Metrics::default().endpoint(&endpoint.name);
    tokio::select! {
        outcome = endpoint.attempt(&call, &metrics) => assert_eq!(outcome, CallOutcome::Unknown),
        _ = listener.accept() => panic!("the call was sent"),
    }
}

#[tokio::test]
async fn only_network_errors_429_and_5xx_are_retried_until_the_period_ends() {
    for status in [200, 307, 404, 409] {
        let outcome = attempt(&format!("{status} X\r\nlocation: /other\r\n\r\nbody"), RETRY_FOR_MS).await;
        let CallOutcome::Reply(reply) = outcome else { panic!("{status}: {outcome:?}") };
        assert_eq!(split(&reply), (json!({ "status": status, "headers": { "location": "/other" } }), "body"));
    }
    for response in ["", "500 X\r\n\r\n", "429 X\r\n\r\n", "200 X\r\ncontent-length: 9\r\n\r\ncut"] {
        assert!(
            matches!(attempt(response, RETRY_FOR_MS - 1).await, CallOutcome::RetryAfter(_)),
            "{response}"
        );
        assert_eq!(attempt(response, RETRY_FOR_MS).await, CallOutcome::Unknown, "{response}");
    }
}

#[tokio::test]
async fn retry_after_is_followed_within_the_retry_period() {
    for (asked, expected) in [(3, 3), (600, 4)] {
        let outcome = attempt(&format!("503 X\r\nretry-after: {asked}\r\n\r\n"), 1_000).await;
        assert_eq!(outcome, CallOutcome::RetryAfter(Duration::from_secs(expected)));
    }
}

#[tokio::test]
async fn unusual_headers_do_not_hide_a_success() {
    for lines in [&*"a: b\r\n".repeat(1_000), "a: b\r\n c\r\n", "a : b\r\n", "a/b: c\r\n"] {
        let outcome = attempt(&format!("201 X\r\n{lines}\r\n"), 0).await;
        let CallOutcome::Reply(reply) = outcome else { panic!("{lines}: {outcome:?}") };
        assert_eq!(split(&reply).0["status"], 201);
    }
}

#[tokio::test]
async fn refusal_is_a_rejection_only_in_the_first_attempt() {
    let (endpoint, metrics) = (endpoint(BASE), Metrics::default().endpoint("acme/pay"));
    let first = call(String::new());
    assert!(matches!(endpoint.attempt(&first, &metrics).await, CallOutcome::Rejection(_)));
    assert_eq!(
        endpoint.attempt(&EndpointCall { failures: 1, ..first }, &metrics).await,
        CallOutcome::Unknown
    );
}
