//! Tests of `quorate table` and the `Tables` service, with the Rust probe plugin and `kv`.

use crate::api::retained_events::{assert_fails, json, run};
use quorate_end_to_end::{Cluster, Settings, Walkthrough, plain_http::send_request, quorate};
use quorate_guests::{Guest, typed_store};
use quorate_proto::reason;
use quorate_types::Partitioning;
use serde_json::{Value, json};
use std::fs;

/// The routing keys of `acme/shop`, each of which has the orders 0 to 11.
const CITIES: [&str; 3] = ["berlin", "lima", "paris"];
const INT64_MAX: &str = "9223372036854775807";

/// Starts a cluster with the typed group `acme/shop`, whose two ranges have one replica each.
async fn start(nodes: u64) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes, ..Settings::default() }).await;
    for plugin in ["probe-rust", "kv"] {
        cluster.upload(plugin).await;
    }
    json(&cluster, "tenant create acme");
    json(&cluster, "group create acme/shop --plugin test/probe-rust@1 --ordered --split-at m --replicas 1");
    for city in CITIES {
        json(&cluster, &format!("call acme/shop fillOrders route={city} start=0 count=12"));
    }
    cluster
}

/// Returns one field of every row in a page.
fn column(page: &Value, field: &str) -> Value {
    page["rows"].as_array().expect("a list").iter().map(|row| row[field].clone()).collect()
}

fn keys(cluster: &Cluster, arguments: &str) -> Value {
    column(&json(cluster, &format!("table scan {arguments}")), "key")
}

fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| line.parse().expect("JSON")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cursor_survives_splits_and_merges_and_every_node_serves_every_range() {
    let cluster = start(3).await;
    let order = |city: &'static str| (0..12).map(move |id| json!([city, id]));
    let expected: Vec<Value> = CITIES.into_iter().flat_map(order).collect();
    let place = |row: &Value| json!([row["routing_key"], row["key"]]);
    for direction in ["", " --reverse"] {
        let mut changes = ["split --at lima", "merge --at m", "split --at m", "merge --at lima"].into_iter();
        let (mut rows, mut after) = (Vec::new(), String::new());
        loop {
            let page = json(&cluster, &format!("table scan acme/shop orders --limit 7{direction}{after}"));
            rows.extend(page["rows"].as_array().expect("a list").iter().map(place));
            let Some(next) = page["next"].as_str() else { break };
            after = format!(" --after {next}");
            if let Some(change) = changes.next() {
                json(&cluster, &format!("group {change} acme/shop"));
            }
        }
        if !direction.is_empty() {
            rows.reverse();
        }
        assert_eq!(rows, expected, "{direction}");
    }

    for address in cluster.addresses() {
        let exported = quorate(&address, &["table", "export", "acme/shop", "orders", "--timeout=1min"], "");
        assert_eq!(exported.code, 0, "{exported:?}");
        assert_eq!(json_lines(&exported.stdout).iter().map(place).collect::<Vec<_>>(), expected);

        // The routing key is `paris`.
        let request = br#"{"group": "acme/shop", "table": "orders", "routingKey": "cGFyaXM=", "gt": "10"}"#;
        let headers = "content-type: application/json\r\nconnect-timeout-ms: 60000\r\n";
        let response = send_request(&address, "POST /quorate.v1.Tables/Scan", headers, request).await;
        assert_eq!(response.status, 200, "{response:?}");
        assert_eq!(column(&response.body.parse().expect("JSON"), "key"), json!(["11"]));
    }
}

