//! Tests of a tenant's fuel quota.

use super::{start, submit};
use crate::monitoring::{broken_states::ExpectedReport, history::recorded};
use quorate_client::reason;
use quorate_end_to_end::{
    careless::{call, counter, steps_for, value_of},
    requests::{reason_of, reply},
};
use quorate_proto::v1::Consistency;
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const THROTTLED: ExpectedReport = ExpectedReport {
    group: "app",
    kind: "throttled",
    words: "quorate tenant quota test --update --fuel-per-second",
    alert: "QuorateGroupsThrottled",
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quota_delays_timers_leaves_room_for_clients_and_is_reported() {
    const QUOTA: u64 = 50_000_000;
    const RUN_FUEL: u64 = 1_000_000;
    /// The initial balance, the 32 calls that fire together, and the second that has begun.
    const EXTRA_SECONDS: u64 = 3;
    let cluster = start("", "careless", &format!("--fuel-per-second {QUOTA}")).await;
    let (steps, started) = (steps_for(&cluster, "app", RUN_FUEL).await, Instant::now());
    submit(&cluster, "start", json!({"count": 250, "task": {"steps": steps}})).await;
    // A slower machine only raises the bound.
    let check_usage = async {
        loop {
            let answer = cluster
                .query_at(1, "app", &call("get", &json!({"name": "runs"})), Consistency::Linearizable)
                .await;
            let fuel = value_of(&answer.expect("clients have room").outcome.expect("an outcome")) * RUN_FUEL;
            let elapsed = started.elapsed();
            assert!(fuel <= QUOTA * (elapsed.as_secs() + EXTRA_SECONDS), "{fuel} fuel in {elapsed:?}");
            sleep(Duration::from_millis(200)).await;
        }
    };
    let report = async {
        THROTTLED.wait(&cluster, true).await;
        recorded(&cluster, "PROBLEM", |event| event["problem"]["kind"] == "throttled").await
    };
    let entry = tokio::select! {
        entry = report => entry,
        never = check_usage => never,
    };
    assert_eq!((&entry["tenant"], &entry["groups"]), (&json!("test"), &json!(["test/app"])));
    assert!(
        counter(&cluster, "app", "runs").await * RUN_FUEL > QUOTA * EXTRA_SECONDS,
        "delayed timers still fire"
    );

    let stopped = cluster.submit_to(1, "app", &call("stop", &json!({}))).await;
    assert_eq!(reply(stopped.expect("the first attempt is admitted").outcome.as_ref()), "null");
    THROTTLED.wait(&cluster, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quota_holds_without_request_metrics() {
    let cluster =
        start("[limits]\nmetrics_of_requests = false\n", "careless", "--fuel-per-second 3000000").await;
    // This runs out of fuel, which takes more than a minute to repay.
    let burn = call("burn", &json!({"steps": 1_000_000_000}));
    cluster.submit("app", &burn).await;
    // The reply can overtake the charge, but only for one command.
    let _ = cluster.submit_to(1, "app", &burn).await;
    let refused = cluster.submit_to(1, "app", &burn).await.expect_err("the fuel is used up");
    assert_eq!(reason_of(&refused), reason::OVERLOADED);
    assert!(refused.message().contains("fuel"), "{refused}");
}
