//! Tests of what clients observe when gateways and nodes fail, and of the HTTP API and imports.

use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Running, ask, ports};
use serde_json::{Value, json};
use std::net::TcpListener;

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_dies_and_subscribers_of_others_see_no_shorter_list() {
    let mut running = Running::start(2).await;
    let owner = Client::connect(running.port(0)).await;
    let mut subscriber = Client::connect(running.port(1)).await;
    assert_eq!(subscriber.abilities, json!({ "supportPersistentInstanceByGrpc": true }));
    let empty = subscriber.subscribe("orders").await;
    assert_eq!(empty["hosts"], json!([]), "an unknown service is not an error");
    let page = json!({ "namespace": "public", "groupName": "DEFAULT_GROUP", "pageNo": 1, "pageSize": 10 });
    let listed = subscriber.ask("ServiceListRequest", &page).await;
    assert_eq!(listed["count"], json!(0), "subscribing must not create the service");
    owner.register("orders", 80).await;
    // This instance will not be registered again after the crash.
    owner.register("orphans", 83).await;
    let mut last = empty["lastRefTime"].as_u64().expect("a time");
    // Reads pushes until the instance list is `expected`, and checks that the list never shrinks.
    let mut push_of = async |subscriber: &mut Client, expected: &[u64]| {
        let mut longest = 0;
        loop {
            let (name, push) = subscriber.next_push().await;
            if name != "NotifySubscriberRequest" {
                continue;
            }
            let info = &push["serviceInfo"];
            let now = info["lastRefTime"].as_u64().expect("a time");
            assert!(now >= last, "clients would discard a push with an older timestamp");
            last = now;
            assert!(ports(info).len() >= longest, "{info}");
            longest = ports(info).len();
            if ports(info) == expected {
                return;
            }
        }
    };
    push_of(&mut subscriber, &[80]).await;
    running.kill_gateway(0);
    // Like a real client, the owner reconnects to another gateway and registers again.
    let owner = Client::connect(running.port(1)).await;
    owner.register("orders", 80).await;
    owner.register("other", 81).await;
    for (service, port) in [("orders", 80), ("orphans", 83)] {
        assert_eq!(subscriber.ports_of(service).await, [port], "clients have a minute to reconnect");
    }
    let second = Client::connect(running.port(1)).await;
    second.register("orders", 82).await;
    push_of(&mut subscriber, &[80, 82]).await;
    // Closing a connection removes the instances that it registered.
    drop(second);
    for (service, left) in [("orders", vec![80]), ("orphans", vec![])] {
        let gone = wait::until("the instance has gone", WAIT_TIMEOUT, async || {
            let now = subscriber.ports_of(service).await;
            if now == left { Ok(()) } else { Err(format!("{service}: {now:?}")) }
        });
        gone.await.unwrap_or_else(|error| panic!("{error}"));
    }
}

