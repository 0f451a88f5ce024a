//! Tests of the cluster-wide views and the server-side fork, through one node of a cluster that requires
//! tokens.

use crate::api::retained_events::{json, run};
use quorate_end_to_end::{Cluster, component, plain_http::send_request, wait};
use serde_json::{Value, json};

/// Calls node 1 over HTTP with one token.
struct Caller {
    address: String,
    token: String,
}

impl Caller {
    async fn call(&self, method: &str, request: Value) -> Value {
        let headers = format!("content-type: application/json\r\nauthorization: Bearer {}\r\n", self.token);
        let response = send_request(
            &self.address,
            &format!("POST /quorate.v1.{method}"),
            &headers,
            request.to_string().as_bytes(),
        )
        .await;
        serde_json::from_str(&response.body).expect("JSON")
    }

    async fn with_role(&self, tenant: &str, role: &str) -> Self {
        let request =
            json!({"name": role.to_lowercase(), "tenant": tenant, "role": format!("TOKEN_ROLE_{role}")});
        let created = self.call("Access/CreateToken", request).await;
        Self { address: self.address.clone(), token: created["text"].as_str().expect("a token").to_owned() }
    }

    /// Waits until one field of all items in a list has the expected values. `path` is `list/field/...`.
    async fn wait_for_values(&self, method: &str, request: Value, path: &str, expected: Value) -> Value {
        let (list, field) = path.split_at(path.find('/').expect("a path"));
        wait::until(&format!("{method} {request} has {path} = {expected}"), async || {
            let response = self.call(&format!("Monitor/{method}"), request.clone()).await;
            let items = response[list].as_array().into_iter().flatten();
            let found: Value = items.map(|item| item.pointer(field).cloned().unwrap_or_default()).collect();
            if found == expected && response["coverage"].is_object() {
                Ok(response)
            } else {
                Err(response.to_string())
            }
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_shows_whole_cluster_even_without_quorum() {
    let mut cluster = Cluster::start().await;
    populate(&cluster).await;
    let anonymous = Caller { address: cluster.node(1).address().to_owned(), token: String::new() };
    let admin = anonymous.with_role("", "ADMIN").await;
    let (owner, other_tenant) =
        (admin.with_role("test", "PUBLISH").await, admin.with_role("other", "ADMIN").await);
    assert_eq!(admin.call("Access/SetSecurity", json!({"step": "SECURITY_STEP_REQUIRED"})).await, json!({}));

    check_tenant_sees_level_and_retention(&owner, &admin).await;
    check_tenant_sees_remote_groups(&owner).await;
    check_backups_become_overdue(&owner, &admin).await;
    for (method, list) in
        [("Groups", "groups"), ("Consumers", "consumers"), ("Problems", "problems"), ("Plugins", "plugins")]
    {
        other_tenant.wait_for_values(method, json!({}), &format!("{list}/"), json!([])).await;
    }
    other_tenant.wait_for_values("Backups", json!({}), "backups/scope", json!([null])).await;
    other_tenant.wait_for_values("Tokens", json!({}), "tokens/tenant", json!(["other"])).await;
    assert_eq!(
        other_tenant.call("Monitor/Logs", json!({"name": "test/loud"})).await["reason"],
        "PERMISSION_DENIED"
    );
    admin
        .wait_for_values(
            "Audit",
            json!({"refusals": true, "contains": "monitor/logs"}),
            "refusals/node",
            json!(["1"]),
        )
        .await;
    admin
        .wait_for_values(
            "Metrics",
            json!({"names": ["quorate_groups_frozen"]}),
            "nodes/series/0/value",
            json!([null, null, 1.0]),
        )
        .await;
    check_fork_awaited_on_other_node(&owner, cluster.node(2).address()).await;

    cluster.node_mut(2).kill();
    cluster.node_mut(3).kill();
    let kinds = json!(["no_quorum", "node_unreachable", "node_unreachable", "no_leader"]);
    let coverage =
        &admin.wait_for_values("Problems", json!({"pageSize": 4}), "problems/kind", kinds).await["coverage"];
    assert_eq!([&coverage["stale"], &coverage["missing"][1]["node"]], [&json!(true), &json!("3")]);
    admin.wait_for_values("Nodes", json!({}), "nodes/status/id", json!(["1", null, null])).await;
    check_tenant_sees_last_contact(&owner).await;
    admin.wait_for_values("Tenants", json!({}), "tenants/name", json!(["other", "test"])).await;
    owner
        .wait_for_values(
            "Groups",
            json!({"contains": "count"}),
            "groups/health",
            json!(["GROUP_HEALTH_UNAVAILABLE"]),
        )
        .await;
}

async fn check_tenant_sees_level_and_retention(owner: &Caller, admin: &Caller) {
    admin.call("Groups/DeleteRetention", json!({"retentionMs": "7200000"})).await;
    let version = admin.call("Nodes/ClusterVersion", json!({})).await;
    let permissions = owner.call("Monitor/Permissions", json!({})).await;
    assert!(permissions["level"].is_u64() && permissions["level"] == version["level"], "{permissions}");
    assert_eq!(permissions["deleteRetentionMs"], "7200000");
}

async fn check_tenant_sees_last_contact(owner: &Caller) {
    let list = owner.call("Nodes/List", json!({})).await;
    let has_time = [0, 1, 2].map(|index| list["nodes"][index]["lastContactMs"].is_string());
    assert_eq!(has_time, [false, true, true], "{list}");
    let problems = owner.call("Monitor/Problems", json!({})).await.to_string();
    assert!(problems.contains("Node 2 is unreachable. The last contact was at 2"), "{problems}");
}

async fn populate(cluster: &Cluster) {
    for (tenant, plugin) in [("test", "counter"), ("other", "faulty")] {
        json(cluster, &format!("tenant create {tenant}"));
        cluster.upload(plugin).await;
    }
    json(cluster, "group create test/count --plugin test/counter@1 --limit event_retention_ms=3600000");
    json(cluster, "group create test/loud --plugin test/faulty@1 --nodes 3 --freeze-after 1");
    json(cluster, "group create test/wide --plugin test/counter@1 --hashed 2 --nodes 2");
    json(cluster, "consumer create test/count billing");
    for (group, command) in [("count", "add 7"), ("loud", "log 2"), ("loud", "panic <b>boom")] {
        cluster.submit(group, command).await;
    }
    wait::until("the command line shows the frozen group", async || {
        let (problems, logs) = (run(cluster, "cluster problems"), run(cluster, "group logs test/loud"));
        let groups = json(cluster, "group list --troubled")["groups"].take();
        let is_shown = problems.code == 1
            && problems.stdout.contains("`quorate group unfreeze test/loud`")
            && logs.stdout.contains("line 1")
            && logs.stdout.contains("<b>boom")
            && (groups[0]["name"] == "test/loud" && groups[1].is_null());
        is_shown.then_some(()).ok_or(format!("{problems:?} {logs:?} {groups}"))
    })
    .await;
}

async fn check_tenant_sees_remote_groups(owner: &Caller) {
    let names = async |request, expected| {
        owner.wait_for_values("Groups", request, "groups/group/name", expected).await
    };
    let first = names(json!({"pageSize": 2}), json!(["test/count", "test/loud"])).await;
    assert_eq!(first["total"], 3);
    let second = names(json!({"pageToken": first["nextPageToken"]}), json!(["test/wide"])).await;
    assert_eq!(second["groups"][0]["ranges"], 2);
    names(json!({"node": 2}), json!(["test/count", "test/wide"])).await;
    names(json!({"plugin": "test/faulty"}), json!(["test/loud"])).await;
    owner
        .wait_for_values(
            "Groups",
            json!({"contains": "WID", "ranges": true}),
            "groups/group/leaderNode",
            json!(["2", "2"]),
        )
        .await;
    owner
        .wait_for_values("Replicas", json!({"name": "test/count"}), "replicas/node", json!(["1", "2", "3"]))
        .await;
    owner.wait_for_values("Consumers", json!({}), "consumers/pendingEvents", json!(["1"])).await;
    owner.wait_for_values("Plugins", json!({}), "plugins/groups", json!([2, 1])).await;
    owner
        .wait_for_values(
            "Logs",
            json!({"name": "test/loud", "traps": true}),
            "records/level",
            json!(["trap"]),
        )
        .await;
    let metrics = owner
        .wait_for_values("GroupMetrics", json!({"name": "test/loud"}), "nodes/series/1/value", json!([1.0]))
        .await;
    assert!(metrics["nodes"][0]["series"][3]["value"].as_f64() > Some(0.0), "no command latency: {metrics}");
}

async fn check_backups_become_overdue(owner: &Caller, admin: &Caller) {
    let record = async |caller: &Caller, scope: &str, overdue_after_ms: u64| {
        let request =
            json!({"scope": scope, "archivedUntilMs": 1_u64 << 50, "overdueAfterMs": overdue_after_ms});
        caller.call("Monitor/RecordBackup", request).await["reason"].take()
    };
    assert_eq!(record(owner, "test/missing", 1).await, "GROUP_NOT_FOUND");
    assert_eq!(record(owner, "test/wide", 1).await, Value::Null);
    owner.wait_for_values("Problems", json!({}), "problems/kind", json!(["frozen", "backup_stale"])).await;
    assert_eq!(record(admin, "", 0).await, Value::Null);
    owner.wait_for_values("Problems", json!({}), "problems/kind", json!(["frozen"])).await;
}

async fn check_fork_awaited_on_other_node(owner: &Caller, address: &str) {
    let elsewhere = Caller { address: address.to_owned(), token: owner.token.clone() };
    let mut request = json!({"source": "test/count", "name": "test/copy"});
    request["operation"] = owner.call("Forks/Fork", request.clone()).await["operation"].take();
    wait::until("the fork is complete", async || {
        let response = elsewhere.call("Forks/Fork", request.clone()).await;
        (response["group"]["name"] == "test/copy").then_some(()).ok_or(response.to_string())
    })
    .await;
    // The request and the reply are "get" and "7" in base64.
    let answer = owner.call("Commands/Query", json!({"group": "test/copy", "request": "Z2V0"})).await;
    assert_eq!(answer["outcome"]["reply"], "Nw==", "{answer}");
    request["name"] = "test/loud".into();
    assert_eq!(elsewhere.call("Forks/Fork", request.clone()).await["reason"], "FORK_NOT_FOUND");
    request["operation"].take();
    assert_eq!(owner.call("Forks/Fork", request).await["reason"], "NAME_TAKEN");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_gateway_is_reported_when_a_group_with_leases_receives_no_commands() {
    let (cluster, directory) = (Cluster::start().await, tempfile::tempdir().unwrap());
    // The check reads no plugin data, so any plugin can declare leases. The tenant `alone` has no other group of a
    // gateway, and is the first to become idle.
    for (name, section) in
        [("alone/leases", "leases"), ("test/data", "namespaces"), ("test/leases", "leases")]
    {
        let (section, path) = (format!("quorate:{section}"), directory.path().join("plugin.wasm"));
        let length = u8::try_from(section.len()).unwrap();
        let counter = std::fs::read(component("counter")).unwrap();
        std::fs::write(&path, [&counter[..], &[0, length + 1, length], section.as_bytes()].concat()).unwrap();
        json(&cluster, &format!("plugin upload {name}@1 {}", path.display()));
        json(&cluster, &format!("group create {name} --plugin {name}@1"));
    }
    let renew = |group: &str| assert_eq!(cluster.quorate(&["submit", group, "add 1"]).code, 0);
    renew("alone/leases");
    renew("test/leases");
    let anonymous = Caller { address: cluster.node(1).address().to_owned(), token: String::new() };
    let missing = json!(["nacos_gateway_missing"]);
    let response = anonymous.wait_for_values("Problems", json!({}), "problems/kind", missing).await;
    assert_eq!(response["problems"][0]["group"], "test/leases");
    renew("test/leases");
    anonymous.wait_for_values("Problems", json!({}), "problems/kind", json!([])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_restarts_alone_knows_its_newest_group_and_the_time_of_its_trap() {
    let mut cluster = Cluster::start().await;
    cluster.upload("faulty").await;
    json(&cluster, "group create test/loud --plugin test/faulty@1 --nodes 1");
    cluster.submit("loud", "panic boom").await;
    let time = async |cluster: &Cluster| {
        wait::until("the trap is listed", async || {
            let logs = run(cluster, "group logs test/loud --traps --output json");
            let listed = serde_json::from_str::<Value>(&logs.stdout).unwrap_or_default();
            listed["records"][0]["time_ms"].as_u64().ok_or(format!("{logs:?}"))
        })
        .await
    };
    let first = time(&cluster).await;
    // Without a quorum, the node must remember by itself that the catalog's last entry created the group.
    (1..=3).for_each(|node| cluster.node_mut(node).kill());
    cluster.node_mut(1).start();
    assert_eq!(time(&cluster).await, first);
}
