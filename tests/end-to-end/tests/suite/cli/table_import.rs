//! Tests of `quorate table import`, and of loading typed calls with `quorate submit --lines`.

use crate::api::retained_events::assert_fails;
use quorate_end_to_end::{BackgroundProcess, Cluster, Output, Settings, binary, quorate_in, wait};
use quorate_guests::typed_store::described_editor;
use quorate_proto::reason;
use serde_json::{Value, json};
use std::{fs, process::Command};

/// With their long status, more rows than the command reads at once.
const ROWS: u64 = 3000;

async fn start(nodes: u64) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes, ..Settings::default() }).await;
    cluster.upload("probe-rust").await;
    cluster
}

/// Runs a command in the directory of the files.
fn run(cluster: &Cluster, line: &str) -> Output {
    let arguments: Vec<_> = line.split(' ').chain(["--timeout", "1min"]).collect();
    quorate_in(cluster.directory(), &cluster.addresses().join(","), &arguments, "")
}

fn json(cluster: &Cluster, line: &str) -> Value {
    run(cluster, &format!("{line} --output json")).json()
}

fn write(cluster: &Cluster, name: &str, content: &str) {
    fs::write(cluster.directory().join(name), content).expect("written");
}

fn export(cluster: &Cluster, source: &str) -> String {
    let output = run(cluster, &format!("table export {source}"));
    assert_eq!(output.code, 0, "{output:?}");
    output.stdout
}

fn counts(report: &Value) -> [u64; 4] {
    ["added", "replaced", "unchanged", "bad"].map(|name| report[name].as_u64().expect("a count"))
}

/// Imports `TABLE.jsonl` from a pipe that stays open until the file `end` exists.
fn start_import(cluster: &Cluster, table: &str) -> BackgroundProcess {
    let script = r#"exec "$0" table import test/copy "$1" - --timeout 1min --output json \
        < <(cat "$1.jsonl"; while [ ! -e end ] && kill -0 $$; do sleep 0.1; done)"#;
    let mut command = Command::new("bash");
    command.args(["-c", script]).arg(binary()).arg(table).current_dir(cluster.directory());
    BackgroundProcess::spawn(
        command.env("QUORATE_SERVER", cluster.addresses().join(",")),
        cluster.directory(),
    )
}

