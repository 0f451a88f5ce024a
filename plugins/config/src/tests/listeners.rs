//! Tests of the listener summaries that gateways report, and of their leases.

use super::*;
use nacos_rules::listeners::{CLIENTS_MAX, LEASE_MS};

/// Builds a report of clients at these addresses, which all have the content `a`.
fn report(gateway: &str, sequence: u64, ips: &[&str]) -> Value {
    let md5 = format!("{:x}", md5::compute("a"));
    let clients: Vec<_> =
        ips.iter().map(|ip| json!({ "profile": { "labels": { "ip": ip } }, "md5": md5 })).collect();
    let counts = json!({ "total": ips.len(), "md5s": { md5: ips.len() } });
    let summaries = json!([{ "subject": { "config": app() }, "counts": counts, "clients": clients }]);
    let report = json!({ "gateway": gateway, "address": "", "sequence": sequence, "summaries": summaries });
    json!({ "report-listeners": report })
}

fn current(config: &mut Harness) -> Vec<Value> {
    let (listeners, _) = query(config, &json!({ "listeners": { "config": app() } }));
    let clients = listeners["clients"].as_array().unwrap();
    assert_eq!(listeners["counts"]["total"], clients.len());
    clients.iter().map(|client| client["current"].clone()).collect()
}

#[test]
fn listener_is_up_to_date_only_with_the_config_version_meant_for_it() {
    let mut config = Harness::new();
    publish(&mut config, "a");
    apply(&mut config, &report("g", 0, &["10.0.0.1"]));
    apply(&mut config, &report("h", 0, &["10.0.0.2"]));
    assert_eq!(current(&mut config), [true, true]);
    publish_with(&mut config, &json!({ "gray": { "beta": ["10.0.0.2"] } }), "b");
    assert_eq!(current(&mut config), [true, false]);
    apply(&mut config, &report("g", 1, &[]));
    assert_eq!(current(&mut config), [false]);
    assert_refused(&mut config, &report("g", 3, &["::1"]), "conflict");
    assert_refused(&mut config, &report("g", 2, &["::1"; CLIENTS_MAX + 1]), "invalid");
}

#[test]
fn listener_state_of_a_gateway_is_deleted_after_it_stops_reporting() {
    let mut config = Harness::new();
    apply(&mut config, &report("g", 0, &["10.0.0.1"]));
    config.advance_ms(LEASE_MS / 2);
    apply(&mut config, &report("h", 0, &["10.0.0.2"]));
    for remaining in [1, 0] {
        config.advance_ms(LEASE_MS / 2);
        config.fire_timers();
        assert_eq!(current(&mut config).len(), remaining);
    }
    assert!(config.pairs().is_empty());
    assert_refused(&mut config, &report("g", 1, &["10.0.0.1"]), "conflict");
}
