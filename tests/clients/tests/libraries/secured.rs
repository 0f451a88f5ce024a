//! Every operation of every library, on a real node that requires TLS and tokens.

use crate::{languages::test_each_driver, users};
use quorate_client::{Client as Admin, ClientConfig};
use quorate_client_conformance::{CALL_TIMEOUT, Client, Driver};
use quorate_end_to_end::{Cluster, Settings, component};
use quorate_proto::v1::{CreateTokenRequest, SecurityStep, TokenRole};
use serde_json::json;
use std::{path::Path, sync::Arc};

const TENANT: &str = "acme";

/// Returns the ID and the text of a new token.
async fn token(admin: &Admin, name: &str, tenant: &str, role: TokenRole) -> (u64, String) {
    let request = CreateTokenRequest {
        name: name.to_owned(),
        tenant: tenant.to_owned(),
        role: role.into(),
        ..Default::default()
    };
    let created = admin.create_token(request).await.expect("a new token");
    (created.token.expect("the token's record").id, created.text)
}

test_each_driver!(every_operation_works_with_tls_and_tokens);

async fn every_operation_works_with_tls_and_tokens(driver: &Arc<Driver>) {
    let cluster = Cluster::start_with(Settings { nodes: 1, encrypted: true, ..Settings::default() }).await;
    let admin =
        cluster.client(ClientConfig { deadline: CALL_TIMEOUT, ..ClientConfig::default() }).expect("a client");
    admin.replace_token(&token(&admin, "root", "", TokenRole::Admin).await.1).expect("a valid token");
    admin.create_tenant(TENANT).await.expect("a new tenant");
    for step in [SecurityStep::Listed, SecurityStep::Required] {
        admin.set_security(step).await.expect("the next security step");
    }
    let ca_file = cluster.ca_file().expect("the cluster uses TLS");
    // The users' JWTs expire while the other operations run.
    let users = users::sign_in(driver, &admin, &ca_file).await;
    exercise(driver, &admin, &ca_file).await;
    users::exercise(&users, &admin).await;
}

async fn exercise(driver: &Arc<Driver>, admin: &Admin, ca_file: &Path) {
    let name = driver.name.replace('_', "-");
    let (group, plugin) = (format!("{TENANT}/{name}"), format!("{TENANT}/{name}@1"));
    let connect = |options| Client::connect(driver, admin.addresses(), &group, options);
    let (first_id, first) = token(admin, &name, TENANT, TokenRole::Publish).await;
    let client = connect(json!({"ca_file": ca_file, "token": first})).await;

    client.call("upload", json!({"plugin": plugin, "file": ca_file})).await.is("error PLUGIN_NOT_WASM");
    client.call("upload", json!({"plugin": plugin, "file": component("counter")})).await.is("ok");
    client.submit("add 1").await.is("error GROUP_NOT_FOUND");
    client.call("create-group", json!({"plugin": plugin, "replicas": 3})).await.is("error NOT_ENOUGH_NODES");
    let limits = json!({"event_retention_ms": 3_600_000, "event_retention_bytes_max": 4_096});
    client.call("create-group", json!({"plugin": plugin, "replicas": 1, "limits": limits})).await.is("ok");

    outcomes_and_keys(&client).await;
    starting_points(&client).await;
    consumers(&client).await;
    retention_limit(&client).await;
    load(&client).await;

    connect(json!({"ca_file": ca_file})).await.query("get").await.is("error TOKEN_MISSING");
    let (_, read_only) = token(admin, &format!("{name}-read"), TENANT, TokenRole::Read).await;
    let reader = connect(json!({"ca_file": ca_file, "token": read_only})).await;
    reader.query("get").await.is("reply");
    reader.submit("add 1").await.is("error PERMISSION_DENIED");

    // The watch and the session outlive the token with which they were opened.
    let watch = client.watch(json!({})).await;
    let (second_id, second) = token(admin, &format!("{name}-next"), TENANT, TokenRole::Write).await;
    client.set_token(&second).await;
    admin.revoke_token(first_id).await.expect("the token exists");
    let value = client.submit("add 1").await.is("reply").number();
    watch.next().await.is(&format!("event {value}"));
    admin.revoke_token(second_id).await.expect("the token exists");
    watch.next().await.is("error TOKEN_INVALID");
    client.query("get").await.is("error TOKEN_INVALID");
}

