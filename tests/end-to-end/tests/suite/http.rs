//! Tests of the HTTP API on a cluster of three nodes, with requests like those of curl.

use quorate_end_to_end::{
    Cluster, Settings, memory,
    plain_http::{Told, ask, ask_from, runs_at},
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

const COMMANDS: &str = "/v1/groups/test/count/commands";
/// The source address of the test's clients, which no node uses.
const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

async fn counting() -> Cluster {
    let cluster = Cluster::start().await;
    count(&cluster).await;
    cluster
}

async fn count(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    runs_at(&cluster.addresses(), "count").await;
}

async fn submit(cluster: &Cluster, node: u64, headers: &str) -> Told {
    ask_from(CLIENT, cluster.node(node).address(), &format!("POST {COMMANDS}"), headers, b"add 1").await
}

/// Opens a session through `node`, and returns its ID.
async fn session(cluster: &Cluster, node: u64) -> String {
    let opened = wait::until("a session is opened", async || {
        let first = "POST /v1/groups/test/count/sessions";
        let told = ask(cluster.node(node).address(), first, "", b"").await;
        if told.status == 201 { Ok(told) } else { Err(format!("{told:?}")) }
    });
    opened.await.body.trim().to_owned()
}

#[tokio::test]
async fn every_node_takes_a_command_and_sends_a_client_on_only_if_it_asks() {
    let configuration = "[http]\nadvertise = \"localhost:PORT\"\n".to_owned();
    let mut cluster = Cluster::prepare(&Settings { configuration, ..Settings::default() });
    let port = |address: &str| address.rsplit_once(':').expect("a port").1.to_owned();
    for node in cluster.nodes() {
        node.reconfigure("PORT", &port(node.address()));
    }
    cluster.start_initial_nodes().expect("the nodes start");
    cluster.ready().await;
    count(&cluster).await;
    for node in 1..=3 {
        let told = submit(&cluster, node, "").await;
        assert_eq!((told.status, told.body), (200, node.to_string()), "node {node}");
    }
    let add_nothing = async |node: u64| {
        let (address, first) = (cluster.node(node).address(), format!("POST {COMMANDS}"));
        ask_from(CLIENT, address, &first, "quorate-redirect: true\r\n", b"add 0").await
    };
    wait::until("a follower redirects to the leader", async || {
        let leader = cluster.leader("count").await;
        let follower = (1..=3).find(|node| *node != leader).expect("three nodes");
        let (sent_on, done) = (add_nothing(follower).await, add_nothing(leader).await);
        // The redirect uses the leader's advertised client address, which differs from its peer address.
        let place = format!("http://localhost:{}{COMMANDS}", port(cluster.node(leader).address()));
        let is_sent_on = (sent_on.status, sent_on.header("location")) == (307, Some(place.as_str()));
        if is_sent_on && done.body == "3" { Ok(()) } else { Err(format!("{sent_on:?} {done:?}")) }
    })
    .await;
}

#[tokio::test]
async fn a_command_outlives_its_leader_with_a_ticket_and_is_not_repeated_without() {
    let mut cluster = counting().await;
    let session = session(&cluster, 1).await;
    let leader = cluster.leader("count").await;
    let follower = (1..=3).find(|node| *node != leader).expect("three nodes");
    cluster.node_mut(leader).kill();
    let ticket = format!("quorate-ticket: {session}.1\r\n");
    for _ in 0..2 {
        let told = wait::until("the command is answered", async || {
            let told = submit(&cluster, follower, &ticket).await;
            if told.status == 503 || told.status == 504 { Err(told.body) } else { Ok(told) }
        })
        .await;
        assert_eq!((told.status, told.body.as_str()), (200, "1"), "{}", told.head);
    }

    let lost = wait::until("a leader is lost that has got a command", async || {
        let leader = cluster.leader("count").await;
        let other = cluster.nodes().iter().find(|node| node.is_running() && node.id() != leader);
        let follower = other.expect("two of three nodes are running").id();
        // This command opens the follower's connection to the leader.
        submit(&cluster, follower, "").await;
        cluster.node(leader).pause();
        let told = submit(&cluster, follower, "connect-timeout-ms: 500\r\n").await;
        cluster.node(leader).resume();
        // On a slow machine, the follower may have detected the leader's loss before it forwarded the
        // command.
        if told.status == 409 { Ok(told) } else { Err(format!("{told:?}")) }
    })
    .await;
    assert_eq!(lost.header("quorate-reason"), Some("outcome_unknown"), "{lost:?}");
}

#[tokio::test]
async fn a_command_that_may_be_done_is_not_said_to_have_failed() {
    let mut cluster = counting().await;
    let leader = cluster.leader("count").await;
    // Without this node, no new leader can be elected once the leader is lost.
    cluster.node_mut(leader % 3 + 1).kill();
    let session = session(&cluster, leader).await;
    let headers = format!("connect-timeout-ms: 5000\r\nquorate-ticket: {session}.1\r\n");
    let (follower, told) = wait::until("a leader is lost that has got a command", async || {
        let leader = cluster.leader("count").await;
        let other = cluster.nodes().iter().find(|node| node.is_running() && node.id() != leader);
        let follower = other.expect("two of three nodes are running").id();
        // This command opens the follower's connection to the leader.
        submit(&cluster, follower, "").await;
        cluster.node(leader).pause();
        let address = cluster.node(follower).address().to_owned();
        let first = format!("POST {COMMANDS}");
        let lose = async {
            // The leader receives the command, and is killed before it responds.
            sleep(Duration::from_secs(1)).await;
            cluster.node_mut(leader).kill();
        };
        let (told, ()) = tokio::join!(ask(&address, &first, &headers, b"add 1"), lose);
        if told.header("quorate-reason") == Some("outcome_unknown") {
            return Ok((follower, told));
        }
        // On a slow machine, the follower may have detected the leader's loss before it forwarded the
        // command.
        cluster.node_mut(leader).start();
        Err(format!("{told:?}"))
    })
    .await;
    assert_eq!(told.status, 503, "{told:?}");
    wait::until("the follower notices that there is no leader", async || {
        let told = submit(&cluster, follower, "connect-timeout-ms: 3000\r\n").await;
        let is_noticed = (told.status, told.header("quorate-reason")) == (503, Some("no_quorum"));
        if is_noticed { Ok(()) } else { Err(format!("{told:?}")) }
    })
    .await;
}

#[tokio::test]
async fn a_node_without_a_majority_is_alive() {
    let mut cluster = Cluster::start().await;
    cluster.node_mut(1).kill();
    cluster.node_mut(2).kill();
    let told = ask(cluster.node(3).address(), "GET /healthz", "", b"").await;
    assert_eq!((told.status, told.body.as_str()), (200, "ok\n"));
}

#[tokio::test]
async fn silent_watches_do_not_hold_up_the_end_of_a_node() {
    let mut cluster = counting().await;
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
async fn a_huge_body_is_refused_before_it_takes_memory() {
    const PIECE: usize = 1 << 20;
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let process = cluster.node(1).process().expect("the node is running");
    let before = memory::resident_bytes(process);
    let mut stream = TcpStream::connect(cluster.node(1).address()).await.expect("the node is listening");
    let head = "POST /quorate.v1.Commands/Submit HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                transfer-encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).await.expect("the node reads the request");
    let mut sent = 0;
    let piece = [format!("{PIECE:x}\r\n").into_bytes(), vec![b' '; PIECE], b"\r\n".to_vec()].concat();
    while sent < 256 && stream.write_all(&piece).await.is_ok() {
        sent += 1;
    }
    assert!(sent < 256, "the node accepted the whole body");
    let grown = memory::resident_bytes(process).saturating_sub(before);
    assert!(grown < 32 << 20, "memory grew by {grown} bytes");
}

/// Calls an API method on `node` with a JSON body and extra headers. Returns the status and the JSON
/// response.
async fn call(cluster: &Cluster, node: u64, method: &str, headers: &str, json: &Value) -> (u16, Value) {
    let headers = format!("content-type: application/json\r\n{headers}");
    let first = format!("POST /quorate.v1.{method}");
    let json = json.to_string();
    let told = ask_from(CLIENT, cluster.node(node).address(), &first, &headers, json.as_bytes()).await;
    (told.status, serde_json::from_str(&told.body).unwrap_or_else(|error| panic!("{error}: {told:?}")))
}

/// Returns the reason if `node` denies `method` to the caller. `caller` is the caller's authorization header.
async fn refusal(cluster: &Cluster, node: u64, method: &str, caller: &str) -> Option<Value> {
    // Commands and queries name a real group, so that followers forward them to the leader.
    let of_group = method.starts_with("Commands/");
    let request = if of_group { json!({ "group": "test/count" }) } else { json!({}) };
    let (status, told) = call(cluster, node, method, caller, &request).await;
    [401, 403].contains(&status).then(|| told["reason"].clone())
}

#[tokio::test]
async fn every_node_lets_callers_do_what_is_theirs_whatever_they_say_of_themselves() {
    let cluster = counting().await;
    let token = async |headers: &str, request: Value| {
        let (status, made) = call(&cluster, 1, "Access/CreateToken", headers, &request).await;
        assert_eq!(status, 200, "{made}");
        format!("authorization: Bearer {}\r\n", made["text"].as_str().expect("a token"))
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
            let told = security(node).await;
            if told["step"] == listed["step"] { Ok(()) } else { Err(told.to_string()) }
        })
        .await;
    }
    for node in 1..=3 {
        assert_eq!(submit(&cluster, node, forged).await.status, 200, "node {node}");
    }
    for node in 1..=3 {
        // This includes the leader, to which the other nodes forwarded the commands.
        let told = security(node).await;
        let clients = told["clients"].as_array().expect("a list");
        assert!(clients.len() == 1 && clients[0]["address"] == CLIENT.to_string(), "node {node}: {told}");
    }

    let metrics = async || ask(cluster.node(1).address(), "GET /metrics", &root, b"").await.body;
    assert!(metrics().await.contains("\nquorate_tokens_required 0"));
    let required = json!({ "step": "SECURITY_STEP_REQUIRED" });
    assert_eq!(call(&cluster, 1, "Access/SetSecurity", &root, &required).await.0, 200);
    assert!(metrics().await.contains("\nquorate_tokens_required 1"));
    for node in 1..=3 {
        // Each node learns of the new security step after a short delay.
        wait::until("the node requires tokens", async || {
            let told = submit(&cluster, node, forged).await;
            if told.status == 401 { Ok(()) } else { Err(format!("{told:?}")) }
        })
        .await;
        // The body of an unauthenticated request is never read. A node that waited for the announced body
        // would not respond.
        let announced = format!("{forged}content-length: 1000000\r\n");
        let (address, first) = (cluster.node(node).address(), format!("POST {COMMANDS}"));
        let told = ask_from(CLIENT, address, &first, &announced, b"").await;
        assert_eq!((told.status, told.header("www-authenticate")), (401, Some("bearer")), "{told:?}");
        assert_eq!(submit(&cluster, node, &format!("{ada}{forged}")).await.status, 200, "node {node}");
        let create = |name: String| json!({ "name": name, "plugin": "test/counter@1" });
        let headers = format!("{ada}{forged}");
        let own = create(format!("test/of-{node}"));
        assert_eq!(call(&cluster, node, "Groups/Create", &headers, &own).await.0, 200);
        let foreign = create(format!("other/of-{node}"));
        assert_eq!(call(&cluster, node, "Groups/Create", &headers, &foreign).await.0, 403);
        for probe in ["GET /healthz", "GET /readyz"] {
            let told = ask(cluster.node(node).address(), probe, "", b"").await;
            assert_eq!((told.status, told.body.as_str()), (200, "ok\n"), "{probe}");
        }
        let (_, told) = call(&cluster, node, "Access/ListRefusals", &root, &json!({})).await;
        let refusals = told["refusals"].as_array().expect("a list");
        // Skip any unrelated refusals from the cluster's startup.
        let mut of_clients =
            refusals.iter().filter(|one| one["reason"] == "TOKEN_MISSING" || one["actor"] == "ada");
        assert!(of_clients.all(|refusal| refusal["from"] == CLIENT.to_string()), "{told}");
    }
    let (_, audit) = call(&cluster, 2, "Access/ListAudit", &root, &json!({ "tenant": "test" })).await;
    let records = audit["records"].as_array().expect("a list");
    let by_ada: Vec<&Value> = records.iter().filter(|record| record["actor"] == "ada").collect();
    assert_eq!(by_ada.len(), 3, "{audit}");
    let is_there = |from: &str| from.starts_with(&format!("{CLIENT}:"));
    assert!(by_ada.iter().all(|record| record["from"].as_str().is_some_and(is_there)), "{audit}");

    let mut callers = vec![ada];
    for (tenant, role) in [("test", "READ"), ("test", "WRITE"), ("test", "ADMIN"), ("", "OPERATOR")] {
        let role = format!("TOKEN_ROLE_{role}");
        callers.push(token(&root, json!({ "name": role, "tenant": tenant, "role": role })).await);
    }
    let document = ask(cluster.node(1).address(), "GET /openapi.json", "", b"").await.body;
    let document: Value = serde_json::from_str(&document).expect("JSON");
    let paths = document["paths"].as_object().expect("paths").keys();
    for method in paths.filter_map(|path| path.strip_prefix("/quorate.v1.")) {
        assert_eq!(refusal(&cluster, 2, method, "").await, Some("TOKEN_MISSING".into()), "{method}");
        assert_eq!(refusal(&cluster, 2, method, &root).await, None, "{method}");
        for caller in &callers {
            let at = |node| refusal(&cluster, node, method, caller);
            let (one, two, three) = tokio::join!(at(1), at(2), at(3));
            assert!(one == two && two == three, "{method}: {one:?}, {two:?}, {three:?}");
        }
    }
}
