//! Tests that plugins see the token behind each request, on a cluster that requires tokens.

use crate::load::long_deadline_client;
use futures::future::join_all;
use quorate_client::{Client, Consistency, Outcome, reason};
use quorate_end_to_end::{Cluster, plain_http::send_request, quorate_in, wait};
use quorate_guests::Guest;
use std::fs;

/// A group whose memory machine replies with its caller, and traps on an empty command.
const GROUP: &str = "test/who";
/// A group whose plugin does not import `caller`.
const ECHO: &str = "test/echo";
const ADA: &str = "test/ada/write";
const BOB: &str = "test/bob/publish";

fn run(cluster: &Cluster, line: &str) -> String {
    let arguments: Vec<_> = line.split(' ').chain(["--timeout", "2min"]).collect();
    let output = quorate_in(cluster.directory(), &cluster.addresses().join(","), &arguments, "");
    assert_eq!(output.code, 0, "{line}: {output:?}");
    output.stdout
}

fn token(cluster: &Cluster, name: &str) -> String {
    fs::read_to_string(cluster.directory().join(name)).expect("a token file").trim().to_owned()
}

fn client(cluster: &Cluster, name: &str) -> Client {
    let client = long_deadline_client(cluster.addresses());
    client.replace_token(&token(cluster, name)).expect("a token");
    client
}

fn reply(text: &'static str) -> Outcome {
    Outcome::Reply(text.into())
}

async fn secured_cluster() -> Cluster {
    let cluster = Cluster::start().await;
    let body = "(if (i32.eqz (local.get $len)) (then unreachable)) (call $with_caller (i32.const 0))";
    for (name, guest) in [("who", Guest::memory().caller().apply(body)), ("echo", Guest::store())] {
        fs::write(cluster.directory().join(name), guest.bytes()).expect("written");
        run(&cluster, &format!("plugin upload test/{name}@1 {name}"));
        cluster.create(name, name).await;
    }
    assert_eq!(cluster.submit_reply("who", "anonymous").await, "");
    for line in [
        "tenant create test",
        "token create ada --tenant test --role write --out ada",
        "token create bob --tenant test --role publish --out bob",
        "token create root --role admin --out root",
        "cluster secure --quiet 1ms --token-file root",
    ] {
        run(&cluster, line);
    }
    cluster
}

/// Checks the caller over `Batch` without a session, with a session and with an idempotency key, and then
/// over `SubmitStream`.
async fn check_grpc(client: &Client, expected: &'static str) {
    let (group, mut pipeline) = (client.group(GROUP), client.pipeline(GROUP));
    for submitted in [
        group.submit("x").await,
        group.submit_at_most_once("x").await,
        group.submit_with_key(expected, "x").await,
        pipeline.submit("x").await.expect("queued").await,
    ] {
        assert_eq!(submitted.expect("applied").outcome, reply(expected));
    }
    for answer in join_all((0..100).map(|_| group.query("x", Consistency::Linearizable))).await {
        assert_eq!(answer.expect("answered").outcome, reply(expected));
    }
}

/// Checks the caller over HTTP, which calls the unary methods. Followers forward commands, and answer queries
/// themselves.
async fn check_http(cluster: &Cluster) {
    let headers = format!(
        "authorization: Bearer {}\r\nquorate-caller: root\r\nx-forwarded-user: root\r\n",
        token(cluster, "ada")
    );
    for address in cluster.addresses() {
        for resource in ["commands", "queries"] {
            let request = format!("POST /v1/groups/{GROUP}/{resource}");
            let caller = wait::until("the node answers", async || {
                let response = send_request(&address, &request, &headers, br#"{"caller":"root"}"#).await;
                if response.status == 200 { Ok(response.body) } else { Err(format!("{response:?}")) }
            });
            assert_eq!(caller.await, ADA);
            assert_eq!(send_request(&address, &request, "quorate-caller: root\r\n", b"x").await.status, 401);
        }
    }
}

async fn check_cached_replies(ada: &Client, bob: &Client) {
    let repeat = ada.group(GROUP).submit_with_key(ADA, "x").await.expect("her own key");
    assert_eq!((repeat.outcome, repeat.repeated), (reply(ADA), true));
    let refused = bob.group(GROUP).submit_with_key(ADA, "x").await.expect_err("another caller's key");
    assert_eq!(refused.reason, reason::IDEMPOTENCY_KEY_REUSED);
    ada.group(ECHO).submit_with_key("shared", "x").await.expect("applied");
    assert!(bob.group(ECHO).submit_with_key("shared", "x").await.expect("a shared key").repeated);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn caller_identity_seen_by_plugin_survives_failover_and_restart() {
    let mut cluster = secured_cluster().await;
    let [ada, bob, root] = ["ada", "bob", "root"].map(|name| client(&cluster, name));
    tokio::join!(check_grpc(&ada, ADA), check_grpc(&bob, BOB), check_grpc(&root, "root/admin"));
    check_http(&cluster).await;

    // The trap rebuilds the machine from the log. A replica stops if that produces different replies.
    assert!(!matches!(bob.group(GROUP).submit("").await.expect("applied").outcome, Outcome::Reply(_)));
    // One of these nodes is the leader when it is killed.
    for node in 1..=3 {
        cluster.node_mut(node).kill();
        assert_eq!(bob.group(GROUP).submit("x").await.expect("applied").outcome, reply(BOB));
        check_cached_replies(&ada, &bob).await;
        cluster.node_mut(node).start();
        run(&cluster, &format!("node wait {node} --token-file root"));
    }
    check_http(&cluster).await;

    run(&cluster, "token change 1 --role admin --token-file root");
    wait::until("an open stream has the new role", async || {
        let outcome = ada.group(GROUP).submit("x").await.expect("applied").outcome;
        if outcome == reply("test/ada/admin") { Ok(()) } else { Err(format!("{outcome:?}")) }
    })
    .await;
}
