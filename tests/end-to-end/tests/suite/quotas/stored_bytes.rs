//! Tests that a tenant's usage follows the bytes that it really stores, and that its quota bounds them.

use super::{expect_stored_bytes, ranges, size_of_rows, start, stored_bytes, submit};
use crate::{api::retained_events::json, load::long_deadline_client, monitoring::broken_states::problems};
use quorate_client::{CallOutcome, reason, v1::SearchGroupsRequest};
use quorate_end_to_end::{
    Cluster,
    careless::{call, counter},
    requests::reason_of,
    wait,
};
use serde_json::{Value, json};

const QUOTA: &str = "--stored-bytes 5000000";
const QUOTA_ROWS: u64 = 50;
/// The quota, its reserve of a quarter, and the runs that are in flight when the group is marked.
const ROWS_MAX: u64 = 67;

/// Repeats a command that grows the state, until the quota refuses or admits it.
async fn expect_full(cluster: &Cluster, expected: bool, method: &str, arguments: impl Fn() -> Value) {
    wait::until(&format!("the group is full: {expected}"), async || {
        let result = cluster.submit_to(1, "app", &call(method, &arguments())).await;
        match &result {
            Err(status) if expected && reason_of(status) == reason::QUOTA_EXCEEDED => Ok(()),
            Ok(_) if !expected => Ok(()),
            _ => Err(format!("{result:?}")),
        }
    })
    .await;
}

/// Waits until the loop has stored `rows_min`, and both the tenant's usage and a problem show that.
async fn expect_reported_excess(cluster: &Cluster, rows_min: u64, rows_max: u64) {
    wait::until("the excess is reported", async || {
        let (bytes, problems) = (stored_bytes(cluster).unwrap_or(0), problems(cluster, "app", "quota").await);
        let rows = counter(cluster, "app", "rows").await;
        assert!(rows <= rows_max, "{rows} rows are stored, and {bytes} bytes are reported");
        let names_group = |problem: &Value| {
            problem["kind"] == "quota"
                && problem["critical"] == true
                && problem.to_string().contains("test/app")
        };
        let is_reported =
            rows >= rows_min && size_of_rows(rows).contains(&bytes) && problems.iter().any(names_group);
        if is_reported { Ok(()) } else { Err(format!("{rows} rows, {bytes} bytes, {problems:?}")) }
    })
    .await;
}

