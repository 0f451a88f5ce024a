//! Tests of the WebSocket that carries live queries.

use super::{
    authorization::TenantCluster,
    live::{GROUP, create, rows},
    metrics::{scrape, value},
    test_server::{TEST_TIMEOUT, TestServer, serve_with},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use futures::{SinkExt, StreamExt};
use quorate_end_to_end::{plain_http::send_request, wait};
use quorate_guests::Guest;
use quorate_proto::{
    reason,
    v1::{NodeStatusRequest, TokenRole, nodes_client::NodesClient},
};
use serde_json::{Value, json};
use tokio::{net::TcpStream, time::timeout};
use tokio_tungstenite::{
    WebSocketStream, client_async,
    tungstenite::{self, Message, client::IntoClientRequest},
};

const PATH: &str = "/v1/groups/acme/live/live";

struct Socket {
    socket: WebSocketStream<TcpStream>,
    unread: String,
    largest_message_bytes: usize,
}

impl Socket {
    async fn connect(server: &TestServer) -> Self {
        Self::from_origin(server, &format!("http://{}", server.address)).await.expect("a handshake")
    }

    async fn from_origin(server: &TestServer, origin: &str) -> Result<Self, tungstenite::Error> {
        let mut request = format!("ws://{}/v1/live", server.address).into_client_request()?;
        request.headers_mut().insert("origin", origin.parse().expect("a header"));
        let (socket, _) = client_async(request, TcpStream::connect(&server.address).await?).await?;
        Ok(Self { socket, unread: String::new(), largest_message_bytes: 0 })
    }

    async fn send(&mut self, message: Value) {
        self.socket.send(Message::text(message.to_string())).await.expect("the write succeeds");
    }

    async fn open(&mut self, id: u32, path: &str, request: &str) {
        self.send(
            json!({ "type": "open", "id": id, "path": path, "request": BASE64_STANDARD.encode(request) }),
        )
        .await;
    }

    /// Returns the next line, or the reason with which the node closed the socket.
    async fn line(&mut self) -> Result<Value, String> {
        loop {
            if let Some(end) = self.unread.find('\n') {
                let line: String = self.unread.drain(..=end).collect();
                return Ok(serde_json::from_str(&line).expect("JSON"));
            }
            match timeout(TEST_TIMEOUT, self.socket.next()).await.expect("a message arrives") {
                Some(Ok(Message::Text(text))) => {
                    self.largest_message_bytes = self.largest_message_bytes.max(text.len());
                    self.unread.push_str(&text);
                }
                Some(Ok(Message::Close(frame))) => return Err(frame.expect("a reason").reason.to_string()),
                Some(Ok(_)) => {}
                other => panic!("the socket broke: {other:?}"),
            }
        }
    }

    /// Returns the ID of the next query that has news, with its reply or the reason of its error.
    async fn next(&mut self) -> Result<(u64, String), String> {
        loop {
            let line = self.line().await?;
            let Some(id) = line["id"].as_u64() else { continue };
            let reply =
                BASE64_STANDARD.decode(line["answer"]["outcome"]["reply"].as_str().unwrap_or_default());
            let reply = String::from_utf8(reply.expect("base64")).expect("text");
            return Ok((id, line["error"]["reason"].as_str().map_or(reply, str::to_owned)));
        }
    }
}

async fn wait_for_open_queries(server: &TestServer, count: f64) {
    wait::until("the number of live queries settles", async || {
        let open = value(&scrape(server).await, "quorate_live_queries");
        if open == Some(count) { Ok(()) } else { Err(format!("{open:?} are open")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_socket_carries_many_queries_within_the_limits_of_streams() {
    const MANY: u32 = 200;
    let server = serve_with(&[], |config| config.watchers_max = MANY as usize + 1).await;
    create(&server, &rows()).await;
    for command in ["a1", "b1"] {
        server.submit(GROUP, command).await.expect("applied");
    }
    let mut socket = Socket::connect(&server).await;
    assert_eq!(socket.line().await, Ok(json!({ "type": "heartbeat", "intervalMs": 2000 })));
    for id in 1..=MANY {
        socket.open(id, PATH, "a").await;
    }
    for _ in 0..MANY {
        assert_eq!(socket.next().await.expect("an answer").1, "a1");
    }
    socket.open(1001, PATH, "b").await;
    assert_eq!(socket.next().await, Ok((1001, "b1".into())));
    socket.open(1002, PATH, "b").await;
    assert_eq!(socket.next().await, Ok((1002, reason::OVERLOADED.into())));
    let alarms = async || {
        let status = NodesClient::new(server.channel.clone()).status(NodeStatusRequest::default()).await;
        status.expect("a status").into_inner().alarms.join("; ")
    };
    assert!(alarms().await.contains("watchers_max"));

    for id in 1..=MANY {
        socket.send(json!({ "type": "close", "id": id })).await;
    }
    wait_for_open_queries(&server, 1.0).await;
    assert_eq!(alarms().await, "");
    let large: &str = format!("b{}", "é".repeat(20_000)).leak();
    server.submit(GROUP, "a2").await.expect("applied");
    server.submit(GROUP, large).await.expect("applied");
    assert_eq!(socket.next().await, Ok((1001, large.to_owned())));
    assert_eq!(socket.largest_message_bytes, 4 * 1024);

    server.stop.cancel();
    let ends = [Err("the node is shutting down".into()), Ok((1001, reason::SHUTTING_DOWN.into()))];
    assert!(ends.contains(&socket.next().await));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_query_is_authorized_with_the_latest_token() {
    let cluster = TenantCluster::start(&[]).await;
    let server = &cluster.server;
    create(server, &Guest::store().caller()).await;
    let token = cluster.create_token("acme", TokenRole::Read).await;
    cluster.require_tokens().await;
    let mut socket = Socket::connect(server).await;
    let cases = [
        ("", PATH, reason::TOKEN_MISSING),
        (&token, PATH, "acme/ada/read"),
        (&token, "/v1/groups/other/live/live", reason::PERMISSION_DENIED),
        (&cluster.admin_token, PATH, "ada/admin"),
        (&cluster.admin_token, "/v1/groups/acme/live/commands", reason::INVALID_ARGUMENT),
        (&cluster.admin_token, "/v1/groups/acme/live/live?consistency=local", reason::INVALID_ARGUMENT),
        (&cluster.admin_token, "/v1/groups/acme/live/live?key=a&key=b", reason::INVALID_ARGUMENT),
        (&cluster.admin_token, "not a path", reason::INVALID_ARGUMENT),
        ("", PATH, reason::TOKEN_MISSING),
    ];
    for (id, (token, path, expected)) in (1..).zip(cases) {
        socket.send(json!({ "type": "token", "token": token })).await;
        socket.open(id, path, "").await;
        assert_eq!(socket.next().await, Ok((id.into(), expected.into())), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_origins_and_protocol_violations_are_refused_with_the_cause() {
    let server = serve_with(&[], |_| {}).await;
    let foreign = Socket::from_origin(&server, "https://elsewhere.example").await;
    assert!(matches!(foreign, Err(tungstenite::Error::Http(response)) if response.status() == 403));
    assert_eq!(send_request(&server.address, "GET /v1/live", "", b"").await.status, 426);
    let open = |id, request: &str| json!({ "type": "open", "id": id, "path": PATH, "request": request });
    let cases = [
        (json!({ "type": "subscribe" }), "unknown variant"),
        (json!({ "type": "close", "id": 1, "é".repeat(200): 1 }), "unknown field"),
        (json!({ "type": "token", "token": "a\nb" }), "control character"),
        (open(0, ""), "must be positive"),
        (open(1, &"A".repeat(32 * 1024)), "exceeds 32768 bytes"),
    ];
    for (message, cause) in cases {
        let mut socket = Socket::connect(&server).await;
        socket.send(message).await;
        let reason = socket.next().await.expect_err("the socket is closed");
        assert!(reason.contains(cause), "{reason}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_of_a_client_that_has_lost_its_network_are_closed() {
    let server = serve_with(&[], |_| {}).await;
    create(&server, &rows()).await;
    let (mut lost, mut connected) = (Socket::connect(&server).await, Socket::connect(&server).await);
    for socket in [&mut lost, &mut connected] {
        socket.open(1, PATH, "a").await;
        socket.next().await.expect("an answer");
    }
    // Only a socket that is read answers pings.
    tokio::select! {
        () = wait_for_open_queries(&server, 1.0) => {}
        next = connected.next() => panic!("the connected client got {next:?}"),
    }
    server.submit(GROUP, "a1").await.expect("applied");
    assert_eq!(connected.next().await, Ok((1, "a1".into())));
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_client_skips_answers_instead_of_falling_behind() {
    let server = serve_with(&[], |_| {}).await;
    create(&server, &rows()).await;
    let (mut slow, mut fast) = (Socket::connect(&server).await, Socket::connect(&server).await);
    for socket in [&mut slow, &mut fast] {
        socket.open(1, PATH, "a").await;
        socket.next().await.expect("an answer");
    }
    let mut last = "";
    for number in 0..20 {
        last = format!("a{number}{}", "x".repeat(40_000)).leak();
        server.submit(GROUP, last).await.expect("applied");
        assert_eq!(fast.next().await, Ok((1, last.to_owned())));
        // This shows that the client is alive, without reading.
        slow.send(json!({ "type": "close", "id": 2 })).await;
    }
    let mut outdated = 0;
    while slow.next().await != Ok((1, last.to_owned())) {
        outdated += 1;
    }
    assert!(outdated <= 6, "{outdated} outdated answers");
}
