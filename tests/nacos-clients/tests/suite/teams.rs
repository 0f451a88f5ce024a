//! Tests the permissions and limits that separate the teams of one tenant.

use crate::shell::run;
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Deployment, http_request};
use serde_json::{Value, json};
use std::{env, fs};
use tokio::{process::Command, time::timeout};

const CONFIG: &str = "cs/configs?dataId=a&group=DEFAULT_GROUP&content=text";
const INSTANCE: &str = "ns/instance?serviceName=db&ip=127.0.0.1&ephemeral=false";

fn http_status(deployment: &Deployment, method: &str, path: &str, namespace: &str, token: &str) -> u16 {
    let target = format!("/nacos/v1/{path}&tenant={namespace}&namespaceId={namespace}&accessToken={token}");
    http_request(deployment.port(0), method, &target).expect("a response").0
}

async fn grpc_error(client: &Client, request: &str, namespace: &str) -> Value {
    let fields = json!({
        "dataId": "a", "group": "DEFAULT_GROUP", "tenant": namespace, "content": "text", "listen": true,
        "configListenContexts": [{ "dataId": "a", "group": "DEFAULT_GROUP", "tenant": namespace, "md5": "" }],
        "namespace": namespace, "groupName": "g", "serviceName": "s", "clusters": "", "subscribe": true,
        "type": "registerInstance", "instance": { "ip": "127.0.0.1", "port": 1 },
    });
    client.request(request, &fields).await["errorCode"].take()
}

async fn eventually(what: &str, condition: impl AsyncFn() -> bool) {
    let check = async || if condition().await { Ok(()) } else { Err("not yet".to_owned()) };
    wait::until(what, WAIT_TIMEOUT, check).await.unwrap_or_else(|error| panic!("{error}"));
}

