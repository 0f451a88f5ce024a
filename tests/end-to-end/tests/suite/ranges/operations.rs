//! Tests of splits and merges combined with upgrades, quotas, the placement driver, crashes and recoveries.

use super::*;
use crate::{api::retained_events::crash, groups::recovery::recover};
use quorate_client::{Consistency, Outcome};

const KEYS: [&str; 8] = ["b", "e", "h", "k", "n", "q", "t", "w"];

/// Creates a group of the memory machine `ledger-memory`, in which each key has a total of 1 and enough
/// padding to fill a resharding slice.
async fn create_ledger(cluster: &Cluster, name: &str, options: &str) {
    json(cluster, &format!("group create test/{name} --plugin test/ledger-memory@1 {options}"));
    let group = handle(cluster, name);
    for key in KEYS {
        for command in [format!("add {key} 1"), format!("pad {key} 5000")] {
            group.for_key(key).submit(command).await.expect("applied");
        }
    }
}

/// Returns the totals of all keys, concatenated. A slice that was adopted twice shows as a doubled total.
async fn totals(cluster: &Cluster, name: &str) -> String {
    let (group, mut totals) = (handle(cluster, name), String::new());
    for key in KEYS {
        let read = group.for_key(key).query(format!("get {key}"), Consistency::Linearizable).await;
        let Outcome::Reply(total) = read.expect("answered").outcome else { panic!("{key} is rejected") };
        totals += &String::from_utf8_lossy(&total);
    }
    totals
}

/// Waits until no resharding is in flight, and the group has this many ranges.
async fn wait_for_range_count(cluster: &Cluster, name: &str, ranges: u32) {
    let client = cluster.client(Default::default()).expect("valid addresses");
    wait::until(&format!("{name} has {ranges} ranges"), async || {
        let listed =
            client.list_ranges(&format!("test/{name}"), true).await.map_err(|error| error.message)?;
        let is_settled =
            listed.sharding.is_some_and(|sharding| (sharding.ranges, sharding.reshardings) == (ranges, 0));
        if is_settled { Ok(()) } else { Err(format!("{listed:?}")) }
    })
    .await;
}

async fn upgrades_reach_new_ranges(cluster: &Cluster) {
    create_ledger(cluster, "versions", "--hashed 1 --fixed").await;
    json(cluster, &format!("plugin upload test/ledger-memory@2 {}", component("ledger-memory").display()));
    json(cluster, "group split test/versions --no-wait");
    for (step, version) in
        [("upgrade test/versions test/ledger-memory@2", "@2"), ("rollback test/versions", "@1")]
    {
        json(cluster, &format!("group {step}"));
        let ranges = json(cluster, "group ranges test/versions")["ranges"].take();
        for range in [&ranges[0], &ranges[1]] {
            assert!(text(&range["plugin"]).ends_with(version), "{ranges}");
            let name = text(&range["name"]).trim_start_matches("test/");
            assert_eq!(cluster.query_reply(name, "count").await, "4", "each range has half of the bytes");
            cluster.assert_replicas_converge(name).await;
        }
    }
}

async fn upgrade_that_fails_in_a_later_range_is_a_problem_until_it_is_repeated(cluster: &Cluster) {
    cluster.upload("kv").await;
    cluster.upload("second-kv").await;
    json(cluster, "group create test/half --plugin test/kv@1 --ordered --split-at m --fixed --replicas 1");
    let range = handle(cluster, "half").for_key("trap-migrate");
    let upgrade = "group upgrade test/half test/second-kv@1";
    let expect_problem = async |is_expected: bool| {
        wait::until("the list of problems follows", async || {
            let problems = run(cluster, "cluster problems").stdout;
            let is_listed = problems.contains("test/half run different plugin versions");
            if is_listed == is_expected { Ok(()) } else { Err(problems) }
        })
        .await;
    };
    range.submit("put trap-migrate yes").await.expect("applied");
    assert_fails(&run(cluster, upgrade), reason::UPGRADE_FAILED);
    expect_problem(true).await;
    assert!(run(cluster, "group logs test/half --traps").stdout.contains("migrate: "));
    range.submit("delete trap-migrate").await.expect("applied");
    json(cluster, upgrade);
    expect_problem(false).await;
}

