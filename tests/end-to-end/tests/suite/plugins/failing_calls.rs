//! Tests that failing calls and index violations are reported until they are resolved, and that a change of
//! version does not strand pending calls.

use crate::api::retained_events::{assert_fails, crash, handle, json, run};
use crate::monitoring::broken_states::{ExpectedReport, problems};
use quorate_end_to_end::{Cluster, Settings, component, wait};
use quorate_guests::typed_store::{edit, editor, order_key, scheduled_call};
use quorate_proto::reason;
use serde_json::{Value, json};
use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

/// Starts a cluster whose group `test/shop` has two ranges, and runs `first` as `test/probe-rust@0`.
async fn start(nodes: u64, first: &[u8]) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes, ..Settings::default() }).await;
    cluster.upload("probe-rust").await;
    cluster.upload_bytes(1, "test/probe-rust@0", first).await.expect("it is valid");
    json(
        &cluster,
        "group create test/shop --plugin test/probe-rust@0 --ordered --split-at m --limit timer_retry_ms_max=0",
    );
    cluster
}

/// Returns the routing key and method of each call that the command prints.
fn calls(cluster: &Cluster, options: &str) -> Value {
    let report = json(cluster, &format!("group calls test/shop{options}"));
    report["calls"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|call| json!([call["routing_key"], call["method"]]))
        .collect()
}

