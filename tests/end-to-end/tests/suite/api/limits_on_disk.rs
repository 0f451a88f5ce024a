//! Tests of which groups get the limits that put retained events and idempotency keys on disk.

use crate::api::retained_events::{assert_fails, cluster, json, run};
use quorate_end_to_end::Cluster;
use quorate_proto::reason;

const STORE_DEFAULTS: [u64; 3] = [16 << 30, 400_000_000, 256 << 30];

fn limits(cluster: &Cluster, group: &str) -> [u64; 3] {
    let described = json(cluster, &format!("group describe {group}"));
    ["event_retention_bytes_max", "idempotency_keys_max", "idempotency_bytes_max"]
        .map(|name| described["limits"][name].as_u64().expect(name))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_store_machine_can_retain_more_than_fits_in_memory() {
    let cluster = cluster(1).await;
    assert_eq!(limits(&cluster, "test/kv"), STORE_DEFAULTS);
    json(&cluster, "group keep-events test/kv --bytes 16TiB");
    assert_eq!(limits(&cluster, "test/kv")[0], 16 << 40);
    assert_fails(&run(&cluster, "group keep-events test/kv --bytes 17TiB"), reason::INVALID_ARGUMENT);

    for line in [
        "group keep-events test/counter --bytes 257MiB",
        "group create test/other --plugin test/counter@1 --hashed 2 --limit idempotency_keys_max=1000001",
        "group fork test/counter test/other --limit idempotency_keys_max=1000001",
    ] {
        assert_fails(&run(&cluster, line), "for a memory machine");
    }
    assert_eq!(limits(&cluster, "test/counter"), [64 << 20, 100_000, 64 << 20]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forks_and_new_ranges_keep_the_limits_of_their_source() {
    let cluster = cluster(1).await;
    let small = "--limit event_retention_bytes_max=67108864 --limit idempotency_keys_max=100000 \
        --limit idempotency_bytes_max=67108864";
    for (name, options, expected) in
        [("large", "--fixed", STORE_DEFAULTS), ("small", small, [64 << 20, 100_000, 64 << 20])]
    {
        let create = format!("group create test/{name} --plugin test/kv@1 --ordered {options}");
        assert_eq!(json(&cluster, &create)["id"], json(&cluster, &create)["id"], "a repeat succeeds");
        json(&cluster, &format!("group split test/{name} --at m"));
        json(&cluster, &format!("group fork test/{name} test/{name}-copy"));
        for group in [format!("test/{name}"), format!("test/{name}-copy")] {
            let listed = json(&cluster, &format!("group ranges {group}"));
            let ranges = listed["ranges"].as_array().expect("a list");
            assert_eq!(ranges.len(), 2, "{listed}");
            for range in ranges {
                assert_eq!(limits(&cluster, range["name"].as_str().expect("a name")), expected, "{range}");
            }
        }
    }
}
