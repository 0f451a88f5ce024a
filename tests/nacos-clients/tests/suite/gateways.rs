//! Tests of what clients observe when gateways and nodes fail, and of the HTTP API and imports.

use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Deployment, http_request, ports};
use serde_json::{Value, json};
use std::net::TcpListener;

#[tokio::test(flavor = "multi_thread")]
async fn service_instances_survive_gateway_crash_if_client_that_registered_them_reconnects() {
    let mut deployment = Deployment::start(2).await;
    let owner = Client::connect(deployment.port(0)).await;
    let mut subscriber = Client::connect(deployment.port(1)).await;
    assert_eq!(subscriber.abilities, json!({ "supportPersistentInstanceByGrpc": true }));
    let empty = subscriber.subscribe("orders").await;
    assert_eq!(empty["hosts"], json!([]), "an unknown service is not an error");
    let page = json!({ "namespace": "public", "groupName": "DEFAULT_GROUP", "pageNo": 1, "pageSize": 10 });
    let listed = subscriber.request("ServiceListRequest", &page).await;
    assert_eq!(listed["count"], json!(0), "subscribing must not create the service");
    owner.register("orders", 80).await;
    // This instance will not be registered again after the crash.
    owner.register("orphans", 83).await;
    let mut last_timestamp = empty["lastRefTime"].as_u64().expect("a time");
    // Reads pushes until the instance list is `expected`, and checks that the list never shrinks.
    let mut wait_for_push = async |subscriber: &mut Client, expected: &[u64]| {
        let mut longest = 0;
        loop {
            let (name, push) = subscriber.next_push().await;
            if name != "NotifySubscriberRequest" {
                continue;
            }
            let info = &push["serviceInfo"];
            let current = info["lastRefTime"].as_u64().expect("a time");
            assert!(current >= last_timestamp, "clients would discard a push with an older timestamp");
            last_timestamp = current;
            assert!(ports(info).len() >= longest, "{info}");
            longest = ports(info).len();
            if ports(info) == expected {
                return;
            }
        }
    };
    wait_for_push(&mut subscriber, &[80]).await;
    deployment.kill_gateway(0);
    // Like a real client, the client that registered the instance reconnects to another gateway and registers
    // it again.
    let owner = Client::connect(deployment.port(1)).await;
    owner.register("orders", 80).await;
    owner.register("other", 81).await;
    for (service, port) in [("orders", 80), ("orphans", 83)] {
        assert_eq!(subscriber.query_ports(service).await, [port], "clients have a minute to reconnect");
    }
    let second = Client::connect(deployment.port(1)).await;
    second.register("orders", 82).await;
    wait_for_push(&mut subscriber, &[80, 82]).await;
    // Closing a connection removes the instances that it registered.
    drop(second);
    for (service, remaining) in [("orders", vec![80]), ("orphans", vec![])] {
        let removed = wait::until("the instance is removed", WAIT_TIMEOUT, async || {
            let current = subscriber.query_ports(service).await;
            if current == remaining { Ok(()) } else { Err(format!("{service}: {current:?}")) }
        });
        removed.await.unwrap_or_else(|error| panic!("{error}"));
    }
}

