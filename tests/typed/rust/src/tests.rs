//! Tests of the probe plugin in the native harness, including its checked-in description and test vectors.

use super::*;
use quorate_typed::testing::{Harness, Network};
use serde_json::{Value, from_slice, json};
use std::{env, fs, time::Duration};

#[test]
fn checked_in_json_description_of_plugin_is_up_to_date() {
    let reply = Harness::<Probe>::new().raw().query(r#"{"method":"$describe"}"#).reply();
    let description = format!("{:#}\n", from_slice::<Value>(&reply).unwrap());
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../probe.json");
    if env::var_os("QUORATE_WRITE_DOCS").is_some() {
        fs::write(path, &description).unwrap();
    }
    assert!(fs::read_to_string(path).unwrap() == description, "run this test with QUORATE_WRITE_DOCS=1");
}

#[test]
fn description_has_the_rejections_of_both_the_plugin_and_its_indexes() {
    let reply = Harness::<Probe>::new().raw().query(r#"{"method":"$describe"}"#).reply();
    let rejections = &from_slice::<Value>(&reply).unwrap()["rejections"];
    assert!(
        ["NEGATIVE", "REFUSED", "DUPLICATE"].iter().all(|code| rejections[code].is_object()),
        "{rejections}"
    );
}

#[test]
fn codec_test_vectors_pass() {
    let vectors: Value = serde_json::from_str(include_str!("../../vectors.json")).unwrap();
    let mut group = Harness::<Probe>::new();
    let request = |method, vector: &Value| {
        let args = json!({vector["field"].as_str().unwrap(): vector.get("input").unwrap_or(&vector["json"])});
        json!({"method": method, "args": args}).to_string()
    };
    for vector in vectors["valid"].as_array().unwrap() {
        assert_eq!(group.raw().query(request("native", vector)).reply_text(), vector["native"].to_string());
        let echoed: Value = from_slice(&group.raw().apply(request("echo", vector)).reply()).unwrap();
        match vector["field"].as_str().unwrap() {
            "float" => assert_eq!(echoed["float"].as_f64(), vector["json"].as_f64()),
            field => assert_eq!(echoed[field], vector["json"]),
        }
    }
    for vector in vectors["invalid"].as_array().unwrap() {
        let rejection: Value = from_slice(&group.raw().apply(request("echo", vector)).rejection()).unwrap();
        assert_eq!(rejection["data"]["field"], vector["path"], "{vector}");
    }
}

#[test]
fn rejected_command_returns_typed_error_and_its_changes_are_rolled_back() {
    let (mut group, call) = (Harness::new(), Probe::call());
    assert_eq!(group.run(call.add("a", -1)), Err(Rejection::Negative { total: -1 }));
    assert!(group.outcome(call.add("a", -2)).rejection_text().contains("the total would be -2"));
    assert_eq!(group.run(call.add("a", 2)), Ok(2));
    assert_eq!(group.take_events(), [Event::Added { name: "a".into(), total: 2 }]);
}

#[test]
fn test_harness_passes_configured_caller_identity_to_plugin() {
    let (mut group, call) = (Harness::new(), Probe::call());
    assert_eq!(group.run(call.whoami()), Ok(None));
    let caller = Some(Caller { tenant: Some("shop".into()), name: "web".into(), role: "write".into() });
    group.set_caller(caller.clone());
    assert_eq!(group.run(call.sign()), Ok(caller));
}

#[test]
fn orders_are_found_through_their_indexes() {
    let (mut group, call) = (Harness::new(), Probe::call());
    let ids = |page: Page<i64, Order>| page.rows.iter().map(|row| row.key).collect::<Vec<_>>();
    group.run(call.fill_orders("r", 0, 40)).unwrap();
    group.run(call.delete_order("r", 23)).unwrap();
    let above =
        call.orders_by_status("r", Some("s3".into()), Some(Int64(3)), None, None, None, true, None, None);
    assert_eq!(group.run(above).map(ids), Ok(vec![33, 13]));
    assert_eq!(group.run(call.orders_by_paid("r", false, None, Limit::new(2))).map(ids), Ok(vec![1, 3]));
    let order = group.run(call.order_by_code("r", "c7")).unwrap().unwrap();
    assert_eq!(order.total, Int64(7));
    let duplicate = IndexError::Duplicate { table: "orders".into(), index: "byCode".into() };
    assert_eq!(group.run(call.put_order("r", 8, order)), Err(Rejection::Index(duplicate)));
}

#[test]
fn the_harness_runs_and_retries_scheduled_calls() {
    let (mut group, call) = (Harness::new(), Probe::call());
    let ran = |id: &str, attempt| Event::Ran { id: id.into(), attempt };
    for id in ["ok", "reject", "trap", "canceled"] {
        group.run(call.plan("r", id, group.time() + Duration::from_secs(60), Some(id.into()))).unwrap();
    }
    group.run(call.cancel("r", "canceled")).unwrap();
    assert_eq!(group.advance(Duration::from_secs(62)).len(), 4);
    assert_eq!(group.take_events(), [ran("ok", 1)]);
    assert!(group.raw().logs()[0].message.contains("REFUSED"));
    assert_eq!(group.advance(Duration::from_secs(60)), []);
    assert_eq!(group.take_events(), [ran("reject", 3), ran("trap", 3)]);
    assert_eq!(group.run(call.get("r", "trap", 1)), Ok(None));
    assert_eq!(group.raw().timers(), []);
}

#[test]
fn probes_call_each_other_through_the_generated_stub() {
    let (mut east, mut west, call) = (Harness::named("east"), Harness::named("west"), Probe::call());
    let values: Values = convert(json!({"int64": "9007199254740993", "color": "dark-green"}));
    for (id, amount) in [("one", 1), ("retried", 13), ("negative", -2)] {
        east.run(call.forward("r", id, "west", "add", None, Some(amount))).unwrap();
    }
    for kind in ["echo", "crash", "fill"] {
        east.run(call.forward("r", kind, "west", kind, Some(values.clone()), None)).unwrap();
    }
    east.run(call.fetch("r", "http", "shop", "PUT", "/a", "hello")).unwrap();
    let network = Network::new().join(&mut east).join(&mut west).serve("shop", |request| {
        let mut response = HttpResponse::new(404, request.body);
        response.headers.insert("Content-Type".into(), format!("text/{}", request.headers["x-probe"]));
        response
    });
    assert_eq!(network.deliver().len(), 1);
    assert_eq!(east.advance(Duration::from_secs(2)), []);
    for (id, attempt, value) in [
        ("one", 1, "applied 1"),
        ("retried", 2, "applied 13"),
        ("negative", 1, "rejected NEGATIVE -2"),
        ("echo", 1, "applied 9007199254740993,dark-green"),
        ("crash", 1, "rejected $TRAPPED"),
        ("http", 1, "applied 404 text/http hello"),
    ] {
        assert_eq!(east.run(call.get("r", id, attempt)), Ok(Some(Row { value: value.into() })));
    }
    assert_eq!(east.take_events(), [Event::Added { name: "one+".into(), total: 1 }]);
    assert_eq!(west.run(call.get("fill", "sent", 0)), Ok(Some(Row { value: "r".into() })));
}
