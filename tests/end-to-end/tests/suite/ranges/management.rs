//! Tests of the CLI commands that take the name of a sharded group.

use super::*;
use quorate_client::ClientConfig;
use quorate_proto::v1::ListRangesRequest;

pub(super) async fn cli_accepts_sharded_group_name(cluster: &Cluster) {
    create_kv(cluster, "hashed", "--hashed 3 --fixed --split-size 2MiB");
    let lines: Vec<String> = (0..30).map(|number| format!("put k{} {number}", number % 10)).collect();
    let submit = ["submit", "test/hashed", "--lines", "-", "--key-word", "2", "--timeout", "1min"];
    let output = cluster.quorate_with_input(&submit, &lines.join("\r\n"));
    assert_eq!(output.code, 0, "{output:?}");

    let sharding = json(cluster, "group shard test/hashed --automatic --merge-after 2h")["sharding"].take();
    assert!(
        sharding["split_bytes"] == 2 << 20
            && sharding["merge_after_ms"] == 7_200_000
            && sharding["fixed"] == false,
        "{sharding}"
    );
    let listed = run(cluster, "group list").stdout;
    assert!(listed.contains("3 hashed ranges") && !listed.contains("test/hashed:"), "{listed}");
    let client = cluster.client(ClientConfig::default()).expect("valid addresses");
    let request = ListRangesRequest { name: "test/hashed".to_owned(), page_size: 2, ..Default::default() };
    let ranges = client.list_ranges_with(request).await.expect("two pages").ranges;
    assert_eq!(ranges.len(), 3);

    json(cluster, "group set test/hashed --limit timers_max=7");
    json(cluster, "group poison test/hashed --freeze-after 9");
    for range in ranges {
        let described = run(cluster, &format!("group describe {} --output json", range.name)).stdout;
        assert!(described.contains(r#""freeze_after_traps":9"#), "{described}");
    }
    assert_eq!(json(cluster, "group describe test/hashed")["limits"]["timers_max"], 7);
    assert_eq!(run(cluster, "group snapshot test/hashed").stdout.lines().count(), 3);
    for command in [
        "group transfer",
        "group members list",
        "group members add --node 1",
        "group split",
        "watch --after-index 1",
    ] {
        assert_fails(&run(cluster, &format!("{command} test/hashed")), reason::RANGE_REQUIRED);
    }
    json(cluster, "group pause test/hashed");
    assert_fails(&run(cluster, "query test/hashed leaders --key a"), reason::PAUSED);
    for command in ["resume", "unfreeze", "history", "stop-resharding", "delete", "undelete"] {
        json(cluster, &format!("group {command} test/hashed"));
    }
    for key in 0..10 {
        let response =
            post(cluster, 1, &format!("test/hashed/queries?key=k{key}"), "", &format!("get k{key}")).await;
        assert_eq!(response.body, (20 + key).to_string());
    }
}

pub(super) fn bad_options_are_refused(cluster: &Cluster) {
    let create = |options| run(cluster, &format!("group create test/bad --plugin test/kv@1 {options}"));
    for options in
        ["--fixed", "--split-at a", "--hashed 0", "--hashed 2 --ordered", "--hashed 2 --split-at a"]
    {
        assert_eq!(create(options).code, 2, "{options}");
    }
    for options in [
        "--ordered --split-at a,a",
        "--ordered --split-at a,",
        "--hashed 4000000000",
        "--ordered --split-size 1",
    ] {
        assert_fails(&create(options), reason::INVALID_ARGUMENT);
    }
    create_kv(cluster, "plain", "--replicas 1");
    for command in ["ranges", "split --at a", "merge --at a", "stop-resharding"] {
        assert_fails(&run(cluster, &format!("group {command} test/plain")), reason::NOT_SHARDED);
    }
}

pub(super) async fn oversized_key_is_not_moved(cluster: &Cluster) {
    create_kv(cluster, "large", "--ordered --limit changed_bytes_per_migration_max=65536");
    pad(cluster, "large", &["n"]).await;
    let value = "x".repeat(100_000);
    assert_eq!(
        post(cluster, 1, "test/large/commands?key=whale", "", &format!("put whale {value}")).await.body,
        "ok"
    );
    let output = run(cluster, "group split test/large --at m");
    assert_fails(&output, reason::KEY_TOO_LARGE_TO_MOVE);
    assert!(output.stderr.contains("whale"), "{output:?}");
    assert!(post(cluster, 2, "test/large/queries?key=whale", "", "get whale").await.body == value);
}
