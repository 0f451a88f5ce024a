//! Checks the released HTTP API: the routes and parameters in `/openapi.json`, and the statuses, headers and
//! JSON fields of real responses.

use crate::json_output::add_fields;
use quorate_compatibility::assert_still_offered;
use quorate_end_to_end::{
    Cluster, Settings, component,
    plain_http::{HttpResponse, send_request, wait_for_replicas},
    wait::WAIT_TIMEOUT,
};
use serde_json::Value;
use std::{collections::BTreeSet, fs};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

const GROUP: &str = "/v1/groups/test/faulty";
/// Response headers that belong to the transport.
const IGNORED: [&str; 4] = ["connection", "content-length", "date", "transfer-encoding"];
/// Response headers whose values differ from run to run.
const VARYING: [&str; 5] =
    ["content-security-policy", "etag", "location", "quorate-index", "quorate-time-ms"];

/// Requests to the group's leader: a name, the method and path, the headers, and the body. `GROUP` stands for the
/// group's path and `SESSION` for the ID of an open session.
const REQUESTS: &[(&str, &str, &str, &str)] = &[
    ("liveness", "GET /healthz", "", ""),
    ("readiness", "GET /readyz", "", ""),
    ("metrics", "GET /metrics", "", ""),
    ("reply", "POST GROUP/commands", "", "set milk"),
    ("rejection", "POST GROUP/commands", "", "reject"),
    ("trap", "POST GROUP/commands", "", "trap"),
    ("query", "POST GROUP/queries", "", "get"),
    ("bounded query", "POST GROUP/queries?consistency=bounded&max_staleness_ms=60000", "", "get"),
    ("ticket", "POST GROUP/commands", "Quorate-Ticket: SESSION.1", "set tea"),
    (
        "next ticket",
        "POST GROUP/commands",
        "Quorate-Ticket: SESSION.2\r\nQuorate-Answered-Below: 1",
        "set rice",
    ),
    ("repeated ticket", "POST GROUP/commands", "Quorate-Ticket: SESSION.1", "set tea"),
    ("idempotency key", "POST GROUP/commands", "Idempotency-Key: first", "set milk"),
    ("repeated idempotency key", "POST GROUP/commands", "Idempotency-Key: first", "set milk"),
    ("reused idempotency key", "POST GROUP/commands", "Idempotency-Key: first", "set tea"),
    ("routing key", "POST GROUP/queries?key=ada", "", "get"),
    ("console", "GET /console/", "", ""),
    ("close session", "DELETE GROUP/sessions/SESSION", "", ""),
    ("method", "POST /quorate.v1.Groups/List", "Content-Type: application/json", "{}"),
    ("unknown group", "POST /v1/groups/test/none/commands", "", "get"),
    ("unknown path", "GET /none", "", ""),
    ("wrong method", "GET GROUP/commands", "", ""),
    ("timeout", "POST GROUP/queries", "Connect-Timeout-Ms: 60000", "get"),
    ("invalid timeout", "POST GROUP/queries", "Connect-Timeout-Ms: soon", "get"),
    ("invalid token", "POST GROUP/queries", "Authorization: Bearer quorate_1", "get"),
    ("compressed body", "POST GROUP/commands", "Content-Encoding: gzip", "get"),
    ("allowed origin", "POST GROUP/queries", "Origin: https://console.example", "get"),
    ("other origin", "POST GROUP/queries", "Origin: https://other.example", "get"),
    (
        "preflight",
        "OPTIONS GROUP/commands",
        "Origin: https://console.example\r\nAccess-Control-Request-Method: POST",
        "",
    ),
];

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn add_routes(document: &Value, facts: &mut BTreeSet<String>) {
    for (path, operations) in entries(&document["paths"]) {
        for (method, operation) in entries(operations) {
            let mut add = |fact: String| facts.insert(format!("{} {path} {fact}", method.to_uppercase()));
            add(format!("is the operation {}", operation["operationId"]));
            for parameter in items(&operation["parameters"]) {
                let name = format!("{} in {}", parameter["name"], parameter["in"]).replace('"', "");
                add(format!("takes {name}"));
                for choice in items(&parameter["schema"]["enum"]) {
                    add(format!("takes {name} with the value {choice}"));
                }
            }
        }
    }
}

fn add_head(name: &str, head: &str, facts: &mut BTreeSet<String>) {
    facts.insert(format!("{name}: status {}", head.split(' ').nth(1).expect("a status line")));
    for (header, value) in head.lines().filter_map(|line| line.split_once(": ")) {
        if VARYING.contains(&header) {
            facts.insert(format!("{name}: header {header}"));
        } else if !IGNORED.contains(&header) {
            // Each item of a header's list is a separate fact, so that later versions may add items.
            facts.extend(value.split(", ").map(|item| format!("{name}: header {header}: {item}")));
        }
    }
}

