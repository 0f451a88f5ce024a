//! Tests of range sizes, the borders that a merge removes, and the deletion of emptied ranges.

use super::*;

fn ranges(cluster: &Cluster, group: &str) -> Vec<Value> {
    serde_json::from_value(json(cluster, &format!("group ranges test/{group}"))["ranges"].take())
        .expect("a list")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_size_excludes_idempotency_keys_and_events() {
    let mut cluster = cluster(1).await;
    create_kv(&cluster, "keyed", "--ordered --split-size 16KiB --limit event_retention_ms=3600000");
    for key in (0..110).map(|number| format!("k{number:03}")) {
        let (path, header) =
            (format!("test/keyed/commands?key={key}"), format!("idempotency-key: {key}\r\n"));
        assert_eq!(
            post(&cluster, 1, &path, &header, &format!("put {key} {}", "x".repeat(150))).await.status,
            200
        );
    }
    let wait_for_size = async |cluster: &Cluster| {
        wait::until("the range reports the size of its key-value pairs", async || {
            let size = ranges(cluster, "keyed")[0]["size_bytes"].as_u64();
            if (Some(16_384)..Some(22_000)).contains(&size) { Ok(()) } else { Err(format!("{size:?}")) }
        })
        .await;
    };
    wait_for_size(&cluster).await;
    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    cluster.ready().await;
    wait_for_size(&cluster).await;
}

/// Creates a group that is measured with 5 KB below the key `m` and 100 KB above, and then gets 100 KB more below.
async fn outgrow_measurement(cluster: &Cluster, options: &str) {
    create_kv(cluster, "grown", options);
    pad(cluster, "grown", &["a"]).await;
    for number in 0..20 {
        pad(cluster, "grown", &[&format!("z{number}")]).await;
    }
    json(cluster, &format!("group snapshot {}", text(&ranges(cluster, "grown")[0]["name"])));
    for number in 0..20 {
        pad(cluster, "grown", &[&format!("a{number}")]).await;
    }
}

/// Waits until every range has a size, and fails if a range with bounds is ever listed below `bytes_min`.
async fn assert_sizes_reach(cluster: &Cluster, bytes_min: u64) {
    wait::until("every range has bounds and a size", async || {
        let all = ranges(cluster, "grown");
        let bounded = all.iter().filter(|range| !range["bounds"].is_null());
        let sizes: Vec<_> = bounded.filter_map(|range| range["size_bytes"].as_u64()).collect();
        assert!(sizes.iter().all(|size| *size >= bytes_min), "{all:?}");
        if sizes.len() == all.len() { Ok(()) } else { Err(format!("{all:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_size_is_not_listed_during_or_after_a_split() {
    let configuration = "[resharding]\nslice_bytes = 4096\ntime_percent = 5\n".to_owned();
    let cluster = Cluster::start_with(Settings { nodes: 1, configuration, ..Settings::default() }).await;
    cluster.upload("kv").await;
    outgrow_measurement(&cluster, "--ordered --fixed").await;
    json(&cluster, "group split test/grown --at m --no-wait");
    wait::until("keys have moved", async || {
        let listed = json(&cluster, "group ranges test/grown");
        let has_moved = |list: &str| listed[list][0]["moved_bytes"].as_u64() > Some(0);
        if has_moved("reshardings") || has_moved("finished") { Ok(()) } else { Err(listed.to_string()) }
    })
    .await;
    assert_sizes_reach(&cluster, 100_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_size_is_not_listed_once_the_range_has_outgrown_its_threshold() {
    let cluster = cluster(1).await;
    outgrow_measurement(&cluster, "--ordered --split-size 160KiB").await;
    assert_sizes_reach(&cluster, 140_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merge_removes_specified_range_boundary_and_deletes_emptied_range() {
    let cluster = cluster(1).await;
    create_kv(&cluster, "hashed", "--hashed 4");
    let listed = run(&cluster, "group ranges test/hashed").stdout;
    let border = listed.split_whitespace().find(|word| word.starts_with("c0")).expect("the third border");
    let third = ranges(&cluster, "hashed")[2]["name"].take();
    assert_eq!(json(&cluster, &format!("group merge test/hashed --at-hex {border}"))["source"], third);

    create_kv(&cluster, "ordered", "--ordered --split-at g,m,t");
    json(&cluster, "group keep-events test/ordered --bytes 1MiB");
    assert_eq!(post(&cluster, 1, "test/ordered/commands?key=a", "", "put a 1").await.status, 200);
    json(&cluster, "group merge test/ordered --at m");
    assert_fails(&run(&cluster, "group merge test/ordered --at m"), "no border");
    json(&cluster, "group merge test/ordered --at g");
    wait::until("only the emptied range with an event is kept", async || {
        let all = ranges(&cluster, "ordered");
        let emptied: Vec<_> =
            all.iter().filter(|range| range["bounds"].is_null()).map(|range| &range["waits_for"]).collect();
        if emptied == ["its retained events to expire"] { Ok(()) } else { Err(format!("{all:?}")) }
    })
    .await;
}
