//! Tests of the HTTP API on a cluster of three nodes, with requests like those of curl.

use quorate_end_to_end::{
    Cluster, Settings, memory,
    plain_http::{HttpResponse, send_request, send_request_from, wait_for_replicas},
    wait,
};
use serde_json::{Value, json};
use std::{
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

const COMMANDS_PATH: &str = "/v1/groups/test/count/commands";
/// The source address of the test's clients, which no node uses.
const CLIENT_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
/// Within this time, a follower forwards a command.
const FORWARDING_MS: u64 = 3_000;
/// Above [`FORWARDING_MS`], so that a follower still forwards to a leader that has just been paused.
const ELECTION_MS: u64 = 5_000;

/// Settings with which only the test's faults cause elections.
fn stable_leaders(configuration: &str) -> Settings {
    let configuration = format!("{configuration}[timeouts]\nelection_ms = {ELECTION_MS}\n");
    Settings { configuration, ..Settings::default() }
}

/// Pauses the leader while a follower is connected to it, and returns both.
async fn pause_leader(cluster: &Cluster) -> (u64, u64) {
    let leader = cluster.leader("count").await;
    let other = cluster.nodes().iter().find(|node| node.is_running() && node.id() != leader);
    let follower = other.expect("two of three nodes are running").id();
    let response = submit(cluster, follower, "").await;
    assert_eq!(response.status, 200, "{response:?}");
    cluster.node(leader).pause();
    (leader, follower)
}

async fn cluster_with_counter() -> Cluster {
    let cluster = Cluster::start().await;
    create_counter(&cluster).await;
    cluster
}

async fn create_counter(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    wait_for_replicas(&cluster.addresses(), "count").await;
}

async fn submit(cluster: &Cluster, node: u64, headers: &str) -> HttpResponse {
    send_request_from(
        CLIENT_IP,
        cluster.node(node).address(),
        &format!("POST {COMMANDS_PATH}"),
        headers,
        b"add 1",
    )
    .await
}

/// Opens a session through `node`, and returns its ID.
async fn open_session(cluster: &Cluster, node: u64) -> String {
    let opened = wait::until("a session is opened", async || {
        let method_and_path = "POST /v1/groups/test/count/sessions";
        let response = send_request(cluster.node(node).address(), method_and_path, "", b"").await;
        if response.status == 201 { Ok(response) } else { Err(format!("{response:?}")) }
    });
    opened.await.body.trim().to_owned()
}

#[tokio::test]
async fn followers_forward_commands_and_redirect_only_on_request() {
    let mut cluster = Cluster::prepare(&stable_leaders("[http]\nadvertise = \"localhost:PORT\"\n"));
    let port = |address: &str| address.rsplit_once(':').expect("a port").1.to_owned();
    for node in cluster.nodes() {
        node.reconfigure("PORT", &port(node.address()));
    }
    cluster.start_initial_nodes().expect("the nodes start");
    cluster.ready().await;
    create_counter(&cluster).await;
    for node in 1..=3 {
        let response = submit(&cluster, node, "").await;
        assert_eq!((response.status, response.body), (200, node.to_string()), "node {node}");
    }
    let add_nothing = async |node: u64| {
        let (address, method_and_path) = (cluster.node(node).address(), format!("POST {COMMANDS_PATH}"));
        send_request_from(CLIENT_IP, address, &method_and_path, "quorate-redirect: true\r\n", b"add 0").await
    };
    let leader = cluster.leader("count").await;
    let (redirected, applied) = (add_nothing(leader % 3 + 1).await, add_nothing(leader).await);
    // The redirect uses the leader's advertised client address, which differs from its peer address.
    let location = format!("http://localhost:{}{COMMANDS_PATH}", port(cluster.node(leader).address()));
    assert_eq!((redirected.status, redirected.header("location")), (307, Some(location.as_str())));
    assert_eq!(applied.body, "3");
}

#[tokio::test]
async fn after_leader_loss_only_commands_with_session_ticket_are_retried() {
    let mut cluster = Cluster::start_with(stable_leaders("")).await;
    create_counter(&cluster).await;
    let session = open_session(&cluster, 1).await;
    let leader = cluster.leader("count").await;
    let follower = (1..=3).find(|node| *node != leader).expect("three nodes");
    cluster.node_mut(leader).kill();
    let ticket = format!("quorate-ticket: {session}.1\r\n");
    for _ in 0..2 {
        let response = wait::until("the command is answered", async || {
            let response = submit(&cluster, follower, &ticket).await;
            if response.status == 503 || response.status == 504 { Err(response.body) } else { Ok(response) }
        })
        .await;
        assert_eq!((response.status, response.body.as_str()), (200, "1"), "{}", response.head);
    }

    let (_, follower) = pause_leader(&cluster).await;
    let lost = submit(&cluster, follower, &format!("connect-timeout-ms: {FORWARDING_MS}\r\n")).await;
    assert_eq!((lost.status, lost.header("quorate-reason")), (409, Some("outcome_unknown")), "{lost:?}");
}

#[tokio::test]
async fn possibly_applied_command_reports_unknown_outcome() {
    let mut cluster = Cluster::start_with(stable_leaders("")).await;
    create_counter(&cluster).await;
    let leader = cluster.leader("count").await;
    // Without this node, no new leader can be elected once the leader is lost.
    cluster.node_mut(leader % 3 + 1).kill();
    let session = open_session(&cluster, leader).await;
    // Only a request that outlasts an election reports a missing quorum.
    let timeout = format!("connect-timeout-ms: {}\r\n", ELECTION_MS + 1_000);
    let headers = format!("{timeout}quorate-ticket: {session}.1\r\n");
    let (leader, follower) = pause_leader(&cluster).await;
    let address = cluster.node(follower).address().to_owned();
    let method_and_path = format!("POST {COMMANDS_PATH}");
    let kill_leader = async {
        // The leader receives the command, and is killed before it responds.
        sleep(Duration::from_millis(FORWARDING_MS)).await;
        cluster.node_mut(leader).kill();
    };
    let (lost, ()) = tokio::join!(send_request(&address, &method_and_path, &headers, b"add 1"), kill_leader);
    assert_eq!((lost.status, lost.header("quorate-reason")), (503, Some("outcome_unknown")), "{lost:?}");
    wait::until("the follower notices that there is no leader", async || {
        let response = submit(&cluster, follower, &timeout).await;
        let reports_no_quorum =
            (response.status, response.header("quorate-reason")) == (503, Some("no_quorum"));
        if reports_no_quorum { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

#[tokio::test]
async fn node_without_quorum_passes_liveness_probe() {
    let mut cluster = Cluster::start().await;
    cluster.node_mut(1).kill();
    cluster.node_mut(2).kill();
    let response = send_request(cluster.node(3).address(), "GET /healthz", "", b"").await;
    assert_eq!((response.status, response.body.as_str()), (200, "ok\n"));
}

#[tokio::test]
async fn idle_watches_do_not_delay_shutdown() {
    let mut cluster = cluster_with_counter().await;
    let mut watches = Vec::new();
    for _ in 0..100 {
        let mut stream = TcpStream::connect(cluster.node(1).address()).await.expect("the node is listening");
        let head = b"GET /v1/groups/test/count/events HTTP/1.1\r\nhost: localhost\r\n\r\n";
        stream.write_all(head).await.expect("the node reads the request");
        stream.read_exact(&mut [0; 12]).await.expect("an answer");
        watches.push(stream);
    }
    let status = cluster.node_mut(1).terminate();
    let log = cluster.node(1).log();
    assert!(!log.contains("abandoning it"), "{log}");
    assert!(status.success() && !log.contains("aborting in-flight requests"), "{status:?}: {log}");
}

#[tokio::test]
async fn huge_body_is_refused_without_buffering() {
    const CHUNK_BYTES: usize = 1 << 20;
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let pid = cluster.node(1).process().expect("the node is running");
    let before = memory::resident_bytes(pid);
    let mut stream = TcpStream::connect(cluster.node(1).address()).await.expect("the node is listening");
    let head = "POST /quorate.v1.Commands/Submit HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                transfer-encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).await.expect("the node reads the request");
    let mut sent = 0;
    let chunk =
        [format!("{CHUNK_BYTES:x}\r\n").into_bytes(), vec![b' '; CHUNK_BYTES], b"\r\n".to_vec()].concat();
    while sent < 256 && stream.write_all(&chunk).await.is_ok() {
        sent += 1;
    }
    assert!(sent < 256, "the node accepted the whole body");
    let grown = memory::resident_bytes(pid).saturating_sub(before);
    assert!(grown < 32 << 20, "memory grew by {grown} bytes");
}

/// Calls an API method on `node` with a JSON body and extra headers. Returns the status and the JSON
/// response.
async fn call(cluster: &Cluster, node: u64, method: &str, headers: &str, json: &Value) -> (u16, Value) {
    let headers = format!("content-type: application/json\r\n{headers}");
    let method_and_path = format!("POST /quorate.v1.{method}");
    let json = json.to_string();
    let response = send_request_from(
        CLIENT_IP,
        cluster.node(node).address(),
        &method_and_path,
        &headers,
        json.as_bytes(),
    )
    .await;
    (
        response.status,
        serde_json::from_str(&response.body).unwrap_or_else(|error| panic!("{error}: {response:?}")),
    )
}

/// Returns the reason if `node` denies `method` to the caller. `caller` is the caller's authorization header.
async fn denial_reason(cluster: &Cluster, node: u64, method: &str, caller: &str) -> Option<Value> {
    // Commands and queries name a real group, so that followers forward them to the leader.
    let targets_group = method.starts_with("Commands/");
    let request = if targets_group { json!({ "group": "test/count" }) } else { json!({}) };
    let (status, response) = call(cluster, node, method, caller, &request).await;
    [401, 403].contains(&status).then(|| response["reason"].clone())
}

#[tokio::test]
async fn every_node_enforces_permissions_and_ignores_forged_headers() {
    let cluster = cluster_with_counter().await;
    let token = async |headers: &str, request: Value| {
        let (status, created) = call(&cluster, 1, "Access/CreateToken", headers, &request).await;
        assert_eq!(status, 200, "{created}");
        format!("authorization: Bearer {}\r\n", created["text"].as_str().expect("a token"))
    };
    let root = token("", json!({ "name": "root", "role": "TOKEN_ROLE_ADMIN" })).await;
    let tenant = json!({ "name": "test" });
    assert_eq!(call(&cluster, 1, "Access/CreateTenant", &root, &tenant).await.0, 200);
    let ada = json!({ "name": "ada", "tenant": "test", "role": "TOKEN_ROLE_PUBLISH" });
    let ada = token(&root, ada).await;

    let forged = "x-forwarded-for: 10.0.0.1\r\nforwarded: for=10.0.0.1\r\nx-real-ip: 10.0.0.1\r\n";
    let security = async |node| call(&cluster, node, "Access/GetSecurity", &root, &json!({})).await.1;
    let listed = json!({ "step": "SECURITY_STEP_LISTED" });
    assert_eq!(call(&cluster, 1, "Access/SetSecurity", &root, &listed).await.0, 200);
    for node in 1..=3 {
        wait::until("the node lists clients", async || {
            let response = security(node).await;
            if response["step"] == listed["step"] { Ok(()) } else { Err(response.to_string()) }
        })
        .await;
    }
    for node in 1..=3 {
        assert_eq!(submit(&cluster, node, forged).await.status, 200, "node {node}");
    }
    for node in 1..=3 {
        // This includes the leader, to which the other nodes forwarded the commands.
        let response = security(node).await;
        let clients = response["clients"].as_array().expect("a list");
        assert!(
            clients.len() == 1 && clients[0]["address"] == CLIENT_IP.to_string(),
            "node {node}: {response}"
        );
    }

    let metrics = async || send_request(cluster.node(1).address(), "GET /metrics", &root, b"").await.body;
    assert!(metrics().await.contains("\nquorate_tokens_required 0"));
    let required = json!({ "step": "SECURITY_STEP_REQUIRED" });
    assert_eq!(call(&cluster, 1, "Access/SetSecurity", &root, &required).await.0, 200);
    assert!(metrics().await.contains("\nquorate_tokens_required 1"));
    for node in 1..=3 {
        // Each node learns only after a short delay that tokens are now required.
        wait::until("the node requires tokens", async || {
            let response = submit(&cluster, node, forged).await;
            if response.status == 401 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
        // The body of an unauthenticated request is never read. A node that waited for the announced body
        // would not respond.
        let announced = format!("{forged}content-length: 1000000\r\n");
        let (address, method_and_path) = (cluster.node(node).address(), format!("POST {COMMANDS_PATH}"));
        let response = send_request_from(CLIENT_IP, address, &method_and_path, &announced, b"").await;
        assert_eq!(
            (response.status, response.header("www-authenticate")),
            (401, Some("bearer")),
            "{response:?}"
        );
        assert_eq!(submit(&cluster, node, &format!("{ada}{forged}")).await.status, 200, "node {node}");
        let create = |name: String| json!({ "name": name, "plugin": "test/counter@1" });
        let headers = format!("{ada}{forged}");
        let own = create(format!("test/of-{node}"));
        assert_eq!(call(&cluster, node, "Groups/Create", &headers, &own).await.0, 200);
        let foreign = create(format!("other/of-{node}"));
        assert_eq!(call(&cluster, node, "Groups/Create", &headers, &foreign).await.0, 403);
        for probe in ["GET /healthz", "GET /readyz"] {
            let response = send_request(cluster.node(node).address(), probe, "", b"").await;
            assert_eq!((response.status, response.body.as_str()), (200, "ok\n"), "{probe}");
        }
        let (_, response) = call(&cluster, node, "Access/ListRefusals", &root, &json!({})).await;
        let refusals = response["refusals"].as_array().expect("a list");
        // Skip any unrelated refusals from the cluster's startup.
        let mut client_refusals =
            refusals.iter().filter(|one| one["reason"] == "TOKEN_MISSING" || one["actor"] == "ada");
        assert!(client_refusals.all(|refusal| refusal["from"] == CLIENT_IP.to_string()), "{response}");
    }
    let (_, audit) = call(&cluster, 2, "Access/ListAudit", &root, &json!({ "tenant": "test" })).await;
    let records = audit["records"].as_array().expect("a list");
    let by_ada: Vec<&Value> = records.iter().filter(|record| record["actor"] == "ada").collect();
    assert_eq!(by_ada.len(), 3, "{audit}");
    let is_client_address = |from: &str| from.starts_with(&format!("{CLIENT_IP}:"));
    assert!(by_ada.iter().all(|record| record["from"].as_str().is_some_and(is_client_address)), "{audit}");

    let mut callers = vec![ada];
    for (tenant, role) in [("test", "READ"), ("test", "WRITE"), ("test", "ADMIN"), ("", "OPERATOR")] {
        let role = format!("TOKEN_ROLE_{role}");
        callers.push(token(&root, json!({ "name": role, "tenant": tenant, "role": role })).await);
    }
    let document = send_request(cluster.node(1).address(), "GET /openapi.json", "", b"").await.body;
    let document: Value = serde_json::from_str(&document).expect("JSON");
    let paths = document["paths"].as_object().expect("paths").keys();
    for method in paths.filter_map(|path| path.strip_prefix("/quorate.v1.")) {
        // A person needs the list of providers before signing in.
        let without_token = (method != "Issuers/ListSignInProviders").then(|| "TOKEN_MISSING".into());
        assert_eq!(denial_reason(&cluster, 2, method, "").await, without_token, "{method}");
        assert_eq!(denial_reason(&cluster, 2, method, &root).await, None, "{method}");
        for caller in &callers {
            let denial_at = |node| denial_reason(&cluster, node, method, caller);
            let (one, two, three) = tokio::join!(denial_at(1), denial_at(2), denial_at(3));
            assert!(one == two && two == three, "{method}: {one:?}, {two:?}, {three:?}");
        }
    }
}
