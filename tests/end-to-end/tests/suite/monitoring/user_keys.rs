//! Tests the report of limits under which end users' idempotency keys can fill a storage quota.

use super::broken_states::problems;
use crate::api::retained_events::json;
use quorate_end_to_end::{Cluster, Settings};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_retention_is_reported_until_the_keys_of_all_ranges_fit_the_quota() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    json(&cluster, "tenant create test");
    json(&cluster, "tenant quota test --stored-bytes 100000000");
    cluster.upload("kv").await;
    json(
        &cluster,
        "group create test/kv --plugin test/kv@1 --hashed 2 --limit idempotency_bytes_max=60000000",
    );
    let remedies = async || {
        Vec::from_iter(
            problems(&cluster, "", "quota").await.into_iter().map(|mut problem| problem["remedy"].take()),
        )
    };
    assert_eq!(remedies().await.len(), 0);

    json(&cluster, "group set test/kv --limit user_idempotency_retention_ms=86400000");
    let repair = "group set test/kv --limit idempotency_bytes_max=25000000";
    assert_eq!(remedies().await, [format!("Raise the quota, or run `quorate {repair}`.")]);
    json(&cluster, repair);
    assert_eq!(remedies().await.len(), 0);
}