fn add_response(name: &str, response: &HttpResponse, facts: &mut BTreeSet<String>) {
    add_head(name, &response.head, facts);
    if response.header("content-type") == Some("application/json") {
        add_fields(&format!("{name}: body"), &serde_json::from_str(&response.body).expect("JSON"), facts);
    }
}

/// Opens a stream of server-sent events, and calls `trigger` once it has started. Adds the facts of its
/// response head and first event.
async fn add_stream(
    name: &str,
    address: &str,
    request: &str,
    headers: &str,
    body: &str,
    trigger: impl AsyncFn(),
    facts: &mut BTreeSet<String>,
) {
    let mut stream = TcpStream::connect(address).await.expect("the node listens");
    let request = format!(
        "{request} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {}\r\n{headers}\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await.expect("the node reads");
    let mut lines = BufReader::new(stream).lines();
    let mut next_line = async || lines.next_line().await.expect("text").expect("the stream stays open");
    let read = async {
        let mut head = String::new();
        while !head.ends_with("\n\n") {
            head += &(next_line().await.to_lowercase() + "\n");
        }
        add_head(name, &head, facts);
        trigger().await;
        loop {
            match next_line().await.split_once(": ") {
                Some(("event", kind)) => drop(facts.insert(format!("{name}: event {kind}"))),
                Some(("id", _)) => drop(facts.insert(format!("{name}: id"))),
                Some(("data", data)) => {
                    return add_fields(
                        &format!("{name}: data"),
                        &serde_json::from_str(data).expect("JSON"),
                        facts,
                    );
                }
                _ => {}
            }
        }
    };
    timeout(WAIT_TIMEOUT, read).await.unwrap_or_else(|_| panic!("{name}: no event arrived"));
}

#[tokio::test]
async fn http_keeps_its_routes_statuses_headers_and_fields() {
    // The group has no replica on node 2, so its leader cannot change.
    let configuration = "[http]\norigins = [\"https://console.example\"]".to_owned();
    let cluster = Cluster::start_with(Settings { nodes: 2, configuration, ..Settings::default() }).await;
    let (leader, other) = (cluster.node(1).address(), cluster.node(2).address());
    let mut facts = BTreeSet::new();

    let document = send_request(leader, "GET /openapi.json", "", b"").await;
    add_routes(&serde_json::from_str(&document.body).expect("JSON"), &mut facts);

    cluster.upload("faulty").await;
    cluster.create_on("faulty", "faulty", &[1]).await;
    wait_for_replicas(&[leader.to_owned()], "faulty").await;
    let plugin = fs::read(component("faulty")).expect("a built plugin");
    add_response(
        "upload",
        &send_request(leader, "PUT /v1/plugins/test/faulty@2", "", &plugin).await,
        &mut facts,
    );
    let session = send_request(leader, &format!("POST {GROUP}/sessions?timeout_ms=600000"), "", b"").await;
    add_response("open session", &session, &mut facts);

    let fill = |text: &str| text.replace("GROUP", GROUP).replace("SESSION", session.body.trim());
    for (name, request, headers, body) in REQUESTS {
        let headers = if headers.is_empty() { String::new() } else { fill(headers) + "\r\n" };
        add_response(
            name,
            &send_request(leader, &fill(request), &headers, body.as_bytes()).await,
            &mut facts,
        );
    }
    let submit = fill("POST GROUP/commands");
    add_response("forwarded", &send_request(other, &submit, "", b"set milk").await, &mut facts);
    add_response(
        "redirect",
        &send_request(other, &submit, "Quorate-Redirect: true\r\n", b"set milk").await,
        &mut facts,
    );

    let emit = async || drop(cluster.submit_reply("faulty", "emit paid 19").await);
    add_stream("events", leader, &fill("GET GROUP/events?topic=paid"), "", "", emit, &mut facts).await;
    let keyed = fill("POST GROUP/commands?key=ada");
    let emit = async || drop(send_request(leader, &keyed, "", b"emit paid 19").await);
    add_stream("events of a key", leader, &fill("GET GROUP/events?key=ada"), "", "", emit, &mut facts).await;
    add_stream("live query", leader, &fill("POST GROUP/live"), "", "get", async || {}, &mut facts).await;
    // Resumes near the start of the audit log, so the first event is the tenant's first upload.
    add_stream(
        "audit",
        leader,
        "GET /v1/audit?tenant=test",
        "Last-Event-ID: 1.0\r\n",
        "",
        async || {},
        &mut facts,
    )
    .await;
    assert_still_offered("http", &facts);
}
