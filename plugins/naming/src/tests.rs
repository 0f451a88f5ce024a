//! Helpers for the tests of the `naming` plugin.

mod access;
mod conflicts;
mod inspection;
mod leases;
mod limits;
mod model;
mod routing;
mod services;

use crate::Naming;
use quorate_guest::testing::{Outcome, StoreHarness};
use serde_json::{Value, json};

pub(crate) type Harness = StoreHarness<Naming>;

/// Creates a registry in which the gateway `g` holds a lease.
fn naming() -> Harness {
    let mut naming = Harness::new();
    apply(&mut naming, &json!({ "alive": { "gateway": "g", "first": true } }));
    naming
}

/// Applies one operation and returns its answer.
fn apply(naming: &mut Harness, operation: &Value) -> Value {
    serde_json::from_str(&naming.apply(operation.to_string()).reply_text()).unwrap()
}

fn query(naming: &mut Harness, query: &Value) -> Value {
    serde_json::from_str(&naming.query(query.to_string()).reply_text()).unwrap()
}

/// Applies an operation that must be refused, checks that the store is unchanged, and returns the reason.
fn refusal_reason(naming: &mut Harness, operation: &Value) -> String {
    let before = naming.pairs();
    let answer = apply(naming, operation);
    assert_eq!(naming.pairs(), before, "a refused operation changes nothing: {operation}");
    answer["refused"]["reason"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned()
}

/// Publishes instances at these ports through a connection of the gateway `g`.
fn publish(naming: &mut Harness, connection: u64, service: &str, ports: &[u16]) {
    let instances: Vec<Value> = ports.iter().map(|port| json!({ "ip": "10.0.0.1", "port": port })).collect();
    let service = json!({ "name": service });
    let publish =
        json!({ "gateway": "g", "connection": connection, "service": service, "instances": instances });
    assert_eq!(apply(naming, &json!({ "publish": publish })), json!("done"));
}

fn service(naming: &mut Harness, name: &str) -> Value {
    query(naming, &json!({ "services": { "names": [{ "name": name }] } }))["services"][0].take()
}

/// Returns the ports of a service's instances. Unhealthy instances have the suffix `u`.
fn ports(naming: &mut Harness, name: &str) -> String {
    let service = service(naming, name);
    let port = |instance: &Value| {
        let health = if instance["healthy"] == json!(false) { "u" } else { "" };
        format!("{}{health}", instance["port"])
    };
    let ports: Vec<String> = service["instances"].as_array().unwrap().iter().map(port).collect();
    ports.join(" ")
}

/// Advances time and fires timers. Every 5 seconds, each gateway sends a keep-alive that reports heartbeats
/// from the instances in `heartbeat_ids`.
fn advance_time(naming: &mut Harness, milliseconds: u64, gateways: &[&str], heartbeat_ids: &str) {
    for _ in 0..milliseconds / 5000 {
        naming.advance_ms(5000);
        for gateway in gateways {
            let answer = apply(naming, &json!({ "alive": { "gateway": gateway, "heard": heartbeat_ids } }));
            assert_eq!(answer["alive"]["known"], json!(true));
        }
        for (_, outcome) in naming.fire_timers() {
            assert!(matches!(outcome, Outcome::Reply(_)), "{outcome:?}");
        }
    }
}
