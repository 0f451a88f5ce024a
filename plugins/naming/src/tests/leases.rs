//! Tests of connections, gateway leases and instance heartbeats.

use super::{Harness, apply, naming, pass, ports, publish, refusal, service};
use serde_json::json;

#[test]
fn a_connection_publishes_one_entry_which_goes_with_it() {
    let mut naming = naming();
    publish(&mut naming, 1, "a", &[80, 81]);
    publish(&mut naming, 2, "a", &[82]);
    publish(&mut naming, 1, "a", &[81, 83]);
    assert_eq!(ports(&mut naming, "a"), "81 82 83");
    publish(&mut naming, 2, "a", &[]);
    assert_eq!(ports(&mut naming, "a"), "81 83");
    publish(&mut naming, 1, "b", &[80]);
    let close = json!({ "close": { "gateway": "g", "connection": 1 } });
    assert_eq!(apply(&mut naming, &close), json!("done"));
    assert_eq!((ports(&mut naming, "a"), ports(&mut naming, "b")), (String::new(), String::new()));
}

#[test]
fn a_client_that_moves_to_another_gateway_is_not_felt() {
    let mut naming = naming();
    publish(&mut naming, 1, "a", &[80]);
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    let events = naming.events().len();
    let moved = json!({ "publish": { "gateway": "h", "connection": 1, "service": { "name": "a" },
        "instances": [{ "ip": "10.0.0.1", "port": 80 }] } });
    apply(&mut naming, &moved);
    apply(&mut naming, &json!({ "close": { "gateway": "g", "connection": 1 } }));
    assert_eq!(ports(&mut naming, "a"), "80", "the instance is still listed, exactly once");
    assert_eq!(naming.events().len(), events, "subscribers need no notification");
}

#[test]
fn an_outage_ends_no_lease_and_a_silent_gateway_does() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    publish(&mut naming, 1, "a", &[80]);
    for _ in 0..20 {
        // A two-minute outage of all gateways, followed by one keep-alive.
        naming.advance_ms(120_000);
        apply(&mut naming, &json!({ "alive": { "gateway": "h" } }));
    }
    assert_eq!(ports(&mut naming, "a"), "80", "leases do not count down while all gateways are silent");
    pass(&mut naming, 60_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80");
    pass(&mut naming, 5_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "");
    let answer = apply(&mut naming, &json!({ "alive": { "gateway": "g" } }));
    assert_eq!(answer["alive"]["known"], json!(false), "the expired gateway must start over");
    let publish = json!({ "publish": { "gateway": "g", "connection": 1, "service": { "name": "a" }, "instances": [] } });
    assert_eq!(refusal(&mut naming, &publish), "unknown-gateway");
}

#[test]
fn what_a_dead_gateway_says_no_longer_counts_once_another_is_told() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    publish(&mut naming, 1, "a", &[80]);
    pass(&mut naming, 15_000, &["h"], "");
    for instances in [json!([{ "ip": "10.0.0.1", "port": 80 }]), json!([])] {
        let publish =
            json!({ "gateway": "h", "connection": 1, "service": { "name": "a" }, "instances": instances });
        apply(&mut naming, &json!({ "publish": publish }));
    }
    assert_eq!(ports(&mut naming, "a"), "", "the client reconnected and withdrew its instance");
}

#[test]
fn many_instances_go_with_their_gateway_some_at_a_time() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    for connection in 0..1200 {
        publish(&mut naming, connection, "a", &[u16::try_from(connection).unwrap()]);
    }
    pass(&mut naming, 65_000, &["h"], "");
    let mut calls = 0;
    while !ports(&mut naming, "a").is_empty() {
        naming.advance_ms(10);
        assert_eq!(naming.fire_timers().len(), 1, "the timer continues the cleanup");
        calls += 1;
    }
    assert!((1..5).contains(&calls), "{calls}");
}

/// Registers an instance that needs heartbeats, and returns its heartbeat ID.
fn register(naming: &mut Harness, port: u16) -> u64 {
    let register =
        json!({ "gateway": "g", "service": { "name": "a" }, "instance": { "ip": "10.0.0.1", "port": port } });
    apply(naming, &json!({ "register": register }))["registered"]["number"].as_u64().unwrap()
}

#[test]
fn whoever_is_not_heard_becomes_unhealthy_and_goes() {
    let mut naming = naming();
    let (one, other) = (register(&mut naming, 80), register(&mut naming, 81));
    assert_eq!(register(&mut naming, 80), one, "re-registering keeps the heartbeat ID");
    let events = naming.events().len();
    pass(&mut naming, 10_000, &["g"], &other.to_string());
    assert_eq!((ports(&mut naming, "a").as_str(), naming.events().len()), ("80 81", events));
    pass(&mut naming, 5_000, &["g"], &other.to_string());
    assert_eq!(ports(&mut naming, "a"), "80u 81");
    pass(&mut naming, 5_000, &["g"], &format!("{one}-{other}"));
    assert_eq!(ports(&mut naming, "a"), "80 81", "a heartbeat makes the instance healthy again");
    pass(&mut naming, 30_000, &["g"], &other.to_string());
    assert_eq!(ports(&mut naming, "a"), "81");
    let alive = json!({ "alive": { "gateway": "g", "heard": one.to_string() } });
    assert_eq!(
        apply(&mut naming, &alive)["alive"]["unknown"],
        json!([one]),
        "the heartbeat ID no longer belongs to an instance"
    );
}

#[test]
fn silence_counts_only_while_the_gateway_that_heard_last_reports() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    let number = register(&mut naming, 80);
    pass(&mut naming, 30_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80", "the silent gateway may have received heartbeats");
    pass(&mut naming, 5_000, &["h"], &number.to_string());
    pass(&mut naming, 15_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80u");
    let address = json!({ "service": { "name": "a" }, "ip": "10.0.0.1", "port": 80 });
    apply(&mut naming, &json!({ "deregister": address }));
    assert_eq!(ports(&mut naming, "a"), "");
    pass(&mut naming, 70_000, &["h"], "");
    assert_eq!(service(&mut naming, "a")["exists"], json!(false));
    assert_eq!(naming.pairs().len(), 2, "only the clock and one lease should remain: {:?}", naming.pairs());
}

#[test]
fn a_keep_alive_sets_an_overdue_timer_again() {
    let mut naming = naming();
    publish(&mut naming, 1, "a", &[80]);
    publish(&mut naming, 1, "a", &[]);
    naming.advance_ms(121_000);
    apply(&mut naming, &json!({ "alive": { "gateway": "g" } }));
    assert!(naming.fire_timers().is_empty(), "the overdue timer was replaced");
    naming.advance_ms(10);
    assert_eq!(naming.fire_timers().len(), 1);
    assert_eq!(super::query(&mut naming, &json!("namespaces")), json!([]));
}