async fn wait_for_problems(cluster: &Cluster, kinds: &[&str]) -> Vec<Value> {
    wait::until(&format!("the problems are {kinds:?}"), async || {
        let mut found = problems(cluster, "shop", "").await;
        found.sort_by_key(|problem| problem["kind"].to_string());
        if found.iter().map(|problem| &problem["kind"]).eq(kinds) {
            Ok(found)
        } else {
            Err(format!("{found:?}"))
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_calls_are_reported_across_failovers_and_restarts_until_canceled() {
    let mut cluster = start(3, &editor()).await;
    let due = UNIX_EPOCH.elapsed().expect("a valid clock") + Duration::from_mins(50);
    let due_ms = due.as_millis().try_into().expect("it fits");
    // This callback traps, because the reply is no number.
    let tag = br#"{"method":"addDone","args":{"id":"a"}}"#;
    let answer = [&[0, 1, 0, 0, 0, tag.len().try_into().expect("it is short")][..], tag, b"x"].concat();
    for (key, request) in [
        ("berlin", &br#"{"method":"run","args":{"id":"a"}}"#[..]),
        ("lima", &answer),
        ("paris", br#"{"method":"missing"}"#),
        ("rome", b"\0\0\0\0\0\x07untyped"),
    ] {
        let command = scheduled_call(key.as_bytes(), "a", due_ms, 15, request);
        handle(&cluster, "shop").for_key(key).submit(command).await.expect("it is applied");
    }
    json(&cluster, "group upgrade test/shop test/probe-rust@1");
    json(&cluster, "call test/shop plan route=lima id=later at=2999-01-01T00:00:00.000Z");
    wait_for_problems(&cluster, &["calls_failing", "calls_failing", "timer_trapped"]).await;
    assert_eq!(calls(&cluster, ""), json!([["lima", "addDone"], ["paris", "missing"], ["rome", ""]]));
    assert_eq!(calls(&cluster, " --id b --cancel --accept-loss"), json!([]));
    assert_eq!(calls(&cluster, " --method addDone --cancel --accept-loss"), json!([["lima", "addDone"]]));
    let problem = wait_for_problems(&cluster, &["calls_failing"]).await.remove(0);
    for command in
        problem["remedy"].as_str().expect("text").split('`').filter_map(|part| part.strip_prefix("quorate "))
    {
        assert_eq!(run(&cluster, command).code, 0, "{command}");
    }

    let words = "has 2 scheduled calls or callbacks that are failing, the oldest for at least 3 h";
    let report = ExpectedReport { group: "shop", kind: "calls_failing", words, alert: "QuorateCallsFailing" };
    report.wait(&cluster, true).await;
    crash(&mut cluster).await;
    report.wait(&cluster, true).await;
    json(&cluster, &format!("group transfer {} --to 3", problem["group"].as_str().expect("a range")));
    cluster.node_mut(3).kill();
    report.wait(&cluster, true).await;

    assert_eq!(calls(&cluster, " --key paris --retry"), json!([["paris", "missing"]]));
    assert_eq!(run(&cluster, "group calls test/shop --cancel").code, 2);
    assert_eq!(calls(&cluster, " --cancel --accept-loss"), json!([["paris", "missing"], ["rome", ""]]));
    report.wait(&cluster, false).await;
    json(&cluster, "table get test/shop _scheduled later --key lima");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn index_violations_are_reported_until_the_rows_are_deleted() {
    let cluster = start(1, &editor()).await;
    let row = br#"{"status":"open","total":"1","paid":true,"code":"same"}"#;
    let rows: Vec<_> = (0..3).flat_map(|id| edit(&order_key(b"paris", id), row)).collect();
    handle(&cluster, "shop").for_key("paris").submit(rows).await.expect("it is applied");
    json(&cluster, "group upgrade test/shop test/probe-rust@1");
    let words = "has 2 index violations";
    let report =
        ExpectedReport { group: "shop", kind: "index_violated", words, alert: "QuorateIndexViolated" };
    report.wait(&cluster, true).await;
    assert_eq!(wait_for_problems(&cluster, &["index_violated"]).await[0]["tenant"], "test");
    let page = json(&cluster, "table scan test/shop orders --index byCode --violations");
    for row in page["rows"].as_array().expect("a list") {
        json(&cluster, &format!("call test/shop deleteOrder route=paris id={}", row["key"]));
    }
    report.wait(&cluster, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn version_that_lacks_a_pending_callback_is_refused() {
    let mut older = fs::read(component("probe-rust")).expect("it is built");
    while let Some(at) = older.windows(7).position(|text| text == b"addDone") {
        older[at] = b'o';
    }
    let cluster = start(1, &older).await;
    let upgrade = || json(&cluster, "group upgrade test/shop test/probe-rust@1");
    let removed =
        |pending: &str| format!("callback addDone: was removed; pending calls may fail ({pending})");
    // The rollback first has to undo an upgrade of only the second range.
    let range = json(&cluster, "group ranges test/shop")["ranges"][1]["name"].take();
    json(&cluster, &format!("group upgrade {} test/probe-rust@1", range.as_str().expect("a name")));
    json(&cluster, "group outbox test/shop --hold");
    json(&cluster, "call test/shop forward route=paris id=a group=shop kind=add amount=5");
    let output = run(&cluster, "group rollback test/shop");
    assert!(
        output.code == 0 && output.stderr.contains(&removed("a pending message may name it")),
        "{output:?}"
    );

    json(&cluster, "group outbox test/shop --release");
    wait_for_problems(&cluster, &["calls_failing"]).await;
    // The pause keeps the callback pending after the upgrade.
    json(&cluster, "group pause test/shop");
    upgrade();
    for line in ["group upgrade test/shop test/probe-rust@0", "group rollback test/shop"] {
        let output = run(&cluster, line);
        assert_fails(&output, reason::CALLS_PENDING);
        assert!(output.stderr.contains(&removed("1 call")), "{output:?}");
    }
    json(&cluster, "group rollback test/shop --accept-differences");
    upgrade();
    json(&cluster, "group resume test/shop");
    wait_for_problems(&cluster, &[]).await;
    wait::until("the callback has run", async || {
        let page = json(&cluster, "table scan test/shop rows --key paris");
        if page["rows"][0]["value"]["value"] == "applied 5" { Ok(()) } else { Err(page.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn too_few_timers_cause_warnings_and_a_problem_whose_remedy_works() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("probe-rust").await;
    let file = cluster.directory().join("quorate.toml");
    let text = format!(
        "tenant = 'test'\nplugins.probe-rust.component = '{}'\ngroups.shop.plugin = 'probe-rust'",
        component("probe-rust").display()
    );
    fs::write(&file, text).expect("it is written");
    for line in [
        "group create test/shop --plugin test/probe-rust@1 --limit timers_max=8 --limit timer_retry_ms_max=60000",
        "group set test/shop --limit timers_max=1",
        "group upgrade test/shop test/probe-rust@1",
        &format!("deploy {} --dry-run", file.display()),
    ] {
        let output = run(&cluster, line);
        assert!(
            output.code == 0 && format!("{output:?}").contains("but the plugin needs 34"),
            "{line}: {output:?}"
        );
    }
    json(&cluster, "call test/shop plan route=lima id=a at=2001-01-01T00:00:00.000Z");
    wait_for_problems(&cluster, &["group_limit", "timer_trapped"]).await;
    let (warnings, remedy) =
        (run(&cluster, "group calls test/shop").stderr, "group set test/shop --limit timers_max=34");
    assert!(warnings.contains(&format!("timers_max is too low. Run `quorate {remedy}`")), "{warnings}");
    assert_eq!(run(&cluster, remedy).stderr, "");
    wait_for_problems(&cluster, &[]).await;
}
