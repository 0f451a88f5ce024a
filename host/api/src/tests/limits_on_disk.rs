//! Tests of the defaults and bounds of the limits on retained events and idempotency keys.

use super::{
    http::call,
    test_server::{TestServer, serve},
};
use quorate_guests::Guest;
use quorate_proto::reason;
use serde_json::{Value, json};

const STORE: &str = "test/store@1";
const MEMORY: &str = "test/memory@1";
const LIMITS: [&str; 3] = ["eventRetentionBytesMax", "idempotencyKeysMax", "idempotencyBytesMax"];
const MEMORY_DEFAULTS: [u64; 3] = [64 << 20, 100_000, 64 << 20];
const MEMORY_MAX: [u64; 3] = [256 << 20, 1_000_000, 256 << 20];
const STORE_DEFAULTS: [u64; 3] = [16 << 30, 400_000_000, 256 << 30];

async fn serve_plugins() -> TestServer {
    let server = serve(&[]).await;
    server.upload(STORE, &Guest::store()).await;
    server.upload(MEMORY, &Guest::memory()).await;
    server
}

async fn json_call(server: &TestServer, method: &str, request: Value) -> Value {
    call(server, method, &request.to_string()).await.1
}

async fn create(server: &TestServer, name: &str, plugin: &str, limits: Value) -> Value {
    json_call(server, "Groups/Create", json!({ "name": name, "plugin": plugin, "limits": limits })).await
}

#[track_caller]
fn limits_of(response: &Value) -> [u64; 3] {
    let limit = |name: &str| response["group"]["limits"][name].as_str()?.parse::<u64>().ok();
    LIMITS.map(|name| limit(name).unwrap_or_else(|| panic!("{name}: {response}")))
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_store_machine_gets_large_defaults_for_the_limits_that_its_request_omits() {
    let server = serve_plugins().await;
    assert_eq!(limits_of(&create(&server, "test/memory", MEMORY, json!({})).await), MEMORY_DEFAULTS);
    assert_eq!(limits_of(&create(&server, "test/store", STORE, json!({})).await), STORE_DEFAULTS);

    let few_keys = || json!({ "idempotencyKeysMax": 100_000 });
    let created = create(&server, "test/few", STORE, few_keys()).await;
    assert_eq!(limits_of(&created), [16 << 30, 100_000, 256 << 30]);
    assert_eq!(create(&server, "test/few", STORE, few_keys()).await["group"]["id"], created["group"]["id"]);
    assert_eq!(create(&server, "test/store", STORE, few_keys()).await["reason"], reason::NAME_TAKEN);
}

#[tokio::test(flavor = "multi_thread")]
async fn defaults_respect_the_tenants_caps_and_a_repeated_create_survives_a_change_of_them() {
    let server = serve_plugins().await;
    json_call(&server, "Access/CreateTenant", json!({ "name": "test" })).await;
    let cap_keys = async |max: u64| {
        let caps = json!([
            { "name": "idempotency_keys_max", "max": max },
            { "name": "idempotency_bytes_max", "max": 1_u64 << 40 },
        ]);
        let request = json!({ "name": "test", "quotas": { "limitsMax": caps } });
        let changed = json_call(&server, "Access/ChangeTenant", request).await;
        assert!(changed["tenant"].is_object(), "{changed}");
    };
    cap_keys(500).await;
    let capped = [16 << 30, 500, 256 << 30];
    assert_eq!(limits_of(&create(&server, "test/capped", STORE, json!({})).await), capped);
    let above = create(&server, "test/above", STORE, json!({ "idempotencyKeysMax": 501 })).await;
    assert_eq!(above["reason"], reason::QUOTA_EXCEEDED);
    cap_keys(900).await;
    assert_eq!(limits_of(&create(&server, "test/capped", STORE, json!({})).await), capped);
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_machine_is_refused_a_limit_above_memory_with_the_bound_and_a_remedy() {
    let server = serve_plugins().await;
    let highest = LIMITS.into_iter().zip(MEMORY_MAX).map(|(name, max)| (name.to_owned(), Value::from(max)));
    let highest = Value::Object(highest.collect());
    assert_eq!(limits_of(&create(&server, "test/memory", MEMORY, highest).await), MEMORY_MAX);
    for (name, max) in LIMITS.into_iter().zip(MEMORY_MAX) {
        let limits = json!({ name: max + 1 });
        let created = create(&server, "test/other", MEMORY, limits.clone()).await;
        let request = json!({ "name": "test/memory", "limits": limits });
        for refused in [created, json_call(&server, "Groups/Reconfigure", request).await] {
            assert_eq!(refused["reason"], reason::INVALID_ARGUMENT, "{refused}");
            let text = refused.to_string();
            assert!(text.contains(&format!("to {max} for a memory machine")), "{text}");
            assert!(text.contains("use a store machine"), "{text}");
        }
    }
}
