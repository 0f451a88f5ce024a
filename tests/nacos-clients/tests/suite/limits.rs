//! Tests of the errors that clients receive at a connection limit or a storage quota.

use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Deployment, check_server, http_request, ports};
use serde_json::json;
use std::net::{TcpListener, TcpStream};
use tonic::Code;

const READINESS_PATH: &str = "/nacos/v1/console/health/readiness";
const CONFIG_PATH: &str = "/nacos/v1/cs/configs?dataId=a&group=g";
/// The number of clients that connect after the connection limit is reached.
const EXCESS_CLIENTS: usize = 8;

#[tokio::test(flavor = "multi_thread")]
async fn connections_over_limit_are_refused_until_slot_frees() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.add_gateways(&[&["--connections-max", "2"]]).await;
    let port = deployment.port(0);
    let connections = [Client::connect(port).await, Client::connect(port).await];
    for _ in 0..EXCESS_CLIENTS {
        let refused = check_server(port).await.expect_err("the connection limit is reached");
        assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
        assert!(refused.message().contains("limit of 2 connections over gRPC"), "{refused}");
    }
    let (_, metrics) = http_request(port, "GET", "/metrics").expect("a response");
    let expected_metric =
        format!("quorate_nacos_connections_refused_total{{protocol=\"grpc\"}} {EXCESS_CLIENTS}");
    assert!(metrics.lines().any(|line| line == expected_metric), "{metrics}");
    let logs = deployment.logs();
    let lines = logs.matches("connections over gRPC").count();
    assert!((1..EXCESS_CLIENTS).contains(&lines), "refusals must be logged, but not once per client: {logs}");
    drop(connections);
    let accepted = wait::until("a gRPC connection is accepted", WAIT_TIMEOUT, async || {
        check_server(port).await.map(drop).map_err(|refused| refused.to_string())
    });
    accepted.await.unwrap_or_else(|error| panic!("{error}"));

    let refused = wait::until("the HTTP connection limit is reached", WAIT_TIMEOUT, async || {
        let connect = || TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string());
        let connections = [connect()?, connect()?];
        match http_request(port, "GET", CONFIG_PATH)? {
            (503, message) => Ok((connections, message)),
            other => Err(format!("{other:?}")),
        }
    });
    let (connections, message) = refused.await.unwrap_or_else(|error| panic!("{error}"));
    assert!(message.contains("limit of 2 connections over HTTP"), "{message}");
    assert_eq!(
        http_request(port, "GET", READINESS_PATH),
        Ok((200, "OK".to_owned())),
        "the connection limit must not fail the readiness probe"
    );
    drop(connections);
    let answered =
        wait::until("an HTTP connection is accepted", WAIT_TIMEOUT, async || {
            match http_request(port, "GET", CONFIG_PATH)? {
                (404, _) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    answered.await.unwrap_or_else(|error| panic!("{error}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_limit_is_not_reported_as_a_lost_quorum() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.run_as_admin(&["tenant", "create", "nacos"]);
    deployment.add_gateways(&[&[]]).await;
    let port = deployment.port(0);
    deployment.run_as_admin(&["tenant", "quota", "nacos", "--fuel-per-second", "1"]);
    let publish = format!("{CONFIG_PATH}&content=1");
    for (method, path) in [("POST", publish.as_str()), ("GET", READINESS_PATH)] {
        let named = wait::until("the gateway names the quota", WAIT_TIMEOUT, async || {
            let (_, message) = http_request(port, method, path)?;
            assert!(!message.contains("no quorum"), "{message}");
            if message.contains("fuel") { Ok(()) } else { Err(message) }
        });
        named.await.unwrap_or_else(|error| panic!("{error}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_started_over_quota_refuses_registrations_until_quota_is_raised() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.run_as_admin(&["tenant", "create", "nacos"]);
    deployment.add_gateways(&[&[]]).await;
    let port = deployment.port(0);
    assert_eq!(http_request(port, "POST", &format!("{CONFIG_PATH}&content=1")), Ok((200, "true".to_owned())));
    // The gateways' health checks connect to this listener.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let db = listener.local_addr().expect("an address").port();
    let instance = format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={db}&ephemeral=false");
    assert_eq!(http_request(port, "POST", &instance), Ok((200, "ok".to_owned())));
    deployment.run_as_admin(&["tenant", "quota", "nacos", "--stored-bytes", "1"]);
    let mut services = 0;
    let full = wait::until("the registry is full", WAIT_TIMEOUT, async || {
        services += 1;
        match http_request(port, "POST", &format!("/nacos/v1/ns/service?serviceName=other-{services}"))? {
            (429, _) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    full.await.unwrap_or_else(|error| panic!("{error}"));

    deployment.add_gateways(&[&[]]).await;
    let new_port = deployment.port(1);
    let (_, ready) = http_request(new_port, "GET", READINESS_PATH).expect("a response");
    for expected in ["1 for stored_bytes", "an admin has raised the quota"] {
        assert!(ready.contains(expected), "{ready}");
        assert!(deployment.logs().contains(expected), "{}", deployment.logs());
    }
    assert_eq!(http_request(new_port, "GET", CONFIG_PATH), Ok((200, "1".to_owned())));
    let mut client = Client::connect(new_port).await;
    assert_eq!(ports(&client.subscribe("db").await), [u64::from(db)]);
    let own_instance = json!({ "ip": "127.0.0.1", "port": 80 });
    let mut register =
        json!({ "serviceName": "orders", "type": "registerInstance", "instance": own_instance });
    let refused = client.request("InstanceRequest", &register).await;
    assert_eq!(refused["errorCode"], json!(503), "{refused}");
    assert!(
        refused["message"].as_str().is_some_and(|message| message.contains("1 for stored_bytes")),
        "{refused}"
    );
    register["type"] = json!("deregisterInstance");
    let deregistered = client.request("InstanceRequest", &register).await;
    assert_eq!(deregistered["resultCode"], json!(200), "{deregistered}");
    // A request that frees storage succeeds, and subscribers are notified.
    assert_eq!(http_request(new_port, "DELETE", &instance), Ok((200, "ok".to_owned())));
    loop {
        let (name, push) = client.next_push().await;
        if name == "NotifySubscriberRequest" && ports(&push["serviceInfo"]).is_empty() {
            break;
        }
    }

    deployment.run_as_admin(&["tenant", "quota", "nacos", "--stored-bytes", "100000000"]);
    register["type"] = json!("registerInstance");
    let registered = wait::until("the registration succeeds", WAIT_TIMEOUT, async || {
        let response = client.request("InstanceRequest", &register).await;
        if response["resultCode"] == 200 { Ok(()) } else { Err(response.to_string()) }
    });
    registered.await.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(http_request(new_port, "GET", READINESS_PATH), Ok((200, "OK".to_owned())));
    assert_eq!(Client::connect(port).await.query_ports("orders").await, [80]);
}