/// Runs `quorate`, and returns all that it prints.
async fn quorate(deployment: &Deployment, token: &str, command: &str) -> String {
    let mut quorate =
        Command::new(env::var_os("QUORATE_BINARY").expect("`cargo xtask test` runs these tests"));
    quorate.args(command.split(' ')).args(["--server", deployment.cluster.node(1).address()]);
    let output = timeout(WAIT_TIMEOUT, quorate.env("QUORATE_TOKEN", token).kill_on_drop(true).output()).await;
    let output = output.expect("the command ends").expect("quorate starts");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

async fn assert_grants_hold_without_a_gateway(deployment: &Deployment, token: &str) {
    const DENIED: &str = "has the role namespaces (dev:write, prod:read)";
    deployment.run_as_admin(&["group", "create", "nacos/private", "--plugin", "nacos/config@4"]);
    for (command, expected) in [
        (r#"query nacos/config {"get":{"config":{"namespace":"prod","data_id":"a"}}}"#, "md5"),
        (r#"query nacos/config {"get":{"config":{"namespace":"private","data_id":"a"}}}"#, "FORBIDDEN"),
        (r#"query nacos/naming {"changes":{"since":0}}"#, "FORBIDDEN"),
        (r#"submit nacos/config --once {"remove":{"config":{"namespace":"dev","data_id":"a"}}}"#, "done"),
        (r#"submit nacos/config {"remove":{"config":{"namespace":"prod","data_id":"a"}}}"#, "FORBIDDEN"),
        (r#"query nacos/private "namespaces""#, "only existing groups that enforce them"),
        ("watch nacos/config", DENIED),
        ("table list nacos/config", DENIED),
    ] {
        let printed = quorate(deployment, token, command).await;
        assert!(printed.contains(expected), "{command}: {printed}");
    }
    for (command, visible) in [("group list", "nacos/config"), (r#"query nacos/config "namespaces""#, "prod")]
    {
        let printed = quorate(deployment, token, command).await;
        assert!(printed.contains(visible) && !printed.contains("private"), "{command}: {printed}");
    }
    fs::write(deployment.cluster.directory().join("content"), "new").expect("the file is written");
    let shell = |command, status| run(deployment, &format!("{command} --token-file @team.token"), status);
    shell("config publish b --file @content --namespace dev", 0);
    assert!(shell("config history b --namespace dev", 0).contains(" team "));
    assert!(shell("config publish b --file @content --namespace prod", 2).contains("may not change"));
    assert!(shell("limits --namespace dev --configs 9", 2).contains("not limited to namespaces"));
}

#[tokio::test(flavor = "multi_thread")]
async fn namespace_grants_hold_inside_and_outside_the_gateway() {
    let mut deployment = Deployment::start_node().await;
    deployment.secure(1).await;
    let port = deployment.port(0);
    let (mut owner, mut team) = (Client::connect(port).await, Client::connect(port).await);
    owner.token = deployment.create_token("owner", &["--tenant=nacos", "--role=write"]);
    team.token = deployment
        .create_token("team", &["--tenant=nacos", "--namespace=dev:write", "--namespace=prod:read"]);
    let instance = format!("{INSTANCE}&port={port}");

    for (namespace, may_read, may_write) in
        [("dev", true, true), ("prod", true, false), ("private", false, false), ("", false, false)]
    {
        // The owner goes first, so that the gateway has cached what the team requests.
        for (client, may_read, may_write) in [(&owner, true, true), (&team, may_read, may_write)] {
            for (request, is_allowed) in [
                ("ConfigPublishRequest", may_write),
                ("InstanceRequest", may_write),
                ("ConfigBatchListenRequest", may_read),
                ("ConfigQueryRequest", may_read),
                ("SubscribeServiceRequest", may_read),
                ("ServiceQueryRequest", may_read),
            ] {
                let expected = if is_allowed { 0 } else { 403 };
                assert_eq!(
                    grpc_error(client, request, namespace).await,
                    expected,
                    "{request} in {namespace:?}"
                );
            }
            for (method, path, is_allowed) in [
                ("POST", CONFIG, may_write),
                ("POST", instance.as_str(), may_write),
                ("POST", "ns/instance?serviceName=web&ip=127.0.0.1&port=1", may_write),
                ("GET", CONFIG, may_read),
                ("GET", "ns/instance/list?serviceName=db", may_read),
            ] {
                let status = http_status(&deployment, method, path, namespace, &client.token);
                assert_eq!(status, if is_allowed { 200 } else { 403 }, "{method} {path} in {namespace:?}");
            }
        }
    }
    assert_grants_hold_without_a_gateway(&deployment, &team.token).await;

    let tokens = deployment.run_as_admin(&["token", "list"]);
    let row = tokens.lines().find(|row| row.contains("dev:write")).expect("the grants are listed");
    deployment.run_as_admin(&[
        "token",
        "change",
        row.split_whitespace().next().unwrap(),
        "--namespace=dev:write",
    ]);
    team.wait_for_disconnect().await;
    assert_eq!(http_status(&deployment, "GET", CONFIG, "prod", &team.token), 403);
    assert_eq!(http_status(&deployment, "POST", CONFIG, "dev", &team.token), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn namespace_limits_spare_other_namespaces() {
    let mut deployment = Deployment::start_node().await;
    deployment.add_gateways(&[&[]]).await;
    let port = deployment.port(0);
    let status = |method, path: &str, namespace| http_status(&deployment, method, path, namespace, "");
    let limits = |changes| {
        let printed = run(&deployment, &format!("limits --namespace dev --json {changes}"), 0);
        serde_json::from_str::<Value>(&printed).unwrap()
    };

    limits("--configs 1 --instances 1 --connections 1");
    let instance = format!("{INSTANCE}&port={port}");
    for (first, second) in
        [(CONFIG, CONFIG.replace("=a", "=b")), (instance.as_str(), instance.replace("=db", "=other"))]
    {
        for (namespace, expected) in [("dev", [200, 429, 200]), ("prod", [200; 3])] {
            let statuses = [first, second.as_str(), first].map(|path| status("POST", path, namespace));
            assert_eq!(statuses, expected, "{first} in {namespace}");
        }
    }

    assert!(run(&deployment, "limits --namespace dev --configs 0", 2).contains("`none` for no limit"));
    let shown = limits("--requests-per-second 1");
    assert_eq!([&shown["configs"], &shown["instances"]], [&json!({ "limit": 1, "used": 1 }); 2]);
    eventually("the rate is limited", async || (0..5).any(|_| status("GET", CONFIG, "dev") == 429)).await;
    assert_eq!(status("GET", CONFIG, "prod"), 200);
    limits("--requests-per-second none");
    eventually("the rate is unlimited", async || (0..20).all(|_| status("GET", CONFIG, "dev") == 200)).await;

    let (first, second) = (Client::connect(port).await, Client::connect(port).await);
    for (client, namespace, expected) in [(&first, "dev", 0), (&second, "dev", 503), (&second, "prod", 0)] {
        assert_eq!(grpc_error(client, "ConfigQueryRequest", namespace).await, expected, "{namespace}");
    }
    drop(first);
    eventually("the connection is released", async || {
        grpc_error(&second, "ConfigQueryRequest", "dev").await == 0
    })
    .await;
}
