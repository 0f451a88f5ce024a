//! Tests of the errors that clients receive at a connection limit or a storage quota.

use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Running, ask, greet, ports};
use serde_json::json;
use std::net::{TcpListener, TcpStream};
use tonic::Code;

const READINESS: &str = "/nacos/v1/console/health/readiness";
const CONFIG: &str = "/nacos/v1/cs/configs?dataId=a&group=g";
/// The number of clients that connect after the connection limit is reached.
const TOO_MANY: usize = 8;

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_is_too_many_is_told_so_until_there_is_a_place() {
    let mut running = Running::start_nodes().await;
    running.add_gateways(&[&["--connections-max", "2"]]).await;
    let port = running.port(0);
    let served = [Client::connect(port).await, Client::connect(port).await];
    for _ in 0..TOO_MANY {
        let refused = greet(port).await.expect_err("the connection limit is reached");
        assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
        assert!(refused.message().contains("limit of 2 connections over gRPC"), "{refused}");
    }
    let (_, metrics) = ask(port, "GET", "/metrics").expect("a response");
    let counted = format!("quorate_nacos_connections_refused_total{{protocol=\"grpc\"}} {TOO_MANY}");
    assert!(metrics.lines().any(|line| line == counted), "{metrics}");
    let logs = running.logs();
    let lines = logs.matches("connections over gRPC").count();
    assert!((1..TOO_MANY).contains(&lines), "refusals must be logged, but not once per client: {logs}");
    drop(served);
    let greeted = wait::until("there is a place", WAIT_TIMEOUT, async || {
        greet(port).await.map(drop).map_err(|refused| refused.to_string())
    });
    greeted.await.unwrap_or_else(|error| panic!("{error}"));

    let refused = wait::until("the HTTP connection limit is reached", WAIT_TIMEOUT, async || {
        let connect = || TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string());
        let served = [connect()?, connect()?];
        match ask(port, "GET", CONFIG)? {
            (503, why) => Ok((served, why)),
            other => Err(format!("{other:?}")),
        }
    });
    let (served, why) = refused.await.unwrap_or_else(|error| panic!("{error}"));
    assert!(why.contains("limit of 2 connections over HTTP"), "{why}");
    assert_eq!(ask(port, "GET", READINESS), Ok((200, "OK".to_owned())), "the connection limit must not fail the readiness probe");
    drop(served);
    let answered =
        wait::until("there is a place for HTTP", WAIT_TIMEOUT, async || match ask(port, "GET", CONFIG)? {
            (404, _) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    answered.await.unwrap_or_else(|error| panic!("{error}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_starts_in_a_full_tenant_serves_readers_and_everybody_once_there_is_room() {
    let mut running = Running::start_nodes().await;
    running.administer(&["tenant", "create", "nacos"]);
    running.add_gateways(&[&[]]).await;
    let port = running.port(0);
    assert_eq!(ask(port, "POST", &format!("{CONFIG}&content=1")), Ok((200, "true".to_owned())));
    // The gateways' health checks connect to this listener.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let db = listener.local_addr().expect("an address").port();
    let instance = format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={db}&ephemeral=false");
    assert_eq!(ask(port, "POST", &instance), Ok((200, "ok".to_owned())));
    running.administer(&["tenant", "quota", "nacos", "--stored-bytes", "1"]);
    let mut services = 0;
    let full = wait::until("the registry is full", WAIT_TIMEOUT, async || {
        services += 1;
        match ask(port, "POST", &format!("/nacos/v1/ns/service?serviceName=other-{services}"))? {
            (429, _) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    full.await.unwrap_or_else(|error| panic!("{error}"));

    running.add_gateways(&[&[]]).await;
    let started = running.port(1);
    let (_, ready) = ask(started, "GET", READINESS).expect("a response");
    for said in ["1 for stored_bytes", "an admin has raised the quota"] {
        assert!(ready.contains(said), "{ready}");
        assert!(running.logs().contains(said), "{}", running.logs());
    }
    assert_eq!(ask(started, "GET", CONFIG), Ok((200, "1".to_owned())));
    let mut client = Client::connect(started).await;
    assert_eq!(ports(&client.subscribe("db").await), [u64::from(db)]);
    let own = json!({ "ip": "127.0.0.1", "port": 80 });
    let mut register = json!({ "serviceName": "orders", "type": "registerInstance", "instance": own });
    let refused = client.ask("InstanceRequest", &register).await;
    assert_eq!(refused["errorCode"], json!(503), "{refused}");
    assert!(refused["message"].as_str().is_some_and(|why| why.contains("1 for stored_bytes")), "{refused}");
    register["type"] = json!("deregisterInstance");
    let taken_back = client.ask("InstanceRequest", &register).await;
    assert_eq!(taken_back["resultCode"], json!(200), "{taken_back}");
    // A request that frees storage succeeds, and subscribers are notified.
    assert_eq!(ask(started, "DELETE", &instance), Ok((200, "ok".to_owned())));
    loop {
        let (name, push) = client.next_push().await;
        if name == "NotifySubscriberRequest" && ports(&push["serviceInfo"]).is_empty() {
            break;
        }
    }

    running.administer(&["tenant", "quota", "nacos", "--stored-bytes", "100000000"]);
    register["type"] = json!("registerInstance");
    let registered = wait::until("the registration succeeds", WAIT_TIMEOUT, async || {
        let answer = client.ask("InstanceRequest", &register).await;
        if answer["resultCode"] == 200 { Ok(()) } else { Err(answer.to_string()) }
    });
    registered.await.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(ask(started, "GET", READINESS), Ok((200, "OK".to_owned())));
    assert_eq!(Client::connect(port).await.ports_of("orders").await, [80]);
}