/// Leaves the counter at 2.
async fn outcomes_and_keys(client: &Client) {
    let keyed = |command, key| client.submit_with(command, json!({"idempotency_key": key}));
    client.submit("add 1").await.is("reply 1").has("repeated", false);
    client.submit("trap").await.is("trap instruction");
    client.query("nonsense").await.is("rejection");
    keyed("subtract 2", "early").await.is("rejection");
    let first = keyed("add 1", "a \"key\"").await.is("reply 2").has("repeated", false);
    keyed("add 1", "a \"key\"")
        .await
        .is("reply 2")
        .has("repeated", true)
        .has("index", first["index"].clone());
    keyed("add 2", "a \"key\"").await.is("error IDEMPOTENCY_KEY_REUSED");
    keyed("add 1", "schlüssel\n").await.is("error");
    // This command would succeed now, but its rejection is stored.
    keyed("subtract 2", "early").await.is("rejection");
    client.group("acme/a?b#c").submit("add 1").await.is("error");
}

/// Leaves the counter at 3.
async fn starting_points(client: &Client) {
    let oldest = client.watch(json!({"from_oldest": true})).await;
    oldest.yields(&["event 1"]).await;
    let second = oldest.next().await.is("event 2").has("topic", "changed");
    let state = client.query("get").await.is("reply 2");
    let live = client.watch(json!({"topics": ["changed"]})).await;
    let reply = client.submit("add 1").await.is("reply 3");
    let by_cursor = client.watch(json!({"after": second["cursor"]})).await;
    let by_index = client.watch(json!({"after_index": state["index"]})).await;
    for watch in [oldest, live, by_cursor, by_index] {
        watch.next().await.is("event 3").has("index", reply["index"].clone());
        watch.stop().await;
    }
}

async fn consumers(client: &Client) {
    let listed = || async { client.call("list-consumers", json!({})).await.is("ok")["consumers"].clone() };
    assert_eq!(listed().await, json!([]));
    for created in [true, false] {
        client
            .call("create-consumer", json!({"name": "mailer", "from_oldest": true}))
            .await
            .is("ok")
            .has("created", created);
    }
    // The second watch filters out the remaining events, and acknowledges its progress instead.
    for (topic, item, pending) in [("changed", "event 1", 2), ("other", "progress", 0)] {
        let watch = client.watch(json!({"consumer": "mailer", "topics": [topic], "progress": true})).await;
        let item = watch.next().await.is(item);
        client.call("acknowledge", json!({"name": "mailer", "cursor": item["cursor"]})).await.is("ok");
        let consumer = &listed().await[0];
        assert!(
            consumer["name"] == "mailer" && consumer["pending_events"] == pending,
            "{consumer} after {item}"
        );
        watch.stop().await;
    }
    client.try_watch(json!({"consumer": "nobody"})).await.is("error CONSUMER_NOT_FOUND");
}

/// The consumer holds events until the stream is full. Without it, they are removed.
async fn retention_limit(client: &Client) {
    const EVENTS_MAX: u64 = 1_000;
    let mut response = client.submit("add 1").await.is("reply 4");
    while response.result() == "reply" && response.number() < EVENTS_MAX {
        response = client.submit("add 1").await;
    }
    response.is("error STREAM_FULL");
    for deleted in [true, false] {
        client.call("delete-consumer", json!({"name": "mailer"})).await.is("ok").has("deleted", deleted);
    }
    client.submit("add 1").await.is("reply");
    client.try_watch(json!({"after_index": 1})).await.is("error EVENTS_GONE");
}

/// The benchmark relies on these counts.
async fn load(client: &Client) {
    const ADD_ONE_BASE64: &str = "YWRkIDE=";
    let before = client.query("get").await.is("reply").number();
    let options = json!({"payloads": [ADD_ONE_BASE64], "callers": 8, "duration_ms": 300});
    let counts = client.call("load", options).await.is("ok").has("failures", 0);
    counts.has("replies", client.query("get").await.is("reply").number() - before);
}
