//! Tests of endpoints, with a real gateway and with a worker of the Rust client.

use super::{
    cluster, create_bank, expect_account,
    outbox::{expect_backlog, outbox_when},
    submit,
};
use crate::{
    api::retained_events::json,
    monitoring::broken_states::problems,
    webhooks::{API_KEY, PATH, Receiver, assert_no_secrets, logged_after, respond, start_gateway},
};
use quorate_client::{CallOutcome, ClientConfig, ClientError, EndpointWorker, ReceivedCall, reason};
use quorate_end_to_end::{Cluster, Settings, metrics::reserved_labels, plain_http::send_request, wait};
use serde_json::json;
use std::time::Duration;
use tokio::time::timeout;

/// Starts a cluster whose group `test/from` runs the typed probe.
async fn probe_cluster(nodes: u64) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes, ..Settings::default() }).await;
    cluster.upload("probe-rust").await;
    cluster.create("from", "probe-rust").await;
    cluster
}

/// Returns an `[[endpoint]]` table. Its timeout lets a test hold a request.
fn endpoint(name: &str, server: &Receiver) -> String {
    format!(
        "[[endpoint]]\nname = 'test/{name}'\nurl = '{}'\nmethods = ['POST']\ntimeout = '5min'\n\
         headers = {{ X-Api-Key = {{ env = 'API_KEY' }} }}\n",
        server.origin()
    )
}

fn fetch(cluster: &Cluster, id: &str, endpoint: &str, path: &str) {
    json(
        cluster,
        &format!(
            "call test/from fetch route=r id={id} endpoint={endpoint} method=POST path={path} body={id}"
        ),
    );
}

async fn expect_outcome(cluster: &Cluster, id: &str, expected: &str) {
    wait::until(&format!("{id} is {expected}"), async || {
        let row = json(cluster, &format!("call test/from get route=r name={id} number=1")).to_string();
        if row.contains(expected) { Ok(()) } else { Err(row) }
    })
    .await;
}

