//! Tests of gray (canary) releases and listener summaries, through the Nacos APIs.

use super::checks::Checks;
use super::programs::{assert_program_passes, java};
use quorate_client::{Consistency, Outcome};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Deployment};
use serde_json::{Value, json};

const PUBLISH_SCRIPT: &str = r#"
POST /v1/cs/configs?dataId=a&group=g&content=stable&type=yaml -> 200 true
GET /v1/cs/configs?dataId=a&group=g&beta=true -> 200 "data":null
GET /v1/cs/configs?dataId=a&group=g&tag=blue -> 404 not exist
POST /v1/cs/configs?dataId=a&group=g&content=x&beta=true -> 400 'betaIps'
POST /v1/cs/configs?dataId=a&group=g&content=x&betaIps=, -> 400 not an IP address
POST /v1/cs/configs?dataId=a&group=g&content=x&betaIps=::1&tag=blue -> 400 'tag'
DELETE /v1/cs/configs?dataId=a&group=g&betaIps=::1 -> 400 beta=true
GET /v1/cs/configs?search=blur&tag=blue -> 400 'tag'
POST /v2/cs/config?dataId=a&group=g&content=tagged&tag=blue -> 200 true
POST /v1/cs/configs?dataId=a&group=g&content=canary&betaIps=127.0.0.1 -> 200 true
POST /v1/cs/configs?dataId=a&group=g&content=x&betaIps=127.0.0.1&casMd5=0 -> 500 false
GET /v1/cs/configs?dataId=a&group=g -> 200 isbeta: true
GET /v1/cs/configs?dataId=a&group=g -> 200 config-type: yaml
GET /v3/client/cs/config?dataId=a&groupName=g -> 200 canary
GET /v1/cs/configs?dataId=a&group=g&tag=blue -> 200 tagged
GET /v1/cs/configs?dataId=a&group=g&show=all -> 200 stable
GET /v3/admin/cs/config?dataId=a&groupName=g -> 200 stable
GET /v1/cs/configs?dataId=a&group=g&beta=true -> 200 "betaIps":"127.0.0.1"
GET /v3/admin/cs/config/beta?dataId=a&groupName=g -> 200 "grayName":"beta"
"#;
const STOP_RELEASE_SCRIPT: &str = r#"
DELETE /v3/admin/cs/config/beta?dataId=a&groupName=g -> 200 true
GET /v3/admin/cs/config/beta?dataId=a&groupName=g -> 404 not exist
DELETE /v2/cs/config?dataId=a&group=g&tag=blue -> 200 true
GET /v1/cs/configs?dataId=a&group=g -> 200 stable
"#;

fn check_http(checks: &mut Checks) {
    checks.run_script(PUBLISH_SCRIPT);
    let get = "GET /v1/cs/configs?dataId=a&group=g";
    checks.send(get, "X-Forwarded-For: 127.0.0.9, 127.0.0.1", b"", 200, "stable");
    checks.send(get, "X-Real-IP: 127.0.0.9\r\nVipserver-Tag: blue", b"", 200, "tagged");
    checks.run_script(STOP_RELEASE_SCRIPT);
    checks.run_script("POST /v1/cs/configs?dataId=only&group=g&content=1&tag=blue -> 200 true");
    let poll = "POST /v1/cs/configs/listener?Listening-Configs=only%02g%02%01";
    checks.send(poll, "Long-Pulling-Timeout: 30000\r\nVipserver-Tag: blue", b"", 200, "only%02g%01");
}

/// Waits until the listener summary of `subject`, a config or a service, reports the `expected` values of
/// `current`, one for each listening client.
async fn assert_listener_summary(deployment: &Deployment, subject: &Value, expected: Value) {
    let cluster = quorate_client::Client::connect(deployment.cluster.addresses()).await.expect("a client");
    let reported = wait::until("the clients are reported", WAIT_TIMEOUT, async || {
        let query =
            cluster.query("nacos/config", json!({ "listeners": subject }).to_string(), Consistency::Lease);
        let outcome = query.await.map_err(|error| error.to_string())?.outcome;
        let Outcome::Reply(reply) = outcome else { panic!("{outcome:?}") };
        let reply: Value = serde_json::from_slice(&reply).expect("JSON");
        let clients = reply["clients"].as_array().expect("a list").iter();
        let current: Value = clients.map(|client| client["current"].clone()).collect();
        if current == expected { Ok(()) } else { Err(reply.to_string()) }
    });
    reported.await.unwrap_or_else(|error| panic!("{error}\n{}", deployment.logs()));
}

async fn check_grpc(deployment: &Deployment) {
    let (mut listener, other) =
        (Client::connect(deployment.port(0)).await, Client::connect(deployment.port(1)).await);
    let name = json!({ "dataId": "a", "group": "g" });
    let md5 = listener.request("ConfigQueryRequest", &name).await["md5"].take();
    let listen = json!({ "configListenContexts": [{ "dataId": "a", "group": "g", "md5": md5 }] });
    for client in [&listener, &other] {
        assert_eq!(client.request("ConfigBatchListenRequest", &listen).await["changedConfigs"], json!([]));
    }
    listener.subscribe("db").await;
    let config = json!({ "config": { "data_id": "a", "group": "g" } });
    assert_listener_summary(deployment, &config, json!([true, true])).await;
    assert_listener_summary(deployment, &json!({ "service": { "name": "db" } }), json!([null])).await;

    let beta =
        json!({ "dataId": "a", "group": "g", "content": "next", "additionMap": { "betaIps": "127.0.0.1" } });
    other.request("ConfigPublishRequest", &beta).await;
    listener.wait_for_config("a", "next").await;
    assert_eq!(listener.request("ConfigQueryRequest", &name).await["beta"], true);
    drop(other);
    assert_listener_summary(deployment, &config, json!([false])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gray_releases_reach_only_targeted_clients() {
    let program = java("java", "Gray");
    let mut deployment = Deployment::start_node().await;
    deployment.add_gateways(&[&[], &[]]).await;
    let mut checks = Checks::new(deployment.port(0));
    check_http(&mut checks);
    checks.finish();
    check_grpc(&deployment).await;
    let server = format!("127.0.0.1:{}", deployment.port(0));
    assert_program_passes(
        "the Java client in a gray release",
        program,
        &[&server],
        &deployment.cluster.directory().join("java"),
    );
}
