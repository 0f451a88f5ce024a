//! Tests of service kinds, settings, overrides, listing and validation.

use super::{advance_time, apply, naming, ports, publish, query, refusal_reason, service};
use serde_json::{Value, json};

fn register(name: &str, port: u16) -> Value {
    json!({ "register": { "service": { "name": name }, "instance": { "ip": "10.0.0.1", "port": port } } })
}

#[test]
fn first_instance_makes_a_service_ephemeral_or_persistent_until_the_service_expires() {
    let mut naming = naming();
    publish(&mut naming, 1, "a", &[80]);
    assert_eq!(refusal_reason(&mut naming, &register("a", 81)), "other-kind");
    publish(&mut naming, 1, "a", &[]);
    advance_time(&mut naming, 55_000, &["g"], "");
    assert_eq!(
        refusal_reason(&mut naming, &register("a", 81)),
        "other-kind",
        "an empty service is retained for a minute"
    );
    advance_time(&mut naming, 5_000, &["g"], "");
    assert_eq!(apply(&mut naming, &register("a", 81)), json!({ "registered": {} }));
    advance_time(&mut naming, 600_000, &["g"], "");
    assert_eq!(ports(&mut naming, "a"), "81", "a persistent instance does not expire");
    let ephemeral = json!({ "publish": { "gateway": "g", "connection": 1, "service": { "name": "a" },
        "instances": [{ "ip": "10.0.0.1", "port": 80 }] } });
    assert_eq!(refusal_reason(&mut naming, &ephemeral), "other-kind");
}

#[test]
fn service_change_timestamp_increases_even_within_one_millisecond() {
    let mut naming = naming();
    publish(&mut naming, 1, "b", &[80]);
    let mut last = service(&mut naming, "a")["changed_ms"].as_u64().unwrap();
    for port in 0..5 {
        publish(&mut naming, 1, "a", &[port]);
        let now = service(&mut naming, "a")["changed_ms"].as_u64().unwrap();
        assert!(now > last, "{now} {last}");
        last = now;
    }
    publish(&mut naming, 1, "a", &[]);
    advance_time(&mut naming, 60_000, &["g"], "");
    let expired = service(&mut naming, "a");
    assert!(expired["exists"] == json!(false) && expired["changed_ms"].as_u64().unwrap() > last);
}

#[test]
fn operator_override_takes_precedence_over_published_fields_and_outlives_instance_by_one_minute() {
    let mut naming = naming();
    let address = json!({ "ip": "10.0.0.1", "port": 80 });
    let disable = json!({ "override": { "service": { "name": "a" }, "address": address, "enabled": false, "whole": true,
        "metadata": { "zone": "east" } } });
    assert_eq!(refusal_reason(&mut naming, &disable), "no-such-service");
    publish(&mut naming, 1, "a", &[81]);
    assert_eq!(apply(&mut naming, &disable), json!("done"), "an override may precede its instance");
    let mut publish_labeled = |version: &str| {
        let instance =
            json!({ "ip": "10.0.0.1", "port": 80, "metadata": { "version": version, "zone": "west" } });
        let publish =
            json!({ "gateway": "g", "connection": 2, "service": { "name": "a" }, "instances": [instance] });
        apply(&mut naming, &json!({ "publish": publish }));
        service(&mut naming, "a")["instances"][0].take()
    };
    for version in ["1", "2"] {
        let instance = publish_labeled(version);
        assert_eq!(instance["enabled"], json!(false));
        assert_eq!(instance["metadata"], json!({ "version": version, "zone": "east" }));
    }
    publish(&mut naming, 2, "a", &[]);
    advance_time(&mut naming, 55_000, &["g"], "");
    publish(&mut naming, 2, "a", &[80]);
    assert_eq!(service(&mut naming, "a")["instances"][0]["enabled"], json!(false));
    advance_time(&mut naming, 60_000, &["g"], "");
    assert_eq!(
        service(&mut naming, "a")["instances"][0]["enabled"],
        json!(false),
        "an override that is in use again does not expire"
    );
    publish(&mut naming, 2, "a", &[]);
    advance_time(&mut naming, 60_000, &["g"], "");
    publish(&mut naming, 2, "a", &[80]);
    assert!(
        service(&mut naming, "a")["instances"][0]["enabled"].is_null(),
        "the unused override has expired"
    );
}