async fn tenant_at_storage_quota_can_split(cluster: &Cluster) {
    create_kv(cluster, "quota", "--ordered --fixed");
    pad(cluster, "quota", &KEYS).await;
    json(cluster, "tenant create test");
    json(cluster, "tenant quota test --groups 3 --stored-bytes 1");
    assert_fails(&run(cluster, "group split test/quota --at m"), reason::QUOTA_EXCEEDED);
    let (group, mut number) = (handle(cluster, "quota"), 0);
    let mut write_until_full = async || {
        wait::until("the last range is full", async || {
            number += 1;
            let put = group
                .for_key(format!("z{number}"))
                .submit(format!("put z{number} {}", "x".repeat(20_000)))
                .await;
            put.err()
                .filter(|error| error.reason == reason::QUOTA_EXCEEDED)
                .ok_or_else(|| "the range still accepts writes".to_owned())
        })
        .await
    };
    write_until_full().await;
    json(cluster, "tenant quota test --update --groups 4");
    json(cluster, "group split test/quota --at m");
    write_until_full().await;
    json(cluster, "group merge test/quota --at m");
    assert_eq!(post(cluster, 1, "test/quota/queries?key=b-pad", "", "get b-pad").await.body.len(), 5_000);
    json(cluster, "tenant quota test --remove groups --remove stored-bytes");
}

fn split_of_empty_range_names_a_remedy_that_works(cluster: &Cluster) {
    json(cluster, "group create test/empty --plugin test/ledger-memory@1 --ordered --fixed --replicas 1");
    let output = run(cluster, "group split test/empty");
    assert_fails(&output, reason::RESHARDING_FAILED);
    assert!(output.stderr.contains("--at") && !output.stderr.contains("0 B moved"), "{output:?}");
    json(cluster, "group split test/empty --at m");
}

async fn refused_slice_returns_to_source(cluster: &Cluster) {
    create_ledger(cluster, "refused", "--ordered --fixed --replicas 1").await;
    let add =
        async || post(cluster, 1, "test/refused/commands?key=!refused", "", "add !refused 1").await.body;
    assert_eq!(add().await, "1");
    assert_fails(&run(cluster, "group split test/refused --at !"), reason::RESHARDING_FAILED);
    assert_eq!([add().await, totals(cluster, "refused").await], ["2", "11111111"]);
    let explained = run(cluster, "placement explain test/refused");
    assert!(explained.stdout.contains("stays in the first range"), "{explained:?}");
}

async fn consumer_deleted_during_split_stays_deleted(cluster: &Cluster) {
    create_ledger(cluster, "mail", "--ordered --fixed --replicas 1 --limit event_retention_ms=3600000").await;
    let group = handle(cluster, "mail");
    group.create_consumer("billing", false).await.expect("created");
    // The first slice takes several entries, so that the deletion usually overtakes it.
    group.for_key("z").submit("pad z 8000000").await.expect("applied");
    let started = json(cluster, "group split test/mail --at x --no-wait");
    let at_source = format!("{}/queries?key=z", text(&started["source"]));
    wait::until("the slice is released", async || {
        let response = post(cluster, 1, &at_source, "", "get z").await;
        if response.status == 200 { Err(response.body) } else { Ok(()) }
    })
    .await;
    group.delete_consumer("billing").await.expect("deleted");
    wait_for_range_count(cluster, "mail", 2).await;
    assert_eq!(group.list_consumers().await.expect("listed").consumers, []);
}

