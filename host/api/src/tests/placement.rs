//! Tests of the placement calls on a real node. They use HTTP, which passes through the gRPC handlers.

use super::authorization::TenantCluster;
use quorate_end_to_end::plain_http::send_request;
use quorate_proto::{reason, v1::TokenRole};
use serde_json::{Value, json};

impl TenantCluster {
    /// Calls a method with JSON and a token, and returns the response or the error.
    async fn post_as(&self, token: &str, method: &str, request: Value) -> Value {
        let headers = format!("content-type: application/json\r\nauthorization: Bearer {token}\r\n");
        let (line, body) = (format!("POST /quorate.v1.{method}"), request.to_string());
        serde_json::from_str(&send_request(&self.server.address, &line, &headers, body.as_bytes()).await.body)
            .expect("JSON")
    }

    async fn post(&self, method: &str, request: Value) -> Value {
        self.post_as(&self.admin_token, method, request).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn placement_settings_and_pause_requests_change_only_the_fields_they_specify() {
    let node = TenantCluster::start(&[]).await;
    let mut settings = json!({
        "mode": "PLACEMENT_MODE_ACT", "deadAfterMs": "70000", "settleMs": "0", "warmUpMs": "2", "cooldownMs": "3",
        "movesMax": 9, "movesPerNodeMax": 5, "transfersPerSecondMax": 6, "diskFillPercent": 70,
        "diskEvictPercent": 95, "tolerancePercent": 20,
    });
    node.post("Placement/Set", json!({ "settings": settings })).await;
    let paused = node.post("Placement/Set", json!({ "pauseMs": 600_000 })).await["status"].take();
    assert!(paused["pausedUntilMs"].is_string(), "{paused}");
    assert_eq!(node.post("Placement/Set", json!({})).await["status"], paused);
    assert_eq!(node.post("Nodes/List", json!({})).await["placement"], paused);
    assert_eq!(node.post("Placement/Plan", json!({})).await["cluster"]["status"], paused);

    node.post("Placement/Set", json!({ "settings": { "movesMax": 11 } })).await;
    settings["movesMax"] = 11.into();
    assert_eq!(
        node.post("Placement/Set", json!({ "pauseMs": 0 })).await["status"],
        json!({ "settings": settings })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_can_set_placement_preferences_of_own_groups_but_cannot_change_node_pinning() {
    let node = TenantCluster::start(&["acme/users"]).await;
    let token = node.create_token("acme", TokenRole::Publish).await;
    node.require_tokens().await;
    let set = |request| node.post_as(&token, "Groups/SetPlacement", request);
    let unmet = set(json!({ "name": "acme/users", "lead": "zone=a" })).await;
    assert!(unmet["warnings"][0]["text"].as_str().is_some_and(|text| text.contains("zone=a")), "{unmet}");

    node.post("Nodes/SetLabels", json!({ "node": 1, "set": { "zone": "a" } })).await;
    let met = set(json!({ "name": "acme/users", "spread": {} })).await;
    assert_eq!(met, json!({ "placement": { "lead": "zone=a", "spread": {} } }));
    let reset = set(json!({ "name": "acme/users", "lead": "" })).await;
    assert_eq!(reset, json!({ "placement": { "spread": {} } }));
    let explain = |name| node.post_as(&token, "Placement/Explain", json!({ "name": name }));
    assert_eq!(explain("acme/users").await["nodes"][0]["labels"], json!({ "zone": "a" }));
    assert_eq!(explain("quorate/catalog").await["reason"], reason::PERMISSION_DENIED);
    for request in
        [json!({ "name": "acme/users", "pinned": false }), json!({ "name": "other/users", "lead": "" })]
    {
        assert_eq!(set(request).await["reason"], reason::PERMISSION_DENIED);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_placement_requests_are_refused() {
    use reason::{GROUP_NOT_FOUND, INVALID_ARGUMENT as INVALID, NODE_NOT_FOUND};
    let node = TenantCluster::start(&["acme/users"]).await;
    let many: serde_json::Map<_, _> = (0..1000).map(|key| (format!("key{key}"), json!("a"))).collect();
    for (method, request, expected) in [
        ("Placement/Plan", json!({ "drainNode": 9 }), NODE_NOT_FOUND),
        ("Placement/Plan", json!({ "drainNode": 1, "rebalance": {} }), INVALID),
        ("Placement/Explain", json!({ "name": "acme/none" }), GROUP_NOT_FOUND),
        ("Placement/History", json!({ "group": "acme/none" }), GROUP_NOT_FOUND),
        ("Placement/History", json!({ "count": 1001 }), INVALID),
        ("Placement/Set", json!({ "pauseMs": u64::MAX }), INVALID),
        ("Placement/Set", json!({ "pauseMs": 1000, "settings": { "movesMax": 3 } }), INVALID),
        ("Placement/Set", json!({ "settings": { "mode": 7 } }), INVALID),
        ("Placement/Set", json!({ "settings": { "deadAfterMs": 0 } }), INVALID),
        ("Placement/Set", json!({ "settings": { "diskFillPercent": 95, "diskEvictPercent": 60 } }), INVALID),
        ("Nodes/Drain", json!({ "node": 9 }), NODE_NOT_FOUND),
        ("Nodes/Drain", json!({ "node": 1, "atOnce": 65 }), INVALID),
        ("Nodes/SetLabels", json!({ "node": 9 }), NODE_NOT_FOUND),
        ("Nodes/SetLabels", json!({ "node": 1, "set": { "zone": "a,rack=7" } }), INVALID),
        ("Nodes/SetLabels", json!({ "node": 1, "set": { "zone": "a" }, "remove": ["zone"] }), INVALID),
        ("Nodes/SetLabels", json!({ "node": 1, "set": many }), INVALID),
        ("Groups/SetPlacement", json!({ "name": "acme/users", "lead": "zone" }), INVALID),
        (
            "Groups/SetPlacement",
            json!({ "name": "acme/users", "spread": { "keys": ["zone", "zone"] } }),
            INVALID,
        ),
        ("Groups/SetPlacement", json!({ "name": "quorate/catalog", "lead": "zone=a" }), INVALID),
    ] {
        assert_eq!(node.post(method, request.clone()).await["reason"], expected, "{method} {request}");
    }
}
