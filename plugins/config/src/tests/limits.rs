//! Tests of namespace limits.

use super::*;

#[test]
fn full_namespace_refuses_only_new_configurations() {
    let mut config = Harness::new();
    let set = |limits: &Value| json!({ "set-limits": { "namespace": "public", "limits": limits } });
    let limits = json!({ "configs": 1, "connections": 2, "requests_per_second": 3 });
    apply(&mut config, &set(&limits));
    assert_eq!(config.events()[0].topic, "limits");
    assert_eq!(query(&mut config, &json!("limits")).0, json!({ "public": limits }));
    publish(&mut config, "a");
    publish(&mut config, "b");
    for allowed in
        [json!({ "gray": { "tag": "t" } }), json!({ "config": { "namespace": "dev", "data_id": "b" } })]
    {
        assert!(publish_with(&mut config, &allowed, "a")["published"].is_object());
    }
    for gray in [Value::Null, json!({ "tag": "t" })] {
        let other = json!({ "config": { "data_id": "b" }, "gray": gray });
        assert_refused(&mut config, &json!({ "publish": other }), "invalid");
        assert_eq!(publish_with(&mut config, &other, "a")["refused"]["over_limit"], true);
    }
    apply(&mut config, &set(&json!({})));
    assert_eq!(query(&mut config, &json!("limits")).0, json!({}));
}

#[test]
fn changes_of_different_limits_do_not_undo_each_other() {
    let mut config = Harness::new();
    for (name, limits) in [("configs", json!({ "configs": 1 })), ("connections", json!({ "connections": 2 }))]
    {
        apply(
            &mut config,
            &json!({ "set-limits": { "namespace": "public", "limits": limits, "only": [name] } }),
        );
    }
    assert_eq!(
        query(&mut config, &json!("limits")).0,
        json!({ "public": { "configs": 1, "connections": 2 } })
    );
}

#[test]
fn history_of_a_namespace_stays_within_its_budget_and_spares_other_namespaces() {
    let mut config = Harness::new();
    let name = |namespace, number: u32| json!({ "namespace": namespace, "data_id": format!("c{number}") });
    let usage = |config: &mut Harness, namespace: &str| {
        query(config, &json!({ "history-usage": { "namespace": namespace } })).0["bytes"].as_u64().unwrap()
    };
    publish_with(&mut config, &json!({ "config": name("prod", 0) }), "a");
    let other = usage(&mut config, "prod");
    for number in 0..300 {
        let gray = (number % 2 == 0).then(|| json!({ "tag": "t" }));
        publish_with(&mut config, &json!({ "config": name("dev", number), "gray": gray }), "a");
    }
    apply(&mut config, &json!({ "limit-history": { "namespace": "dev", "bytes_max": 2000 } }));
    for _ in 0..3 {
        config.advance_ms(1000);
        config.fire_timers();
    }
    publish_with(&mut config, &json!({ "config": name("dev", 301) }), &"a".repeat(1000));
    assert!(
        (1000..=2000).contains(&usage(&mut config, "dev"))
            && usage(&mut config, "prod") == other
            && other > 0
    );
    let entries = [1, 301].map(|number| {
        let past =
            query(&mut config, &json!({ "past": { "config": name("dev", number), "skip": 0, "limit": 9 } }))
                .0;
        serde_json::from_value::<HistoryPage>(past).unwrap().entries.len()
    });
    assert_eq!(entries, [0, 1]);

    config.advance_ms(history::RETENTION_MS);
    config.fire_timers();
    assert_eq!([usage(&mut config, "dev"), usage(&mut config, "prod")], [0, 0]);
}
