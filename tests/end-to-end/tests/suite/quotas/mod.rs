//! Tests that a careless tenant or end user cannot get around a limit.

mod fuel;
mod range_sizes;
mod stored_bytes;
mod users;

use crate::api::retained_events::json;
use quorate_end_to_end::{Cluster, Settings, careless::call, wait};
use serde_json::{Value, json};
use std::ops::Range;

/// Starts one node with the group `test/app`. Returns once the tenant's `quotas` are in force.
async fn start(configuration: &str, plugin: &str, quotas: &str) -> Cluster {
    let configuration = configuration.to_owned();
    let cluster = Cluster::start_with(Settings { nodes: 1, configuration, ..Settings::default() }).await;
    json(&cluster, "tenant create test");
    json(&cluster, &format!("tenant quota test {quotas}"));
    cluster.upload(plugin).await;
    cluster.create("app", plugin).await;
    // The periodic pass that reports this row also applies the quotas.
    submit(&cluster, "store", json!({"rows": 1})).await;
    json(&cluster, "group snapshot test/app");
    expect_stored_bytes(&cluster, size_of_rows(1)).await;
    cluster
}

async fn submit(cluster: &Cluster, method: &str, arguments: Value) {
    cluster.submit_reply("app", &call(method, &arguments)).await;
}

/// Returns the possible sizes of a state with this many rows, with room for keys, counters and scheduled calls.
fn size_of_rows(rows: u64) -> Range<u64> {
    rows * 100_000..rows * 100_000 + 20_000
}

fn stored_bytes(cluster: &Cluster) -> Option<u64> {
    json(cluster, "tenant describe test")["stored_bytes"].as_u64()
}

async fn expect_stored_bytes(cluster: &Cluster, expected: Range<u64>) {
    wait::until(&format!("the tenant stores {expected:?} bytes"), async || match stored_bytes(cluster) {
        Some(bytes) if expected.contains(&bytes) => Ok(()),
        bytes => Err(format!("{bytes:?}")),
    })
    .await;
}

/// Returns the ranges of `test/app` that own keys, in order.
fn ranges(cluster: &Cluster) -> Vec<Value> {
    let listed = json(cluster, "group ranges test/app");
    let all = listed["ranges"].as_array().expect("a list").iter();
    all.filter(|range| !range["bounds"].is_null()).cloned().collect()
}