#[test]
fn services_with_settings_stay_until_they_are_removed() {
    let mut naming = naming();
    let create =
        json!({ "create-service": { "service": { "name": "a" }, "settings": { "threshold": 0.5 } } });
    assert_eq!(apply(&mut naming, &create), json!("done"));
    assert_eq!(refusal_reason(&mut naming, &create), "service-exists");
    advance_time(&mut naming, 120_000, &["g"], "");
    assert_eq!(service(&mut naming, "a")["settings"]["threshold"], json!(0.5));
    let remove = json!({ "remove-service": { "service": { "name": "a" } } });
    apply(&mut naming, &register("a", 80));
    assert_eq!(refusal_reason(&mut naming, &remove), "service-in-use");
    let unhealthy = json!({ "checked": { "service": { "name": "a" }, "address": { "ip": "10.0.0.1", "port": 80 }, "healthy": false } });
    apply(&mut naming, &unhealthy);
    assert_eq!(ports(&mut naming, "a"), "80u");
    let selected = query(&mut naming, &json!({ "instances": { "service": { "name": "a" } } }));
    assert_eq!(selected["protected"], json!(true), "{selected}");
    let persistent = query(&mut naming, &json!({ "persistent": {} }));
    assert_eq!(persistent["services"][0]["service"]["name"], json!("a"));
    apply(
        &mut naming,
        &json!({ "deregister": { "service": { "name": "a" }, "ip": "10.0.0.1", "port": 80 } }),
    );
    assert_eq!(apply(&mut naming, &remove), json!("done"));
    assert_eq!(refusal_reason(&mut naming, &remove), "no-such-service");
}

#[test]
fn service_list_is_paginated() {
    let mut naming = naming();
    for name in ["c", "a", "b"] {
        publish(&mut naming, 1, name, &[80]);
    }
    let list = query(&mut naming, &json!({ "list": { "group": "DEFAULT_GROUP", "skip": 1, "limit": 1 } }));
    assert_eq!(list, json!({ "count": 3, "services": [{ "name": "b" }] }));
    let other = query(&mut naming, &json!({ "list": { "group": "DEFAULT", "limit": 9 } }));
    assert_eq!(other["count"], json!(0), "a prefix of a group's name does not match the group");
}

#[test]
fn registering_in_another_cluster_moves_the_instance() {
    let mut naming = naming();
    for cluster in ["east", "west"] {
        let instance = json!({ "ip": "10.0.0.1", "port": 80, "cluster": cluster });
        apply(
            &mut naming,
            &json!({ "register": { "service": { "name": "a" }, "gateway": "g", "instance": instance } }),
        );
    }
    let instances = service(&mut naming, "a")["instances"].take();
    assert_eq!((instances.as_array().unwrap().len(), &instances[0]["cluster"]), (1, &json!("west")));
}

#[test]
fn invalid_operation_is_refused_without_affecting_others() {
    let mut naming = naming();
    let large = json!({ "register": { "service": { "name": "a" },
        "instance": { "ip": "10.0.0.1", "port": 80, "metadata": { "k": "v".repeat(16_384) } } } });
    let answers = naming.apply(format!("{large}\n{}\n", register("a", 81))).reply_text();
    let (refused, done) = answers.split_once('\n').unwrap();
    assert!(refused.contains("the metadata has 16385 characters; the limit is 16384"), "{refused}");
    assert_eq!(done, r#"{"registered":{}}"#);
    assert_eq!(ports(&mut naming, "a"), "81");
    for malformed in ["", "\n", "{}", "register", r#"{"register":{"service":{"name":"a"}}}"#] {
        assert!(naming.apply(malformed).rejection_text().contains("operation"), "{malformed}");
    }
    assert!(naming.query("{}").rejection_text().contains("expected"));
}