/// Publishes a configuration, retrying until it succeeds.
async fn publish(port: u16, content: &str) {
    let path = format!("/nacos/v1/cs/configs?dataId=app&group=g&content={content}");
    let published = wait::until("it is published", WAIT_TIMEOUT, async || match ask(port, "POST", &path)? {
        (200, _) => Ok(()),
        other => Err(format!("{other:?}")),
    });
    published.await.unwrap_or_else(|error| panic!("{error}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_die_and_nobody_misses_an_instance_or_the_last_change() {
    let mut running = Running::start(2).await;
    let mut owner = Client::connect(running.port(0)).await;
    owner.register("orders", 80).await;
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let persistent = listener.local_addr().expect("an address").port();
    let register =
        format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={persistent}&ephemeral=false");
    assert_eq!(json_of(running.port(0), "POST", &register), json!("ok"));
    let mut subscriber = Client::connect(running.port(1)).await;
    subscriber.subscribe("orders").await;
    let mut client = Client::connect(running.port(1)).await;
    client.subscribe("orders").await;
    let listened = json!([{ "dataId": "app", "group": "g", "tenant": "", "md5": "" }]);
    let differing =
        client.ask("ConfigBatchListenRequest", &json!({ "configListenContexts": listened })).await;
    assert_eq!(differing["changedConfigs"], json!([]));
    for node in 1..=3 {
        running.cluster.node_mut(node).kill();
        let content = format!("without-{node}");
        publish(running.port(0), &content).await;
        client.hears_of("app", &content).await;
        running.cluster.node_mut(node).start();
        running.cluster.ready().await.unwrap_or_else(|error| panic!("{error}"));
    }
    (1..=3).for_each(|node| running.cluster.node_mut(node).kill());
    assert_eq!(client.ports_of("orders").await, [80], "the gateway answers from its cache");
    (1..=3).for_each(|node| running.cluster.node_mut(node).start());
    publish(running.port(1), "again").await;
    client.hears_of("app", "again").await;
    assert_eq!(client.ports_of("orders").await, [80]);
    // This service has no subscriber, so the gateway has not cached it and must query the cluster.
    let found = wait::until("the persistent instance is found", WAIT_TIMEOUT, async || {
        let now = client.ports_of("db").await;
        if now == [u64::from(persistent)] { Ok(()) } else { Err(format!("{now:?}")) }
    });
    found.await.unwrap_or_else(|error| panic!("{error}"));

    // A graceful stop redirects the gateway's clients, and their instances remain registered while they
    // reconnect.
    running.stop_gateway(0);
    while owner.next_push().await.0 != "ConnectResetRequest" {}
    owner.is_sent_away().await;
    let second = Client::connect(running.port(1)).await;
    second.register("orders", 82).await;
    loop {
        let (name, push) = subscriber.next_push().await;
        if name != "NotifySubscriberRequest" {
            continue;
        }
        let now = ports(&push["serviceInfo"]);
        assert!(now.contains(&80), "a pushed list lacks the instance: {push}");
        if now == [80, 82] {
            return;
        }
    }
}

fn json_of(port: u16, method: &str, path: &str) -> Value {
    let (status, body) = ask(port, method, path).expect("a response");
    assert_eq!(status, 200, "{method} {path}: {body}");
    serde_json::from_str(&body).unwrap_or(Value::String(body))
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_are_served_over_http_in_every_version() {
    let running = Running::start(1).await;
    let port = running.port(0);
    assert_eq!(
        json_of(port, "POST", "/nacos/v1/cs/configs?dataId=a.json&group=g&content=%7B%7D&type=json"),
        json!(true)
    );
    assert_eq!(ask(port, "GET", "/nacos/v1/cs/configs?dataId=a.json&group=g"), Ok((200, "{}".to_owned())));
    let all = json_of(port, "GET", "/nacos/v1/cs/configs?dataId=a.json&group=g&show=all");
    assert_eq!((&all["content"], &all["type"]), (&json!("{}"), &json!("json")));
    let (status, why) = ask(port, "GET", "/nacos/v1/cs/configs?dataId=b&group=g").expect("a response");
    assert_eq!((status, why.as_str()), (404, "config data not exist"));
    let found = json_of(port, "GET", "/nacos/v3/client/cs/config?dataId=a.json&groupName=g");
    assert_eq!((&found["code"], &found["data"]["contentType"]), (&json!(0), &json!("json")));
    let missing = json_of(port, "GET", "/nacos/v3/client/cs/config?dataId=b&groupName=g");
    assert_eq!(missing["code"], json!(20004));
    let history = json_of(port, "GET", "/nacos/v1/cs/history?search=accurate&dataId=a.json&group=g");
    assert_eq!((&history["totalCount"], &history["pageItems"][0]["opType"]), (&json!(1), &json!("I")));

    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let instance = format!("ip=127.0.0.1&port={}", listener.local_addr().expect("an address").port());
    let register = format!("/nacos/v1/ns/instance?serviceName=db&{instance}&ephemeral=false&healthy=true");
    assert_eq!(json_of(port, "POST", &register), json!("ok"));
    let refused =
        ask(port, "POST", &register.replace("ephemeral=false", "ephemeral=true")).expect("a response");
    assert_eq!(refused.0, 400, "{refused:?}");
    let health = |expected: bool| {
        wait::until("the instance has the expected health", WAIT_TIMEOUT, async move || {
            let list = json_of(port, "GET", "/nacos/v1/ns/instance/list?serviceName=db");
            if list["hosts"][0]["healthy"] == json!(expected) { Ok(()) } else { Err(list.to_string()) }
        })
    };
    health(true).await.unwrap_or_else(|error| panic!("{error}"));
    drop(listener);
    health(false).await.unwrap_or_else(|error| panic!("the instance's port is closed: {error}"));
    let beat = json_of(port, "PUT", "/nacos/v1/ns/instance/beat?serviceName=unknown&ip=127.0.0.1&port=80");
    assert_eq!(beat["code"], json!(20404));
    let listed = json_of(port, "GET", "/nacos/v2/ns/service/list?pageNo=1&pageSize=10");
    assert_eq!(listed["data"]["services"], json!(["db"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_one_server_has_is_imported_into_another_tenant() {
    let running = Running::start(1).await;
    let port = running.port(0);
    for path in [
        "/nacos/v1/console/namespaces?customNamespaceId=dev&namespaceName=Development",
        "/nacos/v1/cs/configs?dataId=a.yaml&group=g&tenant=dev&content=a%3A+1&type=yaml&encryptedDataKey=k",
        "/nacos/v1/ns/service?serviceName=db&protectThreshold=0.5",
        "/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port=80&ephemeral=false",
        "/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=80",
    ] {
        json_of(port, "POST", path);
    }
    let said = running.import("copy", &format!("127.0.0.1:{port}"));
    assert_eq!(said, "imported 1 configurations and 1 persistent instances\n");
    let client = quorate_client::Client::connect(running.cluster.addresses()).await.expect("a client");
    let ask = async |group: &str, query: &str| {
        let queried = client.query(group, query.to_owned(), quorate_client::Consistency::Linearizable).await;
        match queried.expect("a response").outcome {
            quorate_client::Outcome::Reply(reply) => String::from_utf8_lossy(&reply).into_owned(),
            other => panic!("{other:?}"),
        }
    };
    let config =
        ask("copy/config", r#"{"get":{"config":{"namespace":"dev","group":"g","data_id":"a.yaml"}}}"#).await;
    assert!(config.ends_with("\na: 1") && config.contains(r#""encrypted_data_key":"k""#), "{config}");
    let service = ask("copy/naming", r#"{"services":{"names":[{"name":"db"},{"name":"web"}]}}"#).await;
    assert!(service.contains(r#""threshold":0.5"#) && service.contains(r#""port":80"#), "{service}");
    assert!(service.contains(r#""exists":false"#), "ephemeral instances must not be imported: {service}");
}
