//! Tests that throttling, splits and merges follow the real size of a range.

use super::ranges;
use crate::api::retained_events::{handle, json};
use futures::{StreamExt, stream};
use quorate_client::{Consistency, Outcome};
use quorate_end_to_end::{Cluster, Settings, wait};
use std::collections::BTreeSet;

/// Starts one node whose placement driver splits and merges the `kv` group `test/app`.
async fn start(options: &str) -> Cluster {
    let cluster =
        Cluster::start_with(Settings { nodes: 1, placement_acts: true, ..Settings::default() }).await;
    json(&cluster, "placement set --settle 0s --warm-up 0s --cooldown 0s");
    cluster.upload("kv").await;
    json(&cluster, &format!("group create test/app --plugin test/kv@1 --ordered {options}"));
    cluster
}

/// Waits until every range has a size, and the sizes satisfy `condition`.
async fn expect_sizes(cluster: &Cluster, what: &str, condition: impl Fn(&[u64]) -> bool) {
    wait::until(what, async || {
        let sizes: Option<Vec<u64>> =
            ranges(cluster).iter().map(|range| range["size_bytes"].as_u64()).collect();
        if sizes.as_deref().is_some_and(&condition) { Ok(()) } else { Err(format!("{sizes:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hundred_writers_cannot_grow_a_range_to_four_times_its_threshold() {
    const SPLIT_BYTES: usize = 2 << 20;
    const VALUE_BYTES: usize = 80_000;
    const VALUES_MAX: usize = 4 * SPLIT_BYTES / VALUE_BYTES;
    let cluster = start("--split-size 2MiB").await;
    expect_sizes(&cluster, "the range is running", |sizes| sizes.len() == 1).await;
    let name = ranges(&cluster)[0]["name"].take();
    let first_range = handle(&cluster, name.as_str().expect("a name").trim_start_matches("test/"));
    // The range itself is asked, because its reported size is what may be wrong.
    let holds = async |key: &String| {
        let answer = first_range.query(format!("get {key}"), Consistency::Linearizable).await;
        matches!(answer.expect("an answer").outcome, Outcome::Reply(value) if value.len() >= VALUE_BYTES)
    };

    // A split moves the highest keys, so descending ones all go to the first range.
    let group = handle(&cluster, "app");
    let writes = stream::iter((0..2 * VALUES_MAX).rev()).map(|number| {
        let key = format!("{number:04}");
        let group = group.for_key(key.clone());
        tokio::spawn(async move {
            let submitted = group.submit(format!("put {key} {}", "x".repeat(VALUE_BYTES))).await;
            assert_eq!(submitted.expect("it is applied").outcome, Outcome::Reply("ok".into()));
            key
        })
    });
    let (mut writes, mut stored) = (writes.buffer_unordered(100), BTreeSet::new());
    while let Some(key) = writes.next().await {
        stored.insert(key.expect("the write succeeds"));
        if let Some(key) = stored.iter().nth(VALUES_MAX) {
            assert!(!holds(key).await, "the first range has more than {VALUES_MAX} values");
        }
    }
    assert!(holds(stored.first().expect("a key")).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ranges_shrink_and_merge_after_their_keys_expire() {
    // With short delays, a routine measurement would correct a wrong size.
    let cluster = start("--split-size 80KiB --split-after 1h --merge-after 1h").await;
    let group = handle(&cluster, "app");
    let submit_for_each_key = async |verb: &str, argument: &str| {
        for key in 10..30 {
            let submitted = group.for_key(key.to_string()).submit(format!("{verb} {key} {argument}")).await;
            assert!(matches!(submitted.expect("it is applied").outcome, Outcome::Reply(_)));
        }
    };
    submit_for_each_key("put", &"x".repeat(5_000)).await;
    expect_sizes(&cluster, "the range has split", |sizes| {
        sizes.len() > 1 && sizes.iter().sum::<u64>() >= 100_000
    })
    .await;
    submit_for_each_key("expire", "2000").await;
    expect_sizes(&cluster, "the ranges are empty", |sizes| sizes.iter().sum::<u64>() < 1_000).await;
    json(&cluster, "group shard test/app --merge-after 1s");
    expect_sizes(&cluster, "one empty range is left", |sizes| matches!(sizes, [0..1_000])).await;
}