async fn driver_splits_by_size_and_by_load(cluster: &Cluster) {
    create_ledger(cluster, "large", "--ordered --split-size 30KiB --merge-after 1s").await;
    create_ledger(cluster, "busy", "--ordered --replicas 1 --split-load 1 --split-after 1ms").await;
    json(cluster, "placement set --mode act");
    wait::until("the load causes a split", async || {
        for _ in 0..20 {
            assert_eq!(totals(cluster, "busy").await, "11111111");
        }
        let history = run(cluster, "placement history test/busy");
        if history.stdout.contains("split-load") { Ok(()) } else { Err(format!("{history:?}")) }
    })
    .await;
    wait_for_range_count(cluster, "large", 2).await;
    assert_eq!(totals(cluster, "large").await, "11111111");
    json(cluster, "placement set --mode advise");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn splits_work_with_upgrades_and_quotas_and_are_triggered_by_size_or_load() {
    let cluster = cluster(3).await;
    cluster.upload("ledger-memory").await;
    upgrades_reach_new_ranges(&cluster).await;
    tenant_at_storage_quota_can_split(&cluster).await;
    refused_slice_returns_to_source(&cluster).await;
    split_of_empty_range_names_a_remedy_that_works(&cluster);
    consumer_deleted_during_split_stays_deleted(&cluster).await;
    upgrade_that_fails_in_a_later_range_is_a_problem_until_it_is_repeated(&cluster).await;
    driver_splits_by_size_and_by_load(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ranges_survive_crashes_and_node_loss() {
    let mut cluster = cluster(3).await;
    cluster.upload("ledger-memory").await;
    // The splits start one after the other, so the crash finds them at different steps.
    let names = ["first", "second", "third", "fourth"];
    for name in names {
        create_ledger(&cluster, name, "--ordered --fixed").await;
    }
    create_ledger(&cluster, "single", "--ordered --split-at m --nodes 1").await;
    let lost = range_of(&cluster, "single", "m")["name"].take();
    json(&cluster, &format!("group members set {} --voters 3", text(&lost)));
    for name in names {
        json(&cluster, &format!("group split test/{name} --at c --no-wait"));
    }
    crash(&mut cluster).await;
    for name in names {
        wait_for_range_count(&cluster, name, 2).await;
        assert_eq!(totals(&cluster, name).await, "11111111");
    }

    let replace = format!("group replace-range {} --accept-loss", text(&lost));
    assert_fails(&run(&cluster, &replace), reason::RESHARDING_REFUSED);
    let ranges = ["a", "z"].map(|key| range_of(&cluster, "first", key)["name"].take());
    for range in &ranges {
        cluster.assert_replicas_converge(text(range).trim_start_matches("test/")).await;
    }
    (2..=3).for_each(|node| cluster.node_mut(node).kill());
    for group in ["quorate/catalog", text(&ranges[0]), text(&ranges[1])] {
        recover(&cluster, 1, group, "1").await;
    }
    assert_eq!(totals(&cluster, "first").await, "11111111");
    json(&cluster, "group merge test/first --at c");
    json(&cluster, &replace);
    assert_eq!([totals(&cluster, "first").await, totals(&cluster, "single").await], ["11111111", "11110000"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_that_receives_data_in_split_skips_local_snapshot_above_size_limit() {
    const LARGE_BYTES: u64 = 20_000;
    let configuration =
        format!("[resharding]\nslice_bytes = 4096\n[snapshots]\nlocal_bytes_max = {LARGE_BYTES}\n");
    let cluster = Cluster::start_with(Settings { configuration, ..Settings::default() }).await;
    cluster.upload("kv").await;
    create_kv(&cluster, "large", "--ordered --fixed");
    pad(&cluster, "large", &KEYS).await;
    json(&cluster, "group split test/large --at c");
    let target = range_of(&cluster, "large", "z")["name"].take();
    let mut saved_bytes = Vec::new();
    for node in cluster.nodes() {
        wait::until("the target's size is known", async || {
            let replica = cluster.replica(node.id(), text(&target).trim_start_matches("test/")).await?;
            if replica.snapshot_bytes > LARGE_BYTES { Ok(()) } else { Err(format!("{replica:?}")) }
        })
        .await;
        let metrics = plain_http::send_request(node.address(), "GET /metrics", "", b"").await.body;
        let total = metrics.lines().find_map(|line| line.strip_prefix("quorate_snapshot_bytes_total "));
        saved_bytes.push(total.expect("the metric").parse::<u64>().expect("a number"));
    }
    // Check only that some node saved little, because a leader may save a snapshot to measure its range.
    assert!(saved_bytes.iter().any(|bytes| *bytes < LARGE_BYTES), "{saved_bytes:?}");
}