/// Returns a typed plugin without routing keys, which stores each command as row 7 of the table `orders`.
fn unrouted_plugin(partitioning: Partitioning) -> Vec<u8> {
    let description =
        r#"{"format":1,"tables":{"orders":{"key":{"type":"integer"},"row":{"type":"integer"}}}}"#;
    let key = typed_store::order_key(&partitioning.position(b""), 7);
    let escaped = key.iter().map(|byte| format!("\\{byte:02x}")).collect::<Vec<_>>().concat();
    let put =
        format!("(call $put (i32.const 500) (i32.const {}) (local.get $ptr) (local.get $len))", key.len());
    Guest::store()
        .module(&format!(r#"(data (i32.const 500) "{escaped}") (data (i32.const 600) {description:?})"#))
        .apply(&format!("{put} (call $ok (i32.const 0) (i32.const 0))"))
        .query(&format!("(call $ok (i32.const 600) (i32.const {}))", description.len()))
        .bytes()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plugin_without_routing_keys_has_its_own_rows_in_each_range() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    // In both groups, `lima` belongs to the first range, and `rome` to the second.
    for (group, partitioning, ranges) in [
        ("test/ordered", Partitioning::Ordered, "--ordered --split-at m"),
        ("test/hashed", Partitioning::Hashed, "--hashed 2"),
    ] {
        cluster
            .upload_bytes(1, &format!("{group}@1"), &unrouted_plugin(partitioning))
            .await
            .expect("uploaded");
        json(&cluster, &format!("group create {group} --plugin {group}@1 {ranges}"));
        let get = |key: &str| json(&cluster, &format!("table get {group} orders 7 --key={key}"));
        for (value, key) in [(1, "lima"), (2, "rome")] {
            let submitted = run(&cluster, &format!("submit {group} {value} --key {key}"));
            assert_eq!(submitted.code, 0, "{submitted:?}");
            assert_eq!(get(key), json!({"routing_key": key, "key": 7, "value": value}));
        }
        let page = json(&cluster, &format!("table scan {group} orders --reverse"));
        assert_eq!(column(&page, "value"), json!([2, 1]), "{group}");
        let rows = json_lines(&run(&cluster, &format!("table export {group} orders")).stdout);
        assert_eq!(rows.len(), 2, "{group}");
        for row in rows {
            assert_eq!(get(row["routing_key"].as_str().expect("text")), row);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_indexes_and_scheduled_calls_are_browsed() {
    let cluster = start(1).await;
    typed_data_is_selected(&cluster);
    rows_stay_exact_text(&cluster);
    kv_is_read_in_every_kind_of_group(&cluster);
    scans_need_a_role_and_are_audited(&cluster);
    cluster.upload("counter").await;
    cluster.upload("lock").await;
    bad_requests_are_refused(&cluster);

    json(&cluster, "group create acme/copy --plugin test/probe-rust@1");
    let pages = ["docs/operate/data.md", "docs/operate/import.md"];
    let walkthrough = Walkthrough::for_pages(&pages, &[], &cluster);
    tokio::task::spawn_blocking(move || walkthrough.execute()).await.expect("the manual's examples work");
    let exported = fs::read_to_string(cluster.directory().join("orders.jsonl")).expect("the file exists");
    assert_eq!(json_lines(&exported).len(), 37);
    assert_eq!(run(&cluster, "table export acme/copy orders").stdout, exported);
}

fn typed_data_is_selected(cluster: &Cluster) {
    let listed = json(cluster, "table list acme/shop");
    let tables = listed["tables"].as_array().expect("a list");
    let orders = tables.iter().find(|table| table["name"] == "orders").expect("the table is listed");
    let by_code = json!({
        "name": "byCode", "fields": ["code"], "unique": true,
        "building": false, "violations": 0, "violations_partial": false,
    });
    assert_eq!(orders["indexes"][0], by_code);

    json(cluster, "call acme/shop plan route=paris id=later at=2999-01-01T00:00:00.000Z");
    json(cluster, "call acme/shop fill route=lima name=a start=-2 count=3 value=x");
    for (arguments, expected) in [
        ("orders --key lima --gt 8 --lte 10 --reverse", json!([10, 9])),
        ("orders --index byStatus --prefix s1", json!([1, 11, 1, 11, 1, 11])),
        (r#"orders --index byStatus --key paris --gt ["s1",1] --lt s3"#, json!([11, 2])),
        ("orders --index byCode --prefix c7", json!([7, 7, 7])),
        ("orders --index byPaid --key berlin --prefix true --limit 3", json!([0, 2, 4])),
        ("orders --index byCode --violations", json!([])),
        (r#"rows --gte ["a",-1]"#, json!([["a", -1], ["a", 0]])),
        ("_scheduled", json!(["later"])),
    ] {
        assert_eq!(keys(cluster, &format!("acme/shop {arguments}")), expected, "{arguments}");
    }
    let call = json(cluster, "table get acme/shop _scheduled later --key paris")["value"].take();
    assert_eq!(
        [&call["due_ms"], &call["request"]["method"]],
        [&json!(32_472_144_000_000_u64), &json!("run")]
    );
}

fn rows_stay_exact_text(cluster: &Cluster) {
    let (route, status) = ("\u{1b}[2J", "\u{9b}2J");
    let order = format!("order.status={status} order.total={INT64_MAX} order.paid=true");
    json(cluster, &format!("call acme/shop putOrder route={route} id=-1 {order}"));
    let row = json(cluster, &format!("table get acme/shop orders -1 --key {route}"));
    assert_eq!(
        [&row["routing_key"], &row["value"]["status"], &row["value"]["total"]],
        [route, status, INT64_MAX]
    );
    for command in ["scan acme/shop orders --index byStatus", "export acme/shop orders"] {
        let printed = run(cluster, &format!("table {command}")).stdout;
        assert!(printed.contains(INT64_MAX), "{printed}");
        assert!(printed.chars().all(|character| character == '\n' || !character.is_control()), "{printed:?}");
    }
}

fn kv_is_read_in_every_kind_of_group(cluster: &Cluster) {
    for (group, options) in
        [("acme/settings", ""), ("acme/ordered", " --ordered --split-at b"), ("acme/hashed", " --hashed 3")]
    {
        json(cluster, &format!("group create {group} --plugin test/kv@1{options}"));
        for command in [r#"put a "\xff""#, "put b 2", "put-expiring c 3 86400000", "allocate ids 5"] {
            let key = command.split(' ').nth(1).expect("a key");
            let submitted = cluster.quorate(&["submit", group, command, "--key", key, "--timeout=1min"]);
            assert_eq!(submitted.code, 0, "{submitted:?}");
        }
        json(cluster, &format!("group pause {group}"));
        let mut rows = json_lines(&run(cluster, &format!("table export {group} pairs")).stdout);
        rows.sort_by_key(|row| row["key"].to_string());
        assert_eq!(rows.len(), 3, "{group}");
        assert_eq!(rows[0], json!({"key": "a", "value": {"hex": "ff"}}));
        assert!(rows[2]["expires_ms"].is_u64(), "{rows:?}");
        assert_eq!(json(cluster, &format!("table get {group} pairs b")), json!({"key": "b", "value": "2"}));
        assert_eq!(json(cluster, &format!("table get {group} sequences ids"))["value"], "5");
    }
    assert_eq!(keys(cluster, "acme/ordered pairs --lt c --reverse"), json!(["b", "a"]));
}

fn scans_need_a_role_and_are_audited(cluster: &Cluster) {
    json(cluster, "tenant create other");
    for (tenant, role) in [("acme", "backup"), ("acme", "write"), ("other", "admin")] {
        let file = cluster.directory().join(format!("{role}.token")).display().to_string();
        json(cluster, &format!("token create {role} --tenant {tenant} --role {role} --out {file}"));
        for command in ["list acme/shop", "scan acme/shop orders"] {
            let output = run(cluster, &format!("table {command} --token-file {file}"));
            if role == "backup" {
                assert_eq!(output.code, 0, "{output:?}");
            } else {
                assert_fails(&output, reason::PERMISSION_DENIED);
            }
        }
    }
    let audit = json(cluster, "audit list --count 0");
    let is_scan = |record: &&Value| {
        let change = record["change"].as_str().expect("text");
        change.contains("Tables/Scan") && change.contains("acme/shop") && record["outcome"] == "done"
    };
    let scans = audit["records"].as_array().expect("a list").iter().filter(is_scan);
    let counts: Value = scans.map(|record| record["count"].clone()).collect();
    assert_eq!(counts, json!([1, 1]), "one for the token, and one for all scans without a token: {audit}");
}

fn bad_requests_are_refused(cluster: &Cluster) {
    for plugin in ["counter", "lock"] {
        json(cluster, &format!("group create acme/{plugin} --plugin test/{plugin}@1"));
    }
    let page = json(cluster, "table scan acme/ordered pairs --limit 1");
    let cursor = page["next"].as_str().expect("a cursor");
    json(cluster, "group delete acme/ordered");
    json(cluster, "group create acme/ordered --plugin test/kv@1");
    let (kept, missing) = (cluster.directory().join("kept.jsonl"), cluster.directory().join("missing/file"));
    fs::write(&kept, "earlier").expect("written");
    for (command, expected) in [
        ("list acme/counter".to_owned(), reason::NO_TABLES),
        ("scan acme/lock pairs".to_owned(), reason::NO_TABLES),
        ("list acme/none".to_owned(), reason::GROUP_NOT_FOUND),
        ("scan acme/shop orders --index none".to_owned(), reason::TABLE_NOT_FOUND),
        ("get acme/shop orders 7".to_owned(), reason::ROW_NOT_FOUND),
        ("get acme/shop rows a --key lima".to_owned(), reason::INVALID_ARGUMENT),
        ("scan acme/shop orders --gt seven".to_owned(), reason::INVALID_ARGUMENT),
        ("scan acme/hashed pairs --prefix a".to_owned(), reason::INVALID_ARGUMENT),
        (format!("scan acme/shop rows --prefix {}", "x".repeat(20_000)), reason::INVALID_ARGUMENT),
        (format!("scan acme/ordered pairs --after {cursor}"), reason::INVALID_ARGUMENT),
        (format!("export acme/shop none --out {}", kept.display()), reason::TABLE_NOT_FOUND),
        (format!("export acme/shop orders --out {}", missing.display()), reason::FILE_FAILED),
    ] {
        assert_fails(&run(cluster, &format!("table {command}")), expected);
    }
    assert_eq!(fs::read_to_string(kept).expect("the file exists"), "earlier");
}
