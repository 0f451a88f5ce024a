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