async fn wait_for_order(cluster: &Cluster, city: u64, id: u64) {
    wait::until("the order is imported", || async {
        let output = run(cluster, &format!("table get test/copy orders {id} --key city{city}"));
        if output.code == 0 { Ok(()) } else { Err(output.stderr) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_is_the_same_after_an_import_that_is_killed_with_a_leader() {
    let mut cluster = start(3).await;
    json(&cluster, "group create test/shop --plugin test/probe-rust@1 --ordered --split-at city3");
    let mut csv = "id,city,status,total,paid,code\n".to_owned();
    for id in 0..ROWS {
        csv += &format!("{id},city{},{:x<3000},{},{},c{id}\n", id % 6, id % 10, i64::MAX as u64 - id, id % 2);
    }
    write(&cluster, "orders.csv", &csv);
    let report =
        json(&cluster, "table import test/shop orders orders.csv --key-column id --routing-column city");
    assert_eq!(counts(&report), [ROWS, 0, 0, 0]);
    let exported = export(&cluster, "test/shop orders");
    write(&cluster, "orders.jsonl", &exported);

    // The low limit needs hundreds of commands.
    let limit = "--limit fuel_per_command=20000000";
    json(
        &cluster,
        &format!("group create test/copy --plugin test/probe-rust@1 --ordered --split-at city1 {limit}"),
    );
    let first = start_import(&cluster, "orders");
    wait_for_order(&cluster, 0, 0).await;
    first.kill();
    let second = start_import(&cluster, "orders");
    wait_for_order(&cluster, 1, 601).await;
    json(&cluster, "group split test/copy --at city2");
    let ranges = json(&cluster, "group ranges test/copy");
    let leader = ranges["ranges"][2]["leader_node"].as_u64().unwrap_or_else(|| panic!("no leader: {ranges}"));
    cluster.node_mut(leader).kill();
    write(&cluster, "end", "");
    let [added, replaced, unchanged, bad] = counts(&second.finish().await.json());
    assert!(added > 0 && unchanged > 0, "{added} {unchanged}");
    assert_eq!((added + unchanged, replaced, bad), (ROWS, 0, 0));

    assert!(export(&cluster, "test/copy orders") == exported);
    for index in ["byCode", "byPaid", "byStatus"] {
        let scan = |group| json(&cluster, &format!("table scan {group} orders --index {index} --key city4"));
        assert_eq!(scan("test/copy")["rows"], scan("test/shop")["rows"], "{index}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_reports_bad_rows_needs_its_role_and_loads_kv() {
    let cluster = start(1).await;
    json(&cluster, "group create test/shop --plugin test/probe-rust@1 --hashed 3");
    bad_rows_are_reported_and_corrected(&cluster);
    typed_calls_have_their_own_routing_keys(&cluster);
    import_needs_the_publish_role(&cluster);
    cluster.upload("kv").await;
    kv_keeps_bytes_deadlines_and_sequences(&cluster);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_stops_at_a_full_quota_and_continues_once_it_is_raised() {
    let cluster = start(1).await;
    json(&cluster, "tenant create test");
    json(&cluster, "tenant quota test --stored-bytes 100000");
    json(&cluster, "group create test/shop --plugin test/probe-rust@1");
    let import = "table import test/shop orders o.csv --key-column id --key= --output json";
    let (mut csv, mut rows) = ("id,status,total,paid,code\n".to_owned(), 0);
    let stopped = wait::until("the quota stops an import", async || {
        csv.extend((rows..rows + 20).map(|id| format!("{id},{:x<3000},1,1,c{id}\n", "")));
        rows += 20;
        write(&cluster, "o.csv", &csv);
        let output = run(&cluster, import);
        if output.code == 0 { Err(output.stdout) } else { Ok(output) }
    })
    .await;
    assert_fails(&stopped, reason::QUOTA_EXCEEDED);
    assert!(stopped.stderr.contains("run the same command again"), "{stopped:?}");

    json(&cluster, "tenant quota test --remove stored-bytes");
    let report = wait::until("the import continues", async || {
        let output = run(&cluster, import);
        if output.code == 0 { Ok(output.json()) } else { Err(output.stderr) }
    })
    .await;
    let [added, _, unchanged, _] = counts(&report);
    assert!(added > 0 && added + unchanged == rows, "{report}");
    assert_eq!(export(&cluster, "test/shop orders").lines().count() as u64, rows);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_fails_if_its_group_is_replaced_or_upgraded_halfway() {
    let cluster = start(1).await;
    let create = "group create test/copy --plugin test/probe-rust@1";
    json(&cluster, create);
    let mut next: Value = serde_json::from_str(include_str!("../../../../typed/probe.json")).expect("JSON");
    next["tables"] = json!({"orders": next["tables"]["orders"]});
    cluster
        .upload_bytes(1, "test/probe-rust@2", &described_editor(1, &next.to_string()))
        .await
        .expect("it is valid");
    let value = json!({"value": "x".repeat(600_000)});
    let row = |id| format!("{}\n", json!({"routing_key": "r", "key": ["k", id], "value": value}));
    // The first 14 rows fill a chunk. The next one is unfinished until the input ends, and then bad, so it is never sent.
    write(&cluster, "rows.jsonl", &((0..14).map(row).collect::<String>() + &row(14)[..100_000]));
    let fails_after = async |changes: &[&str], reason| {
        let import = start_import(&cluster, "rows");
        wait::until("the first chunk is stored", async || {
            let output = run(&cluster, r#"table get test/copy rows ["k",13] --key r"#);
            if output.code == 0 { Ok(()) } else { Err(output.stderr) }
        })
        .await;
        for change in changes {
            json(&cluster, change);
        }
        write(&cluster, "end", "");
        assert_fails(&import.finish().await, reason);
        fs::remove_file(cluster.directory().join("end")).expect("removed");
    };
    fails_after(&["group delete test/copy", create], reason::GROUP_NOT_FOUND).await;
    let upgrade = "group upgrade test/copy test/probe-rust@2 --accept-differences";
    fails_after(&[upgrade], reason::IMPORT_REFUSED).await;

    json(&cluster, "group delete test/copy");
    json(&cluster, &format!("{create} --ordered --split-at m"));
    let ranges = json(&cluster, "group ranges test/copy");
    let upper = ranges["ranges"][1]["name"].as_str().expect("a name");
    fails_after(&[&format!("group upgrade {upper} test/probe-rust@2")], reason::IMPORT_REFUSED).await;
    for command in ["import test/copy rows rows.jsonl", "export test/copy rows"] {
        let refused = run(&cluster, &format!("table {command}"));
        assert!(refused.code != 0 && refused.stderr.contains("run different versions"), "{refused:?}");
    }
}

fn bad_rows_are_reported_and_corrected(cluster: &Cluster) {
    let import = |options: &str| {
        let line =
            format!("table import test/shop orders o.csv --key-column id --key köln --output json{options}");
        let output = run(cluster, &line);
        let report: Value = output.stdout.parse().unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(output.code, i32::from(report["bad"] != 0), "{output:?}");
        let place = |row: &Value| json!([row["line"], row["field"]]);
        (counts(&report), Value::from_iter(report["bad_rows"].as_array().expect("a list").iter().map(place)))
    };
    let csv = "\u{feff}ID;Status;Total;Paid;Code\r\n1;open;5;TRUE;a\r\n;;;;\r\n2;open;many;TRUE;b\r\n3;open;7;FALSE;a\r\n";
    write(cluster, "o.csv", csv);
    let expected = ([1, 0, 0, 2], json!([[4, "Total"], [5, "code"]]));
    assert_eq!(import(" --dry-run"), expected);
    assert_eq!(export(cluster, "test/shop orders"), "");
    assert_eq!(import(""), expected);

    write(cluster, "o.csv", &csv.replace("many", "6").replace("FALSE;a", "FALSE;c").replace(";5;", ";4;"));
    assert_eq!(import(""), ([2, 0, 0, 1], json!([[2, "id"]])));
    assert_eq!(import(" --replace"), ([0, 1, 2, 0], json!([])));
    assert_eq!(json(cluster, "call test/shop orderByCode route=köln code=a")["reply"]["total"], "4");

    write(cluster, "long.csv", &format!("key,value\nfits,1\n{:k<5000},2\n", ""));
    let trapped = run(cluster, "table import test/shop counters long.csv --key=");
    assert!(trapped.code == 5 && trapped.stderr.contains("the row in line 3"), "{trapped:?}");
    assert_fails(&run(cluster, "table import test/shop _scheduled o.csv"), reason::TABLE_NOT_FOUND);
}

fn typed_calls_have_their_own_routing_keys(cluster: &Cluster) {
    let call =
        |city| json!({"method": "fillOrders", "args": {"route": format!("c{city}"), "start": 0, "count": 1}});
    write(cluster, "calls.jsonl", &(0..9).map(|city| format!("{}\n", call(city))).collect::<String>());
    assert_eq!(json(cluster, "submit test/shop --lines calls.jsonl")["replies"], 9);

    write(cluster, "rows.jsonl", &export(cluster, "test/shop orders"));
    let output = run(cluster, "submit test/shop --lines rows.jsonl");
    assert!(output.code != 0 && output.stderr.contains("quorate table import"), "{output:?}");
}

fn import_needs_the_publish_role(cluster: &Cluster) {
    json(cluster, "tenant create test");
    for role in ["write", "backup", "publish"] {
        json(cluster, &format!("token create {role} --tenant test --role {role} --out {role}.token"));
        let output =
            run(cluster, &format!("table import test/shop orders rows.jsonl --token-file {role}.token"));
        if role == "publish" {
            assert_eq!(
                output.stdout, "added 0 rows to orders in test/shop; 12 already there\n",
                "{output:?}"
            );
        } else {
            assert_fails(&output, reason::PERMISSION_DENIED);
            assert!(output.stderr.contains("requires the publish role in the group's tenant"), "{output:?}");
        }
    }
    let command = r#"{"method":"$import","args":{"table":"orders","rows":[],"replace":true,"dryRun":false}}"#;
    let output = run(cluster, &format!("submit test/shop {command} --key= --token-file write.token"));
    assert!(output.code == 3 && output.stdout.contains("FORBIDDEN"), "{output:?}");
}

fn kv_keeps_bytes_deadlines_and_sequences(cluster: &Cluster) {
    json(cluster, "group create test/source --plugin test/kv@1 --hashed 2");
    json(cluster, "group create test/kv --plugin test/kv@1 --hashed 3");
    let mut commands =
        "put-expiring soon \"\\xff\\\" ; \\n\" 86400000\nallocate ids 41\nput empty \"\"\n".to_owned();
    commands.extend((0..1000).map(|number| format!("put key{number} {number}\n")));
    write(cluster, "commands.txt", &commands);
    json(cluster, "submit test/source --lines commands.txt --key-word 2");
    for (table, rows) in [("pairs", 1002), ("sequences", 1)] {
        let exported = export(cluster, &format!("test/source {table}"));
        write(cluster, "kv.jsonl", &exported);
        for (options, expected) in
            [(" --dry-run", [rows, 0, 0, 0]), ("", [rows, 0, 0, 0]), ("", [0, 0, rows, 0])]
        {
            assert_eq!(
                counts(&json(cluster, &format!("table import test/kv {table} kv.jsonl{options}"))),
                expected
            );
        }
        assert_eq!(export(cluster, &format!("test/kv {table}")), exported);
    }
}