async fn assert_loop_stops_at_the_quota(task: Value, rows_min: u64) {
    let cluster = start("", "careless", QUOTA).await;
    submit(&cluster, "start", json!({"count": 1, "task": task})).await;
    expect_reported_excess(&cluster, rows_min, ROWS_MAX).await;
    let refused = cluster.submit_to(1, "app", &call("store", &json!({"rows": 1}))).await;
    assert_eq!(reason_of(&refused.expect_err("the group is full")), reason::QUOTA_EXCEEDED);

    submit(&cluster, "stop", json!({})).await;
    expect_stored_bytes(&cluster, size_of_rows(0)).await;
    expect_full(&cluster, false, "store", || json!({"rows": 1})).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeating_timer_stops_at_the_quota_and_its_reserve() {
    assert_loop_stops_at_the_quota(json!({"rows": 1}), QUOTA_ROWS * 5 / 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_loop_stops_at_the_quota() {
    assert_loop_stops_at_the_quota(json!({"rows": 1, "via": "app"}), QUOTA_ROWS).await;
}

async fn assert_memory_machine_becomes_full(method: &str) {
    let cluster = start("", "careless-memory", QUOTA).await;
    submit(&cluster, method, json!({"rows": 59})).await;
    expect_reported_excess(&cluster, 60, 60).await;
    expect_full(&cluster, true, "store", || json!({"rows": 10})).await;
}

/// Stores rows in a memory machine until the quota refuses one, and returns how many fitted.
async fn fill_memory(cluster: &Cluster) -> usize {
    let mut rows = 0;
    loop {
        match cluster.submit_to(1, "app", &call("store", &json!({"rows": 1}))).await {
            Ok(_) => rows += 1,
            Err(status) if reason_of(&status) == reason::QUOTA_EXCEEDED => return rows,
            Err(status) => panic!("{status}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_memory_machine_gains_no_room_from_repeated_checkpoints() {
    let cluster = start("", "careless-memory", QUOTA).await;
    submit(&cluster, "store", json!({"rows": 59})).await;
    expect_reported_excess(&cluster, 60, 60).await;
    expect_full(&cluster, true, "store", || json!({"rows": 1_000})).await;
    assert!(fill_memory(&cluster).await >= 15, "the free memory exceeds the reserve");
    for _ in 0..2 {
        json(&cluster, "group snapshot test/app");
        assert_eq!(fill_memory(&cluster).await, 0);
    }
    submit(&cluster, "stop", json!({})).await;
    expect_stored_bytes(&cluster, size_of_rows(0)).await;
    expect_full(&cluster, false, "store", || json!({"rows": 10})).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn usage_follows_a_memory_machine_whose_linear_memory_does_not_change() {
    for (method, rows) in [("store", 62), ("stop", 0)] {
        let cluster = start("", "careless-memory", QUOTA).await;
        submit(&cluster, "store", json!({"rows": 41})).await;
        json(&cluster, "group snapshot test/app");
        expect_stored_bytes(&cluster, size_of_rows(42)).await;
        submit(&cluster, method, json!({"rows": 20})).await;
        expect_stored_bytes(&cluster, size_of_rows(rows)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_that_a_small_command_allocates_fills_the_quota() {
    assert_memory_machine_becomes_full("store").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_that_timers_allocate_fills_the_quota() {
    assert_memory_machine_becomes_full("storeLater").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_range_and_monitor_agree_with_what_was_stored_and_freed() {
    let cluster = start("", "careless", "--stored-bytes 1000000000").await;
    json(&cluster, "group shard test/app --fixed");
    let client = long_deadline_client(cluster.addresses());
    for (method, arguments, rows) in [("store", json!({"rows": 29}), 30), ("stop", json!({}), 0)] {
        submit(&cluster, method, arguments).await;
        wait::until(&format!("all sizes are that of {rows} rows"), async || {
            let groups =
                client.monitor().groups(SearchGroupsRequest::default()).await.expect("a list").groups;
            let app = groups
                .iter()
                .find(|summary| summary.group.as_ref().is_some_and(|group| group.name == "test/app"));
            let sizes = [
                stored_bytes(&cluster),
                ranges(&cluster)[0]["size_bytes"].as_u64(),
                app.map(|app| app.state_bytes),
            ];
            let is_right = |size: &Option<u64>| size.is_some_and(|bytes| size_of_rows(rows).contains(&bytes));
            if sizes.iter().all(is_right) { Ok(()) } else { Err(format!("{sizes:?}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_that_is_full_of_pending_calls_logs_their_outcomes() {
    const CALLS: u64 = 100;
    let cluster = start("", "careless", "--stored-bytes 500000").await;
    submit(&cluster, "pay", json!({"count": CALLS, "path": format!("/{}", "x".repeat(5_000))})).await;
    let new_counter = || json!({"name": fastrand::u64(..).to_string()});
    expect_full(&cluster, true, "increment", new_counter).await;

    let mut worker = long_deadline_client(cluster.addresses()).serve_endpoint("test/pay", 10);
    for _ in 0..CALLS {
        let call =
            wait::until("a call arrives", async || worker.next().await.map_err(|error| error.to_string()));
        call.await.finish(CallOutcome::Reply("".into())).expect("it is short");
    }
    wait::until("every callback has run", async || match counter(&cluster, "app", "outcomes").await {
        CALLS => Ok(()),
        outcomes => Err(format!("{outcomes} outcomes")),
    })
    .await;
    expect_full(&cluster, false, "increment", new_counter).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_beyond_its_reserve_gets_no_other_from_a_split_or_a_new_group() {
    let cluster = start("", "careless", "--stored-bytes 1000000").await;
    submit(&cluster, "store", json!({"rows": 29})).await;
    json(&cluster, "group shard test/app --fixed");
    expect_stored_bytes(&cluster, size_of_rows(30)).await;
    for line in ["group split test/app --at m", "group create test/more --plugin test/careless@1"] {
        let output = cluster.quorate(&line.split(' ').collect::<Vec<_>>());
        assert!(output.stderr.contains("and the reserve"), "{line}: {}", output.stderr);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn problem_stays_critical_while_a_tenant_just_below_its_quota_is_full() {
    let cluster = start("", "careless", "--stored-bytes 900000").await;
    submit(&cluster, "store", json!({"rows": 9})).await;
    expect_full(&cluster, true, "increment", || json!({"name": fastrand::u64(..).to_string()})).await;
    json(&cluster, "tenant quota test --stored-bytes 1040000");
    expect_reported_excess(&cluster, 10, 10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quota_applies_to_the_first_command_of_a_tenant_on_a_node() {
    let cluster = start("", "careless", QUOTA).await;
    json(&cluster, "tenant share test");
    json(&cluster, "tenant create new");
    json(&cluster, "tenant quota new --stored-bytes 1000");
    // The second change of usage shows that a whole pass has seen the new quota.
    for rows in [2, 3] {
        submit(&cluster, "store", json!({"rows": 1})).await;
        expect_stored_bytes(&cluster, size_of_rows(rows)).await;
    }
    json(&cluster, "group create new/app --plugin test/careless@1");
    let (client, store) = (long_deadline_client(cluster.addresses()), call("store", &json!({"rows": 1})));
    // One more command can precede the mark in the log.
    for _ in 0..2 {
        let _ = client.submit("new/app", store.clone()).await;
    }
    let refused = client.submit("new/app", store).await.expect_err("the group is full");
    assert_eq!(refused.reason, reason::QUOTA_EXCEEDED);
}
