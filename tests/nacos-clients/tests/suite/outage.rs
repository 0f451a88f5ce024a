//! Tests of discovery and configuration reads while the cluster has no quorum.

use super::{checks::Checks, programs::java};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Deployment, http_request, ports};
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

/// The parameters of an HTTP instance that stays healthy without heartbeats, however long a test takes.
const PATIENT: &str =
    "ip=127.0.0.1&metadata=preserved.ip.delete.timeout=3600000,preserved.heart.beat.timeout=3600000";

/// Repeats a request until its response contains `expected`.
async fn wait_for_response(port: u16, method: &str, path: &str, expected: &str) {
    let found = wait::until(expected, WAIT_TIMEOUT, async || {
        let (_, body) = http_request(port, method, path)?;
        if body.contains(expected) { Ok(()) } else { Err(body) }
    });
    found.await.unwrap_or_else(|error| panic!("{error}"));
}

async fn wait_for_text(file: &Path, expected: &str) {
    let found = wait::until(expected, WAIT_TIMEOUT, async || {
        let text = fs::read_to_string(file).unwrap_or_default();
        if text.contains(expected) { Ok(()) } else { Err(text) }
    });
    found.await.unwrap_or_else(|error| panic!("{error}"));
}

/// Stops two of three nodes once the third has the configuration `newest`, and waits for both groups' outage.
async fn lose_quorum(deployment: &mut Deployment, token: &str, newest: &str) {
    let survivor = quorate_client::Client::lazy(&deployment.cluster.addresses()[2..], Default::default());
    let survivor = survivor.expect("an address");
    if !token.is_empty() {
        survivor.replace_token(token).expect("a token");
    }
    let replicated = wait::until("the third node has the configuration", WAIT_TIMEOUT, async || {
        let found =
            survivor.query("nacos/config", r#"{"search":{}}"#, quorate_client::Consistency::Local).await;
        let found = format!("{found:?}");
        if found.contains(newest) { Ok(()) } else { Err(found) }
    });
    replicated.await.unwrap_or_else(|error| panic!("{error}"));
    (1..=2).for_each(|node| deployment.cluster.node_mut(node).kill());
    for path in ["/v1/cs/configs?dataId=none", "/v1/ns/service?serviceName=none"] {
        wait_for_response(
            deployment.port(0),
            "DELETE",
            &format!("{path}&accessToken={token}"),
            "nothing was changed",
        )
        .await;
    }
}

async fn connect(port: u16, token: &str) -> Client {
    let mut client = Client::connect(port).await;
    token.clone_into(&mut client.token);
    client
}

/// Waits for a push of these ports. Like real clients, ignores pushes whose timestamp has not increased.
async fn wait_for_push(subscriber: &mut Client, newest: &mut Option<u64>, expected: &[u64]) {
    let pushed = tokio::time::timeout(WAIT_TIMEOUT, async {
        loop {
            let info = subscriber.next_push().await.1["serviceInfo"].take();
            if info["lastRefTime"].as_u64() > *newest {
                *newest = info["lastRefTime"].as_u64();
                if ports(&info) == expected {
                    return;
                }
            }
        }
    });
    pushed.await.unwrap_or_else(|_| panic!("no push listed {expected:?}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn discovery_survives_lost_quorum_and_gateway_restart_and_is_reconciled() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.secure(0).await;
    let [cache, own] = ["cache", "gateway.token"]
        .map(|name| deployment.cluster.directory().join(name).display().to_string());
    deployment.add_gateways(&[&["--token-file", &own, "--cache-dir", &cache], &["--token-file", &own]]).await;
    let [ada, unseen] = ["ada", "unseen"]
        .map(|name| deployment.create_token(name, &["--tenant", "nacos", "--role", "write"]));
    let team = deployment.create_token("team", &["--tenant", "nacos", "--namespace", "dev:write"]);
    let port = deployment.port(0);
    let run = |token: &str, script: &str| {
        let mut checks = Checks::new(port);
        checks.run_script(&script.replace(" -> ", &format!("&accessToken={token} -> ")));
        checks.finish();
    };
    let assert_only_verified_permissions_apply = || {
        run(&unseen, "GET /v1/cs/configs?dataId=app -> 503 has not verified the token");
        run("", "GET /v1/cs/configs?dataId=app -> 403 authentication required");
        run(
            &team,
            "GET /v1/cs/configs?dataId=app -> 403 permission
             GET /v1/ns/instance/list?serviceName=orders -> 403 permission
             POST /v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=9 -> 403 permission
             POST /v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=9&namespaceId=dev -> 200 ok",
        );
    };
    let leaving = connect(deployment.port(1), &ada).await;
    leaving.register("orders", 80).await;
    let mut remote = connect(deployment.port(1), &ada).await;
    let mut remote_newest = remote.subscribe("orders").await["lastRefTime"].as_u64();
    connect(port, &ada).await.wait_for_ports("orders", &[80]).await;
    run(&team, "GET /v1/cs/configs?dataId=app&tenant=dev -> 404 not exist");
    let pair =
        |method, port| format!("{method} /v1/ns/instance?serviceName=pair&{PATIENT}&port={port} -> 200 ok");
    [1, 2].into_iter().for_each(|port| run(&ada, &pair("POST", port)));
    connect(port, &ada).await.wait_for_ports("pair", &[1, 2]).await;
    run(
        &ada,
        "POST /v1/cs/configs?dataId=app&content=stable -> 200 true
         POST /v1/cs/configs?dataId=app&content=canary&tag=blue -> 200 true
         GET /v1/cs/configs?dataId=app -> 200 stable
         POST /v1/cs/configs?dataId=unread&content=replicated -> 200 true",
    );

    lose_quorum(&mut deployment, &ada, "unread").await;
    wait_for_response(port, "GET", &format!("/v1/cs/configs?dataId=unread&accessToken={ada}"), "replicated")
        .await;
    wait_for_response(
        port,
        "GET",
        &format!("/v1/cs/configs?dataId=app&tag=blue&accessToken={ada}"),
        "canary",
    )
    .await;
    wait_for_response(port, "GET", "/v1/cs/configs?dataId=app", "authentication required").await;
    assert_only_verified_permissions_apply();
    drop(leaving);
    wait_for_push(&mut remote, &mut remote_newest, &[]).await;

    run(&ada, &pair("DELETE", 1));
    deployment.cluster.node_mut(3).kill();
    deployment.stop_gateway(0);
    let saved = fs::read_to_string(Path::new(&cache).join("snapshot")).expect("the cache file");
    assert!(!saved.contains(&ada) && !saved.contains(&team), "the cache contains a token");
    deployment.restart_gateway(0).await;
    assert_only_verified_permissions_apply();
    let (mut local, provider) = (connect(port, &ada).await, connect(port, &ada).await);
    assert_eq!(local.query_ports("pair").await, [2], "the deregistration survives the restart");
    let cached = local.subscribe("orders").await;
    assert_eq!(ports(&cached), [80]);
    let mut newest = cached["lastRefTime"].as_u64();
    provider.register("orders", 81).await;
    let instance = format!("serviceName=orders&{PATIENT}&port");
    let script = format!(
        "GET /v1/cs/configs?dataId=app -> 200 stable
         GET /v1/cs/configs?dataId=app&tag=blue -> 200 canary
         GET /v1/cs/configs?dataId=unread -> 200 replicated
         GET /v1/cs/configs?dataId=unknown -> 503 no copy
         GET /v1/ns/instance/list?serviceName=unknown -> 503 no copy
         POST /v1/cs/configs?dataId=app&content=refused -> 503 nothing was changed
         POST /v1/ns/instance?serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false -> 503 nothing was changed
         PUT /v1/ns/instance/beat?{instance}=82 -> 200 20404
         POST /v1/ns/instance?{instance}=82 -> 200 ok
         PUT /v1/ns/instance/beat?{instance}=82 -> 200 10200
         POST /v1/ns/instance?{instance}=83 -> 200 ok
         DELETE /v1/ns/instance?{instance}=83 -> 200 ok"
    );
    run(&ada, &script);
    wait_for_push(&mut local, &mut newest, &[80, 81, 82]).await;

    (1..=3).for_each(|node| deployment.cluster.node_mut(node).start());
    wait_for_push(&mut local, &mut newest, &[81, 82]).await;
    wait_for_push(&mut remote, &mut remote_newest, &[81, 82]).await;
    wait_for_response(
        port,
        "POST",
        &format!("/v1/cs/configs?dataId=new&content=1&accessToken={unseen}"),
        "true",
    )
    .await;
    run(&ada, "GET /v1/cs/configs?dataId=app -> 200 stable");
    drop(provider);
    wait_for_push(&mut local, &mut newest, &[82]).await;
    wait_for_push(&mut remote, &mut remote_newest, &[82]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cache_does_not_revive_a_revoked_token_and_gateway_without_one_is_not_ready() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.secure(0).await;
    let [cache, own] = ["cache", "gateway.token"]
        .map(|name| deployment.cluster.directory().join(name).display().to_string());
    deployment.add_gateways(&[&["--token-file", &own, "--cache-dir", &cache]]).await;
    let [ada, eve] =
        ["ada", "eve"].map(|name| deployment.create_token(name, &["--tenant", "nacos", "--role", "write"]));
    let (port, path) = (deployment.port(0), "/v1/cs/configs?dataId=app&accessToken=");
    wait_for_response(port, "POST", &format!("{path}{eve}&content=secret"), "true").await;
    deployment.stop_gateway(0);
    deployment.restart_gateway(0).await;
    let listed = deployment.run_as_admin(&["token", "list", "--output", "json"]);
    let listed: serde_json::Value = serde_json::from_str(&listed).expect("JSON");
    let token =
        listed["tokens"].as_array().and_then(|tokens| tokens.iter().find(|token| token["name"] == "eve"));
    deployment.run_as_admin(&["token", "revoke", &token.expect("it is listed")["id"].to_string()]);
    wait_for_response(port, "GET", &format!("{path}{ada}"), "secret").await;

    lose_quorum(&mut deployment, &ada, "app").await;
    let (status, body) = http_request(port, "GET", &format!("{path}{eve}")).expect("a response");
    assert!([403, 503].contains(&status), "{status} {body}");
    let fresh = deployment.spawn_gateway(&["--token-file", &own]);
    wait_for_response(fresh, "GET", "/nacos/v1/console/health/readiness", "cluster problems").await;
    assert_eq!(http_request(fresh, "GET", "/nacos/v1/console/health/readiness").expect("a response").0, 503);
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_serves_its_cache_creates_no_groups_in_a_replacement_cluster() {
    restore_lost_cluster(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_serves_its_cache_waits_until_a_replacement_cluster_has_its_token() {
    restore_lost_cluster(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_names_a_pause_and_its_own_missing_token() {
    let mut deployment = Deployment::start_node().await;
    let cache = deployment.cluster.directory().join("cache").display().to_string();
    deployment.add_gateways(&[&["--cache-dir", &cache]]).await;
    let (port, readiness) = (deployment.port(0), "/nacos/v1/console/health/readiness");
    wait_for_response(port, "GET", "/v1/cs/configs?dataId=app", "not exist").await;
    deployment.stop_gateway(0);
    deployment.run_as_admin(&["group", "pause", "nacos/naming"]);
    deployment.restart_gateway(0).await;
    wait_for_response(port, "GET", readiness, "paused").await;
    deployment.run_as_admin(&["group", "resume", "nacos/naming"]);

    deployment.secure(0).await;
    let token = deployment.create_token("ada", &["--tenant", "nacos", "--role", "write"]);
    for path in [readiness, &format!("/v1/cs/configs?dataId=app&accessToken={token}")] {
        wait_for_response(port, "GET", path, "--token-file").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_targets_include_a_namespace_that_is_new_in_an_outage() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.secure(1).await;
    let (port, ada) =
        (deployment.port(0), deployment.create_token("ada", &["--tenant", "nacos", "--role", "write"]));
    wait_for_response(
        port,
        "POST",
        &format!("/v1/cs/configs?dataId=app&content=1&accessToken={ada}"),
        "true",
    )
    .await;
    lose_quorum(&mut deployment, &ada, "app").await;
    let register =
        format!("/v1/ns/instance?serviceName=a&namespaceId=fresh&{PATIENT}&port=77&accessToken={ada}");
    wait_for_response(port, "POST", &register, "ok").await;
    wait_for_response(port, "GET", &format!("/nacos/prometheus?accessToken={ada}"), "127.0.0.1:77").await;
}

async fn restore_lost_cluster(has_tokens: bool) {
    let mut deployment = Deployment::start_node().await;
    let [cache, archive, own, admin] = ["cache", "archive", "gateway.token", "root.token"]
        .map(|name| deployment.cluster.directory().join(name).display().to_string());
    let (mut options, mut token) = (vec!["--cache-dir", &cache], String::new());
    let mut restore = vec!["backup", "restore", &archive, "--cluster", "--no-encryption"];
    if has_tokens {
        deployment.secure(0).await;
        token = deployment.create_token("ada", &["--tenant", "nacos", "--role", "write"]);
        options.extend(["--token-file", &own]);
        restore.extend(["--tokens", "--admin-token-out", &admin]);
    }
    deployment.add_gateways(&[&options]).await;
    let (port, path) = (deployment.port(0), format!("/v1/cs/configs?accessToken={token}&dataId=app"));
    wait_for_response(port, "POST", &format!("{path}&content=kept"), "true").await;
    wait_for_response(port, "GET", &path, "kept").await;
    deployment.run_as_admin(&["backup", "create", &archive, "--cluster", "--no-encryption"]);
    deployment.stop_gateway(0);
    deployment.cluster.node_mut(1).kill();
    deployment.restart_gateway(0).await;

    fs::remove_dir_all(deployment.cluster.node(1).data_directory()).expect("the data is deleted");
    deployment.cluster.node_mut(1).start();
    let waits = wait::until("the gateway waits for the restore", WAIT_TIMEOUT, async || {
        let logs = deployment.logs();
        if logs.contains(if has_tokens { "is being restored" } else { "keeps serving its cache" }) {
            Ok(())
        } else {
            Err(logs)
        }
    });
    waits.await.unwrap_or_else(|error| panic!("{error}"));
    if has_tokens {
        wait_for_response(port, "GET", "/nacos/v1/console/health/readiness", "refuses the gateway itself")
            .await;
        fs::remove_file(&admin).expect("the former cluster's token is deleted");
    } else {
        wait_for_response(port, "GET", &path, "kept").await;
        wait_for_response(port, "POST", &format!("{path}&content=lost"), "undelete or restore it").await;
        wait_for_response(port, "GET", "/nacos/v1/console/health/readiness", "last known data: group").await;
    }
    deployment.run_as_admin(&restore);
    wait_for_response(port, "POST", &format!("{path}2&content=1"), "true").await;
    wait_for_response(port, "GET", &path, "kept").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn programs_with_spring_call_a_provider_that_starts_without_a_quorum() {
    let program = match java("spring", "clients.Outage") {
        Ok(program) => program,
        Err(reason) => return quorate_skip::report_skipped("the Spring applications in an outage", &reason),
    };
    let mut deployment = Deployment::start(2).await;
    let (port, directory) = (deployment.port(0), deployment.cluster.directory().to_owned());
    for (role, price) in [("consumer", 0), ("provider", 5)] {
        let path = format!("/v1/cs/configs?dataId={role}.properties&type=properties&content=price%3D{price}");
        wait_for_response(port, "POST", &path, "true").await;
    }
    let start = |role: &str| {
        let home = directory.join(role);
        fs::create_dir(&home).expect("the directory is created");
        let mut java = Command::new(program.get_program());
        java.args(program.get_args()).arg(format!("127.0.0.1:{port}")).arg(role).current_dir(&home);
        java.stdin(Stdio::piped()).stdout(File::create(home.join("output")).expect("a log")).spawn()
    };
    let (consumer, output) = (start("consumer").expect("Java starts"), directory.join("consumer/output"));
    wait_for_text(&output, "subscribed with 0 providers").await;

    lose_quorum(&mut deployment, "", "provider.properties").await;
    let provider = start("provider").expect("Java starts");
    wait_for_text(&output, "the price is 5").await;
    let registered = Client::connect(port).await.query_ports("provider").await;
    assert_eq!(registered.len(), 1);

    (1..=2).for_each(|node| deployment.cluster.node_mut(node).start());
    for gateway in [1, 0] {
        Client::connect(deployment.port(gateway)).await.wait_for_ports("provider", &registered).await;
    }
    for mut application in [consumer, provider] {
        // Waiting closes the standard input.
        assert!(application.wait().expect("an exit status").success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_waits_for_the_cluster_is_alive_and_says_why_it_is_not_ready() {
    let mut deployment = Deployment::start_node().await;
    deployment.cluster.node_mut(1).kill();
    let port = deployment.spawn_gateway(&[]);
    wait_for_response(port, "GET", "/nacos/v1/console/health/liveness", "OK").await;
    wait_for_response(port, "GET", "/nacos/v1/console/health/readiness", "that the node is running").await;
    for (path, expected) in [
        ("/nacos/v1/console/health/readiness", "waiting for the cluster"),
        ("/nacos/actuator/health", "DOWN"),
        ("/nacos/v1/cs/configs?dataId=a&group=b", "waiting for the cluster"),
    ] {
        let (status, body) = http_request(port, "GET", path).expect("a response");
        assert!(status == 503 && body.contains(expected), "{path}: {status} {body}");
    }
    let is_grpc_open = || TcpStream::connect(("127.0.0.1", port + 1000)).is_ok();
    assert!(!is_grpc_open());
    deployment.cluster.node_mut(1).start();
    deployment.wait_until_ready(port).await;
    assert!(is_grpc_open());
}

#[tokio::test(flavor = "multi_thread")]
async fn first_gateway_waits_for_a_quorum_and_then_for_enough_nodes() {
    let mut deployment = Deployment::start_nodes().await;
    for node in [2, 3] {
        deployment.cluster.node_mut(node).kill();
    }
    let port = deployment.spawn_gateway(&[]);
    for (obstacle, node) in [("quorum", 2), ("start the missing nodes", 3)] {
        wait_for_response(port, "GET", "/nacos/v1/console/health/readiness", obstacle).await;
        deployment.cluster.node_mut(node).start();
    }
    deployment.wait_until_ready(port).await;
}
