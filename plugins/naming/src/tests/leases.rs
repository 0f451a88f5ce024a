//! Tests of connections, gateway leases and instance heartbeats.

use super::{Harness, advance_time, apply, naming, ports, publish, refusal_reason, service};
use serde_json::json;

#[test]
fn instances_of_a_connection_are_replaced_on_publish_and_removed_on_close() {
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
fn take_over_closes_former_connections_and_judges_former_heartbeats() {
    let mut naming = naming();
    publish(&mut naming, 1, "a", &[80, 81]);
    publish(&mut naming, 2, "a", &[82]);
    apply(&mut naming, &json!({ "alive": { "gateway": "g2", "first": true } }));
    let moved = json!({ "publish": { "gateway": "g2", "connection": 1, "service": { "name": "a" },
        "instances": [{ "ip": "10.0.0.1", "port": 80 }] } });
    apply(&mut naming, &moved);
    let with_heartbeats = json!({ "register": { "gateway": "g", "service": { "name": "a" },
        "instance": { "ip": "10.0.0.1", "port": 84 } } });
    apply(&mut naming, &with_heartbeats);
    assert_eq!(
        apply(&mut naming, &json!({ "take-over": { "gateway": "g2", "former": "g" } })),
        json!("done")
    );
    assert_eq!(ports(&mut naming, "a"), "80 84");
    for expected in ["80 84u", "80"] {
        advance_time(&mut naming, 15_000, &["g2"], "");
        assert_eq!(ports(&mut naming, "a"), expected);
    }
}

#[test]
fn client_that_moves_and_exits_leaves_no_copy_at_a_dead_gateway() {
    // The times between the move and the exit, and after the exit.
    for (gateways, before_ms, after_ms, expected) in
        [(&["h"][..], 0, 20_000, ""), (&["h"], 15_000, 5000, ""), (&["g", "h"], 0, 30_000, "80")]
    {
        let mut naming = naming();
        apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
        publish(&mut naming, 1, "a", &[80]);
        let moved = json!({ "publish": { "gateway": "h", "connection": 1, "service": { "name": "a" },
            "instances": [{ "ip": "10.0.0.1", "port": 80 }] } });
        apply(&mut naming, &moved);
        advance_time(&mut naming, before_ms, gateways, "");
        apply(&mut naming, &json!({ "close": { "gateway": "h", "connection": 1 } }));
        advance_time(&mut naming, after_ms, gateways, "");
        assert_eq!(ports(&mut naming, "a"), expected, "{gateways:?} {before_ms}");
    }
}

#[test]
fn withdrawal_after_a_move_shrinks_the_store_as_a_full_tenant_requires() {
    let (mut naming, service) = (naming(), "long".repeat(50));
    let bytes =
        |naming: &Harness| naming.pairs().iter().map(|pair| pair.key.len() + pair.value.len()).sum::<usize>();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    let instances = [80, 81].map(|port| json!({ "ip": "10.0.0.1", "port": port }));
    let publish_at_h =
        json!({ "gateway": "h", "connection": 1, "service": { "name": service }, "instances": instances });
    apply(&mut naming, &json!({ "publish": publish_at_h }));
    publish(&mut naming, 1, &service, &[80, 81]);
    let before = bytes(&naming);
    publish(&mut naming, 1, &service, &[80]);
    assert!(bytes(&naming) < before);
}

#[test]
fn withdrawal_spares_a_later_registration_at_a_gateway_that_then_falls_silent() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    publish(&mut naming, 1, "a", &[80]);
    for instances in [json!([{ "ip": "10.0.0.1", "port": 80 }]), json!([])] {
        let publish =
            json!({ "gateway": "h", "connection": 1, "service": { "name": "a" }, "instances": instances });
        apply(&mut naming, &json!({ "publish": publish }));
    }
    publish(&mut naming, 2, "a", &[80]);
    advance_time(&mut naming, 30_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80");
}

#[test]
fn take_over_does_not_revive_an_unhealthy_instance() {
    let mut naming = naming();
    register(&mut naming, 80);
    advance_time(&mut naming, 15_000, &["g"], "");
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    apply(&mut naming, &json!({ "take-over": { "gateway": "h", "former": "g" } }));
    advance_time(&mut naming, 5000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80u");
}

#[test]
fn client_moving_between_gateways_emits_no_event() {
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
fn silent_gateways_lease_runs_down_only_while_another_gateway_sends_keep_alives() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    publish(&mut naming, 1, "a", &[80]);
    for _ in 0..20 {
        // A two-minute outage of all gateways, followed by one keep-alive.
        naming.advance_ms(120_000);
        apply(&mut naming, &json!({ "alive": { "gateway": "h" } }));
    }
    assert_eq!(ports(&mut naming, "a"), "80", "leases do not count down while all gateways are silent");
    advance_time(&mut naming, 60_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80");
    advance_time(&mut naming, 5_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "");
    let answer = apply(&mut naming, &json!({ "alive": { "gateway": "g" } }));
    assert_eq!(answer["alive"]["known"], json!(false), "the expired gateway must start over");
    let publish = json!({ "publish": { "gateway": "g", "connection": 1, "service": { "name": "a" }, "instances": [] } });
    assert_eq!(refusal_reason(&mut naming, &publish), "unknown-gateway");
}

#[test]
fn republishing_through_another_gateway_drops_the_registration_at_an_unresponsive_gateway() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    publish(&mut naming, 1, "a", &[80]);
    advance_time(&mut naming, 15_000, &["h"], "");
    for instances in [json!([{ "ip": "10.0.0.1", "port": 80 }]), json!([])] {
        let publish =
            json!({ "gateway": "h", "connection": 1, "service": { "name": "a" }, "instances": instances });
        apply(&mut naming, &json!({ "publish": publish }));
    }
    assert_eq!(ports(&mut naming, "a"), "", "the client reconnected and withdrew its instance");
}

#[test]
fn instances_of_an_expired_gateway_are_removed_in_batches() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    for connection in 0..1200 {
        publish(&mut naming, connection, "a", &[u16::try_from(connection).unwrap()]);
    }
    advance_time(&mut naming, 65_000, &["h"], "");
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
fn instance_without_heartbeats_becomes_unhealthy_then_expires() {
    let mut naming = naming();
    let (silent_id, live_id) = (register(&mut naming, 80), register(&mut naming, 81));
    assert_eq!(register(&mut naming, 80), silent_id, "re-registering keeps the heartbeat ID");
    let events = naming.events().len();
    advance_time(&mut naming, 10_000, &["g"], &live_id.to_string());
    assert_eq!((ports(&mut naming, "a").as_str(), naming.events().len()), ("80 81", events));
    advance_time(&mut naming, 5_000, &["g"], &live_id.to_string());
    assert_eq!(ports(&mut naming, "a"), "80u 81");
    advance_time(&mut naming, 5_000, &["g"], &format!("{silent_id}-{live_id}"));
    assert_eq!(ports(&mut naming, "a"), "80 81", "a heartbeat makes the instance healthy again");
    advance_time(&mut naming, 30_000, &["g"], &live_id.to_string());
    assert_eq!(ports(&mut naming, "a"), "81");
    let alive = json!({ "alive": { "gateway": "g", "heard": silent_id.to_string() } });
    assert_eq!(
        apply(&mut naming, &alive)["alive"]["unknown"],
        json!([silent_id]),
        "the heartbeat ID no longer belongs to an instance"
    );
}

#[test]
fn instance_heartbeat_timeout_advances_only_while_its_gateway_sends_keep_alives() {
    let mut naming = naming();
    apply(&mut naming, &json!({ "alive": { "gateway": "h", "first": true } }));
    let heartbeat_id = register(&mut naming, 80);
    advance_time(&mut naming, 30_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80", "the silent gateway may have received heartbeats");
    advance_time(&mut naming, 5_000, &["h"], &heartbeat_id.to_string());
    advance_time(&mut naming, 15_000, &["h"], "");
    assert_eq!(ports(&mut naming, "a"), "80u");
    let address = json!({ "service": { "name": "a" }, "ip": "10.0.0.1", "port": 80 });
    apply(&mut naming, &json!({ "deregister": address }));
    assert_eq!(ports(&mut naming, "a"), "");
    advance_time(&mut naming, 70_000, &["h"], "");
    assert_eq!(service(&mut naming, "a")["exists"], json!(false));
    assert_eq!(naming.pairs().len(), 2, "only the clock and one lease should remain: {:?}", naming.pairs());
}

#[test]
fn gateway_keep_alive_reschedules_an_overdue_cleanup_timer() {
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
