//! Tests of HTTP protocol details that proxies and unusual clients depend on.

use quorate_end_to_end::{Cluster, Settings, plain_http::send_request, report_skipped, wait};
use std::{fs, future::poll_fn, process::Command};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tonic::{
    body::Body,
    codegen::{Body as _, Service, http::Request},
};

const GROUP_PATH: &str = "/v1/groups/test/count";
const JSON_HEADER: &str = "content-type: application/json\r\n";

async fn node(configuration: &str) -> Cluster {
    Cluster::start_with(Settings { nodes: 1, configuration: configuration.to_owned(), ..Settings::default() })
        .await
}

async fn counter() -> Cluster {
    let cluster = node("").await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster
}

/// Sends a whole keep-alive request without reading the response, and returns the connection.
async fn send(cluster: &Cluster, method_and_path: &str, body: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.node(1).address()).await.expect("the node listens");
    let head = format!(
        "{method_and_path} HTTP/1.1\r\nhost: localhost\r\n{JSON_HEADER}content-length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(&[head.as_bytes(), body].concat()).await.expect("the node reads the request");
    stream
}

async fn read_until_closed(mut stream: TcpStream) -> String {
    let mut response = String::new();
    timeout(wait::WAIT_TIMEOUT / 2, stream.read_to_string(&mut response))
        .await
        .expect("it closes")
        .expect("no reset");
    response
}

#[tokio::test]
async fn head_over_http2_has_a_length_and_no_body() {
    let cluster = node("").await;
    let mut channel = cluster.channel(1).await;
    poll_fn(|context| channel.poll_ready(context)).await.expect("connected");
    let request = Request::head("/readyz").body(Body::empty()).expect("a valid request");
    let response = channel.call(request).await.expect("no protocol error");
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["content-length"], "3");
    assert!(response.body().is_end_stream());
}

#[tokio::test]
async fn an_idle_connection_closes_after_the_configured_time() {
    let cluster = node("[timeouts]\nhttp_idle_ms = 100\n").await;
    let response = read_until_closed(send(&cluster, "GET /healthz", b"").await).await;
    assert!(response.starts_with("HTTP/1.1 200 ") && !response.contains("connection: close"), "{response}");
}

#[tokio::test]
async fn a_client_can_finish_sending_a_refused_body() {
    let cluster = node("").await;
    // The body is larger than the socket buffers.
    let stream = send(&cluster, "POST /quorate.v1.Groups/List", &vec![b' '; 16 << 20]).await;
    let response = read_until_closed(stream).await;
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");

    let file = cluster.directory().join("body");
    fs::write(&file, vec![b' '; 5 << 20]).expect("written");
    let mut curl = Command::new("curl");
    curl.args([
        "--http2-prior-knowledge",
        "--noproxy",
        "*",
        "--write-out",
        "%{http_code}",
        "--header",
        JSON_HEADER.trim(),
    ]);
    curl.args(["--data-binary", &format!("@{}", file.display())]);
    match curl.arg(format!("http://{}/quorate.v1.Groups/List", cluster.node(1).address())).output() {
        Ok(output) => assert!(output.status.success() && output.stdout.ends_with(b"}413"), "{output:?}"),
        Err(error) => report_skipped("curl", &error.to_string()),
    }
}

#[tokio::test]
async fn half_closed_connection_still_gets_command_reply_but_its_watch_ends() {
    let cluster = counter().await;
    let mut command = send(&cluster, &format!("POST {GROUP_PATH}/commands"), b"add 7").await;
    command.shutdown().await.expect("half-closed");
    let response = read_until_closed(command).await;
    assert!(response.starts_with("HTTP/1.1 200 ") && response.ends_with("\r\n\r\n7"), "{response}");

    let mut watch = send(&cluster, &format!("GET {GROUP_PATH}/events"), b"").await;
    watch.read_u8().await.expect("the stream starts");
    watch.shutdown().await.expect("half-closed");
    assert!(read_until_closed(watch).await.contains(" 200 OK"));
}

#[tokio::test]
async fn retry_after_session_end_warns_of_unknown_outcome() {
    let cluster = counter().await;
    let address = cluster.node(1).address();
    let session = send_request(address, &format!("POST {GROUP_PATH}/sessions"), "", b"").await.body;
    let (submit, ticket) =
        (format!("POST {GROUP_PATH}/commands"), format!("quorate-ticket: {}.1\r\n", session.trim()));
    assert_eq!(send_request(address, &submit, &ticket, b"add 1").await.body, "1");
    send_request(address, &format!("DELETE {GROUP_PATH}/sessions/{}", session.trim()), "", b"").await;
    let retry = send_request(address, &submit, &ticket, b"add 1").await;
    assert_eq!((retry.status, retry.header("quorate-reason")), (404, Some("session_expired")));
    assert!(retry.body.contains("may have been applied"), "{retry:?}");
    assert_eq!(cluster.query_reply("count", "get").await, "1");
}

#[tokio::test]
async fn headers_and_parameters_take_effect_or_are_refused() {
    let cluster = counter().await;
    let (submit, add) = ("/quorate.v1.Commands/Submit", r#"{"group": "test/count", "command": "YWRkIDE="}"#);
    let chunks = "5\r\nadd 0\r\n0\r\n\r\n";
    let ticket = format!("{JSON_HEADER}quorate-ticket: 1.1.1\r\n");
    let mut mismatches = Vec::new();
    for (path, headers, body, expected) in [
        ("GROUP/commands", "transfer-encoding: gzip, chunked\r\n", chunks, 501),
        ("GROUP/commands", "transfer-encoding: gzip\r\ntransfer-encoding: chunked\r\n", chunks, 501),
        ("GROUP/commands", "transfer-encoding: Chunked\r\ncontent-encoding: Identity\r\n", chunks, 200),
        ("/quorate.v1.Groups/List", "content-type: Application/JSON; charset=utf-8\r\n", "{}", 200),
        ("/quorate.v1.Groups/List?tenant=other", JSON_HEADER, "{}", 400),
        (submit, ticket.as_str(), add, 400),
        ("GROUP/commands?ticket=1.1.1", "", "add 1", 400),
        ("GROUP/commands", "quorate-answered-below: 1\r\n", "add 1", 400),
        ("GROUP/commands", "quorate-ticket: 1.1.1\r\nquorate-ticket: 1.1.2\r\n", "add 1", 400),
        ("GROUP/commands", "quorate-redirect: yes\r\n", "add 1", 400),
        ("GROUP/queries?consistency=linearizable&consistency=local", "", "get", 400),
        ("GROUP/sessions", "", "timeout_ms=5000", 400),
        ("GROUP/sessions", JSON_HEADER, "{}", 201),
    ] {
        let method_and_path = format!("POST {}", path.replace("GROUP", GROUP_PATH));
        let status =
            send_request(cluster.node(1).address(), &method_and_path, headers, body.as_bytes()).await.status;
        if status != expected {
            mismatches.push(format!("{path} {headers:?}: {status} instead of {expected}"));
        }
    }
    for metadata in ["grpc-timeout: 5s", "quorate-ticket: 1.1.1"] {
        let headers = format!("content-type: application/grpc\r\n{metadata}\r\n");
        let response =
            send_request(cluster.node(1).address(), "POST /quorate.v1.Groups/List", &headers, &[0; 5]).await;
        if response.header("grpc-status") != Some("3") {
            mismatches.push(format!("{metadata}: not INVALID_ARGUMENT"));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
    assert_eq!(cluster.query_reply("count", "get").await, "0");
}