async fn next(worker: &mut EndpointWorker) -> Result<ReceivedCall, ClientError> {
    timeout(wait::WAIT_TIMEOUT, worker.next()).await.expect("a call or an error arrives")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_replies_refuses_retries_and_gives_up_while_another_call_hangs() {
    let (cluster, server) = (probe_cluster(1).await, Receiver::start().await);
    fetch(&cluster, "slow", "pay", PATH);
    expect_backlog(&cluster, 1, "no_gateway").await;
    let config = format!(
        "{}concurrency = 2\n{}retry_for = '1ms'",
        endpoint("pay", &server),
        endpoint("brief", &server)
    );
    let gateway = start_gateway(&cluster, &config, &server, "");
    let (slow, connection) = server.hold().await;
    assert_eq!([&slow.body, &slow.headers["x-probe"], &slow.headers["x-api-key"]], ["slow", "slow", API_KEY]);
    assert_eq!(slow.headers["accept-encoding"], "identity");

    fetch(&cluster, "failing", "pay", PATH);
    let failing = server.answer("429 Too Many Requests\r\nretry-after: 600").await;
    assert_ne!(failing.headers["idempotency-key"], slow.headers["idempotency-key"]);
    expect_backlog(&cluster, 2, "endpoint_failing").await;
    fetch(&cluster, "outside", "pay", "/%2e%2e/admin");
    expect_outcome(&cluster, "outside", "rejected REQUEST_REFUSED").await;

    fetch(&cluster, "hopeless", "brief", PATH);
    assert_eq!(server.answer("500 Error").await.headers, server.answer("503 Error").await.headers);
    expect_outcome(&cluster, "hopeless", "unknown").await;
    let address = logged_after(&gateway, "metrics are at http://").await;
    let page = send_request(address.trim_end_matches("/metrics"), "GET /metrics", "", b"").await.body;
    for series in [
        r#"calls_total{name="test/pay",outcome="rejection"} 1"#,
        r#"failures_total{name="test/brief",source="server"} 2"#,
        r#"requests_in_flight{name="test/pay"} 1"#,
    ] {
        assert!(page.contains(&format!("quorate_gateway_endpoint_{series}\n")), "{series}: {page}");
    }
    assert!(reserved_labels(&page).is_empty(), "{page}");

    // The response quotes the secret header.
    respond(connection, "402 Payment Required\r\ncontent-type: text/plain").await;
    let output = gateway.terminate().await;
    assert_eq!(output.code, 0, "{output:?}");
    assert_no_secrets(&output.stderr);
    expect_outcome(&cluster, "slow", &format!("applied 402 text/plain {}", "*".repeat(API_KEY.len()))).await;
    json(&cluster, &expect_backlog(&cluster, 1, "no_gateway").await);
    expect_outcome(&cluster, "failing", "unknown").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_keeps_its_key_and_gets_one_outcome_when_the_gateway_and_the_leader_are_killed() {
    let (mut cluster, server) = (probe_cluster(3).await, Receiver::start().await);
    let config = endpoint("pay", &server);
    let gateway = start_gateway(&cluster, &config, &server, "");
    fetch(&cluster, "charge", "pay", PATH);
    let (first, _abandoned) = server.hold().await;
    assert_no_secrets(&gateway.kill().stderr);

    let _gateway = start_gateway(&cluster, &config, &server, "");
    let (second, late) = server.hold().await;
    assert_eq!(second.headers, first.headers);
    let leader = cluster.leader("from").await;
    cluster.node_mut(leader).kill();
    // Every further election repeats the call.
    let answer_all = async {
        while server.answer("201 Created\r\ncontent-type: text/plain").await.headers == first.headers {}
    };
    tokio::select! {
        () = answer_all => panic!("a repeated request has other headers"),
        () = expect_outcome(&cluster, "charge", "applied 201") => {}
    }
    respond(late, "200 OK").await;
    outbox_when(&cluster, "the outbox is empty", |outbox| outbox["backlogs"] == json!([])).await;
    expect_outcome(&cluster, "charge", "applied 201").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_follows_a_split_within_its_token_and_the_rate_limit() {
    let mut cluster = cluster(1).await;
    json(&cluster, "tenant create test");
    create_bank(&cluster, "from", "--ordered --fixed");
    let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
    let token = json(&cluster, "token create worker --tenant test --role gateway");
    let client = cluster.client(config).expect("valid addresses");
    client.replace_token(token["text"].as_str().expect("the token's text")).expect("a valid token");
    let foreign = next(&mut client.serve_endpoint("other/pay", 1)).await;
    assert_eq!(foreign.expect_err("another tenant").reason, reason::PERMISSION_DENIED);

    let mut worker = client.serve_endpoint("test/pay", 2);
    submit(&cluster, "from", "open z 10").await;
    submit(&cluster, "from", "transfer z endpoint:pay a 3").await;
    let before = next(&mut worker).await.expect("a call");
    assert_eq!((&*before.request().sender, &*before.request().command), ("test/from", &b"credit a 3"[..]));
    json(&cluster, "group split test/from --at m");
    let after = next(&mut worker).await.expect("the new range repeats the call");
    assert_eq!(after.request().idempotency_key, before.request().idempotency_key);
    assert_eq!([before.request().failures, after.request().failures], [0, 1]);

    // The worker has no capacity, so this call waits at the node, where the hold must still stop it.
    submit(&cluster, "from", "transfer z endpoint:pay a 1").await;
    json(&cluster, "group outbox test/from --hold");
    for call in [before, after] {
        call.finish(CallOutcome::Rejection("declined".into())).expect("it is short");
    }
    expect_account(&cluster, "from", "z", "9 1 0").await;
    json(&cluster, "group outbox test/from --drop endpoint:pay --accept-loss");
    json(&cluster, "group outbox test/from --release");

    submit(&cluster, "from", "transfer z endpoint:pay a 2").await;
    json(&cluster, "tenant quota test --commands-per-second 1");
    let retrying = tokio::spawn(async move {
        loop {
            let call = match next(&mut worker).await {
                Ok(call) => call,
                Err(error) => return error,
            };
            assert_eq!(call.request().command, "credit a 2");
            call.finish(CallOutcome::RetryAfter(Duration::ZERO)).expect("it has no payload");
        }
    });
    expect_backlog(&cluster, 1, "throttled").await;
    json(&cluster, &format!("token revoke {}", token["id"]));
    assert_eq!(retrying.await.expect("only the last call arrives").reason, reason::TOKEN_INVALID);
    expect_backlog(&cluster, 1, "no_gateway").await;

    // A stopping node ends the stream, instead of waiting for the call.
    let mut worker = cluster.client(config).expect("valid addresses").serve_endpoint("test/pay", 1);
    let _unfinished = next(&mut worker).await.expect("a call");
    cluster.node_mut(1).terminate();
    assert_eq!(next(&mut worker).await.expect_err("the node has stopped").reason, reason::SHUTTING_DOWN);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conflict_is_retried_only_if_an_earlier_attempt_may_be_in_progress() {
    let (mut cluster, server) = (probe_cluster(1).await, Receiver::start().await);
    let config = endpoint("pay", &server);
    let gateway = start_gateway(&cluster, &config, &server, "");
    fetch(&cluster, "charge", "pay", PATH);
    let (first, _in_progress) = server.hold().await;
    // Neither the next leader nor the next gateway has seen the first attempt.
    assert_no_secrets(&gateway.kill().stderr);
    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    let _gateway = start_gateway(&cluster, &config, &server, "");
    for status in ["409 Conflict", "201 Created"] {
        assert_eq!(
            server.answer(&format!("{status}\r\ncontent-type: text/plain")).await.headers,
            first.headers
        );
    }
    expect_outcome(&cluster, "charge", "applied 201").await;

    fetch(&cluster, "taken", "pay", PATH);
    server.answer("409 Conflict\r\ncontent-type: text/plain").await;
    expect_outcome(&cluster, "taken", "applied 409").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_outcomes_are_a_problem_that_names_the_endpoint() {
    let (cluster, server) = (probe_cluster(1).await, Receiver::start().await);
    let _gateway =
        start_gateway(&cluster, &format!("{}retry_for = '0s'", endpoint("pay", &server)), &server, "");
    for (id, status, outcome) in [("a", 503, "unknown"), ("b", 503, "unknown"), ("c", 201, "applied 201")] {
        fetch(&cluster, id, "pay", PATH);
        server.answer(&format!("{status} X\r\ncontent-type: text/plain")).await;
        expect_outcome(&cluster, id, outcome).await;
    }
    let found = problems(&cluster, "from", "").await;
    let problem = found.iter().find(|problem| problem["kind"] == "messages_failed").expect("it is reported");
    assert_eq!(
        problem["text"],
        "Group test/from has 2 recent calls to endpoint:pay with the outcome unknown."
    );
}