/// Publishes a configuration, retrying until it succeeds.
async fn publish(port: u16, content: &str) {
    let path = format!("/nacos/v1/cs/configs?dataId=app&group=g&content={content}");
    let published =
        wait::until("the configuration is published", WAIT_TIMEOUT, async || {
            match http_request(port, "POST", &path)? {
                (200, _) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    published.await.unwrap_or_else(|error| panic!("{error}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_failures_lose_no_instance_or_config_update() {
    let mut deployment = Deployment::start(2).await;
    let mut owner = Client::connect(deployment.port(0)).await;
    owner.register("orders", 80).await;
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let persistent = listener.local_addr().expect("an address").port();
    let register =
        format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={persistent}&ephemeral=false");
    assert_eq!(request_json(deployment.port(0), "POST", &register), json!("ok"));
    let mut subscriber = Client::connect(deployment.port(1)).await;
    subscriber.subscribe("orders").await;
    let mut client = Client::connect(deployment.port(1)).await;
    client.subscribe("orders").await;
    let listened = json!([{ "dataId": "app", "group": "g", "tenant": "", "md5": "" }]);
    let listen_response =
        client.request("ConfigBatchListenRequest", &json!({ "configListenContexts": listened })).await;
    assert_eq!(listen_response["changedConfigs"], json!([]));
    for node in 1..=3 {
        deployment.cluster.node_mut(node).kill();
        let content = format!("without-{node}");
        publish(deployment.port(0), &content).await;
        client.wait_for_config("app", &content).await;
        deployment.cluster.node_mut(node).start();
        deployment.cluster.ready().await.unwrap_or_else(|error| panic!("{error}"));
    }
    (1..=3).for_each(|node| deployment.cluster.node_mut(node).kill());
    assert_eq!(client.query_ports("orders").await, [80], "the gateway answers from its cache");
    (1..=3).for_each(|node| deployment.cluster.node_mut(node).start());
    publish(deployment.port(1), "again").await;
    client.wait_for_config("app", "again").await;
    assert_eq!(client.query_ports("orders").await, [80]);
    // This service has no subscriber, so the gateway has not cached it and must query the cluster.
    let found = wait::until("the persistent instance is found", WAIT_TIMEOUT, async || {
        let current = client.query_ports("db").await;
        if current == [u64::from(persistent)] { Ok(()) } else { Err(format!("{current:?}")) }
    });
    found.await.unwrap_or_else(|error| panic!("{error}"));

    // A graceful stop redirects the gateway's clients, and their instances remain registered while they
    // reconnect.
    deployment.stop_gateway(0);
    while owner.next_push().await.0 != "ConnectResetRequest" {}
    owner.wait_for_disconnect().await;
    let second = Client::connect(deployment.port(1)).await;
    second.register("orders", 82).await;
    loop {
        let (name, push) = subscriber.next_push().await;
        if name != "NotifySubscriberRequest" {
            continue;
        }
        let current = ports(&push["serviceInfo"]);
        assert!(current.contains(&80), "a pushed list lacks the instance: {push}");
        if current == [80, 82] {
            return;
        }
    }
}

fn request_json(port: u16, method: &str, path: &str) -> Value {
    let (status, body) = http_request(port, method, path).expect("a response");
    assert_eq!(status, 200, "{method} {path}: {body}");
    serde_json::from_str(&body).unwrap_or(Value::String(body))
}

#[tokio::test(flavor = "multi_thread")]
async fn http_api_serves_configs_and_services_in_all_versions() {
    let deployment = Deployment::start(1).await;
    let port = deployment.port(0);
    assert_eq!(
        request_json(port, "POST", "/nacos/v1/cs/configs?dataId=a.json&group=g&content=%7B%7D&type=json"),
        json!(true)
    );
    assert_eq!(
        http_request(port, "GET", "/nacos/v1/cs/configs?dataId=a.json&group=g"),
        Ok((200, "{}".to_owned()))
    );
    let all = request_json(port, "GET", "/nacos/v1/cs/configs?dataId=a.json&group=g&show=all");
    assert_eq!((&all["content"], &all["type"]), (&json!("{}"), &json!("json")));
    let (status, message) =
        http_request(port, "GET", "/nacos/v1/cs/configs?dataId=b&group=g").expect("a response");
    assert_eq!((status, message.as_str()), (404, "config data not exist"));
    let found = request_json(port, "GET", "/nacos/v3/client/cs/config?dataId=a.json&groupName=g");
    assert_eq!((&found["code"], &found["data"]["contentType"]), (&json!(0), &json!("json")));
    let missing = request_json(port, "GET", "/nacos/v3/client/cs/config?dataId=b&groupName=g");
    assert_eq!(missing["code"], json!(20004));
    let history = request_json(port, "GET", "/nacos/v1/cs/history?search=accurate&dataId=a.json&group=g");
    assert_eq!((&history["totalCount"], &history["pageItems"][0]["opType"]), (&json!(1), &json!("I")));

    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let instance = format!("ip=127.0.0.1&port={}", listener.local_addr().expect("an address").port());
    let register = format!("/nacos/v1/ns/instance?serviceName=db&{instance}&ephemeral=false&healthy=true");
    assert_eq!(request_json(port, "POST", &register), json!("ok"));
    let refused = http_request(port, "POST", &register.replace("ephemeral=false", "ephemeral=true"))
        .expect("a response");
    assert_eq!(refused.0, 400, "{refused:?}");
    let wait_for_health = |expected: bool| {
        wait::until("the instance has the expected health", WAIT_TIMEOUT, async move || {
            let list = request_json(port, "GET", "/nacos/v1/ns/instance/list?serviceName=db");
            if list["hosts"][0]["healthy"] == json!(expected) { Ok(()) } else { Err(list.to_string()) }
        })
    };
    wait_for_health(true).await.unwrap_or_else(|error| panic!("{error}"));
    drop(listener);
    wait_for_health(false).await.unwrap_or_else(|error| panic!("the instance's port is closed: {error}"));
    let beat =
        request_json(port, "PUT", "/nacos/v1/ns/instance/beat?serviceName=unknown&ip=127.0.0.1&port=80");
    assert_eq!(beat["code"], json!(20404));
    let listed = request_json(port, "GET", "/nacos/v2/ns/service/list?pageNo=1&pageSize=10");
    assert_eq!(listed["data"]["services"], json!(["db"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn import_copies_persistent_data_to_another_tenant() {
    let deployment = Deployment::start(1).await;
    let port = deployment.port(0);
    for path in [
        "/nacos/v1/console/namespaces?customNamespaceId=dev&namespaceName=Development",
        "/nacos/v1/cs/configs?dataId=a.yaml&group=g&tenant=dev&content=a%3A+1&type=yaml&encryptedDataKey=k",
        "/nacos/v1/ns/service?serviceName=db&protectThreshold=0.5",
        "/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port=80&ephemeral=false",
        "/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=80",
    ] {
        request_json(port, "POST", path);
    }
    let output = deployment.import("copy", &format!("127.0.0.1:{port}"));
    assert_eq!(output, "imported 1 configurations and 1 persistent instances\n");
    let client = quorate_client::Client::connect(deployment.cluster.addresses()).await.expect("a client");
    let query_group = async |group: &str, query: &str| {
        let queried = client.query(group, query.to_owned(), quorate_client::Consistency::Linearizable).await;
        match queried.expect("a response").outcome {
            quorate_client::Outcome::Reply(reply) => String::from_utf8_lossy(&reply).into_owned(),
            other => panic!("{other:?}"),
        }
    };
    let config = query_group(
        "copy/config",
        r#"{"get":{"config":{"namespace":"dev","group":"g","data_id":"a.yaml"}}}"#,
    )
    .await;
    assert!(config.ends_with("\na: 1") && config.contains(r#""encrypted_data_key":"k""#), "{config}");
    let service =
        query_group("copy/naming", r#"{"services":{"names":[{"name":"db"},{"name":"web"}]}}"#).await;
    assert!(service.contains(r#""threshold":0.5"#) && service.contains(r#""port":80"#), "{service}");
    assert!(service.contains(r#""exists":false"#), "ephemeral instances must not be imported: {service}");
}
