//! Tests of service kinds, settings, overrides, listing and validation.

use super::{apply, naming, pass, ports, publish, query, refusal, service};
use serde_json::{Value, json};

fn register(name: &str, port: u16) -> Value {
    json!({ "register": { "service": { "name": name }, "instance": { "ip": "10.0.0.1", "port": port } } })
}

#[test]
fn the_first_instance_decides_of_which_kind_a_service_is_until_it_goes() {
    let mut naming = naming();
    publish(&mut naming, 1, "a", &[80]);
    assert_eq!(refusal(&mut naming, &register("a", 81)), "other-kind");
    publish(&mut naming, 1, "a", &[]);
    pass(&mut naming, 55_000, &["g"], "");
    assert_eq!(refusal(&mut naming, &register("a", 81)), "other-kind", "an empty service is retained for a minute");
    pass(&mut naming, 5_000, &["g"], "");
    assert_eq!(apply(&mut naming, &register("a", 81)), json!({ "registered": {} }));
    pass(&mut naming, 600_000, &["g"], "");
    assert_eq!(ports(&mut naming, "a"), "81", "a persistent instance does not expire");
    let stranger = json!({ "publish": { "gateway": "g", "connection": 1, "service": { "name": "a" },
        "instances": [{ "ip": "10.0.0.1", "port": 80 }] } });
    assert_eq!(refusal(&mut naming, &stranger), "other-kind");
}

#[test]
fn the_time_of_a_service_rises_with_each_change_also_within_a_millisecond() {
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
    pass(&mut naming, 60_000, &["g"], "");
    let gone = service(&mut naming, "a");
    assert!(gone["exists"] == json!(false) && gone["changed_ms"].as_u64().unwrap() > last);
}

#[test]
fn what_operators_want_goes_before_what_an_instance_says_and_outlives_it_for_a_minute() {
    let mut naming = naming();
    let address = json!({ "ip": "10.0.0.1", "port": 80 });
    let off = json!({ "override": { "service": { "name": "a" }, "address": address, "enabled": false, "whole": true,
        "metadata": { "zone": "east" } } });
    assert_eq!(refusal(&mut naming, &off), "no-such-service");
    publish(&mut naming, 1, "a", &[81]);
    assert_eq!(apply(&mut naming, &off), json!("done"), "an override may precede its instance");
    let mut publish_labelled = |version: &str| {
        let instance =
            json!({ "ip": "10.0.0.1", "port": 80, "metadata": { "version": version, "zone": "west" } });
        let publish =
            json!({ "gateway": "g", "connection": 2, "service": { "name": "a" }, "instances": [instance] });
        apply(&mut naming, &json!({ "publish": publish }));
        service(&mut naming, "a")["instances"][0].take()
    };
    for version in ["1", "2"] {
        let instance = publish_labelled(version);
        assert_eq!(instance["enabled"], json!(false));
        assert_eq!(instance["metadata"], json!({ "version": version, "zone": "east" }));
    }
    publish(&mut naming, 2, "a", &[]);
    pass(&mut naming, 55_000, &["g"], "");
    publish(&mut naming, 2, "a", &[80]);
    assert_eq!(service(&mut naming, "a")["instances"][0]["enabled"], json!(false));
    pass(&mut naming, 60_000, &["g"], "");
    assert_eq!(service(&mut naming, "a")["instances"][0]["enabled"], json!(false), "an override that is in use again does not expire");
    publish(&mut naming, 2, "a", &[]);
    pass(&mut naming, 60_000, &["g"], "");
    publish(&mut naming, 2, "a", &[80]);
    assert!(service(&mut naming, "a")["instances"][0]["enabled"].is_null(), "the unused override has expired");
}

#[test]
fn services_with_settings_stay_until_they_are_removed() {
    let mut naming = naming();
    let create =
        json!({ "create-service": { "service": { "name": "a" }, "settings": { "threshold": 0.5 } } });
    assert_eq!(apply(&mut naming, &create), json!("done"));
    assert_eq!(refusal(&mut naming, &create), "service-exists");
    pass(&mut naming, 120_000, &["g"], "");
    assert_eq!(service(&mut naming, "a")["settings"]["threshold"], json!(0.5));
    let remove = json!({ "remove-service": { "service": { "name": "a" } } });
    apply(&mut naming, &register("a", 80));
    assert_eq!(refusal(&mut naming, &remove), "service-in-use");
    let unhealthy = json!({ "checked": { "service": { "name": "a" }, "address": { "ip": "10.0.0.1", "port": 80 }, "healthy": false } });
    apply(&mut naming, &unhealthy);
    assert_eq!(ports(&mut naming, "a"), "80u");
    let seen = query(&mut naming, &json!({ "instances": { "service": { "name": "a" } } }));
    assert_eq!(seen["protected"], json!(true), "{seen}");
    let persistent = query(&mut naming, &json!({ "persistent": {} }));
    assert_eq!(persistent["services"][0]["service"]["name"], json!("a"));
    apply(
        &mut naming,
        &json!({ "deregister": { "service": { "name": "a" }, "ip": "10.0.0.1", "port": 80 } }),
    );
    assert_eq!(apply(&mut naming, &remove), json!("done"));
    assert_eq!(refusal(&mut naming, &remove), "no-such-service");
}

#[test]
fn services_are_listed_by_pages() {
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
fn the_same_address_in_another_cluster_is_the_same_instance() {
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
fn what_cannot_be_is_refused_and_the_rest_of_a_command_counts() {
    let mut naming = naming();
    let large = json!({ "register": { "service": { "name": "a" },
        "instance": { "ip": "10.0.0.1", "port": 80, "metadata": { "k": "v".repeat(16_384) } } } });
    let answers = naming.apply(format!("{large}\n{}\n", register("a", 81))).reply_text();
    let (refused, done) = answers.split_once('\n').unwrap();
    assert!(refused.contains("the metadata has 16385 characters; the most is 16384"), "{refused}");
    assert_eq!(done, r#"{"registered":{}}"#);
    assert_eq!(ports(&mut naming, "a"), "81");
    for wrong in ["", "\n", "{}", "register", r#"{"register":{"service":{"name":"a"}}}"#] {
        assert!(naming.apply(wrong).rejection_text().contains("operation"), "{wrong}");
    }
    assert!(naming.query("{}").rejection_text().contains("expected"));
}
