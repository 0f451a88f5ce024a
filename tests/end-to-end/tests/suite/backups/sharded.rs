//! Tests of backups, restores, forks and replays of a sharded group that splits and merges under load.

use super::{
    Fixture,
    retained::{group_handle, read},
    run::{LOG_ONLY_OPTIONS, start, stop, wait_for_log},
};
use quorate_client::{GroupHandle, WatchStart};
use quorate_end_to_end::{Settings, wait};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    path::PathBuf,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

const INITIAL_KEYS: usize = 80;
/// The maximum number of keys, small enough to fit in one page of a scan.
const KEYS_MAX: usize = 400;

/// Returns the key for `number`. Consecutive numbers are scattered over the key space.
fn key(number: usize) -> String {
    format!("k{:03}", number * 387 % 1000)
}

/// Writes a key with an idempotency key, and returns whether the command was recognized as a retry.
async fn put(group: &GroupHandle, number: usize) -> bool {
    let key = key(number);
    let command = format!("put {key} {}", "x".repeat(100));
    group.for_key(key.clone()).submit_with_key(&key, command).await.expect("applied").repeated
}

fn ranges(fixture: &Fixture, name: &str) -> Vec<String> {
    let listed = fixture.json(&format!("group ranges {name}"));
    listed["ranges"]
        .as_array()
        .expect("ranges")
        .iter()
        .map(|range| range["name"].as_str().expect("a name").to_owned())
        .collect()
}

fn format_time(time_ms: u64) -> String {
    let instant = format!("--date=@{}.{:03}", time_ms / 1000, time_ms % 1000);
    let time = Command::new("date").args(["-u", &instant, "+%FT%T.%3NZ"]).output().expect("date runs").stdout;
    String::from_utf8_lossy(time.trim_ascii()).into_owned()
}

/// Runs a backup, and returns the files that it added for one range.
fn back_up(fixture: &Fixture, arguments: &str, range: &str) -> Vec<PathBuf> {
    let directory = format!("/groups/{}-", range.trim_start_matches("test/").replace(':', "/"));
    let before = fixture.objects(&directory);
    fixture.ok(&format!("backup create ARCHIVE {arguments}"));
    let mut added = fixture.objects(&directory);
    added.retain(|file| !before.contains(file));
    assert!(!added.is_empty(), "{directory}");
    added
}

/// Checks that a copy has the first `acknowledged` keys, and that each of its keys is in exactly one range and has
/// exactly one event and an idempotency record.
async fn check_copy(fixture: &Fixture, name: &str, acknowledged: usize) {
    let mut keys = BTreeSet::new();
    for range in ranges(fixture, name) {
        let scan = fixture.ok(&format!("query {range} 'scan k 1000'"));
        for key in scan.split_whitespace().filter(|word| word.starts_with('k')) {
            assert!(keys.insert(key.to_owned()), "{name} has {key} twice");
        }
    }
    let group = group_handle(fixture, name);
    for number in 0..KEYS_MAX {
        if keys.contains(&key(number)) {
            assert!(
                number % 4 != 0 || put(&group, number).await,
                "{name} lost the idempotency key of {number}"
            );
        } else {
            assert!(number >= acknowledged, "{name} lost key {number} of {acknowledged}");
        }
    }
    let events = read(&group, WatchStart::Oldest, keys.len()).await.expect("events");
    let emitted: BTreeSet<_> =
        events.iter().map(|event| String::from_utf8_lossy(&event.payload).into_owned()).collect();
    assert_eq!(emitted, keys, "{name}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_or_fork_taken_during_resharding_contains_each_key_exactly_once() {
    let configuration = "[resharding]\nslice_bytes = 256\ntime_percent = 1\n".to_owned();
    let fixture = Fixture::start_with(Settings { nodes: 2, configuration, ..Settings::default() }).await;
    fixture.cluster.upload("kv").await;
    fixture.ok("group create test/kv --plugin test/kv@1 --limit event_retention_ms=3600000");
    fixture.ok("consumer create test/kv billing");
    let group = group_handle(&fixture, "test/kv");
    for number in 0..INITIAL_KEYS {
        put(&group, number).await;
    }
    fixture.ok("backup create ARCHIVE test/kv");
    fixture.ok("group shard test/kv --fixed");

    let written = Arc::new(AtomicUsize::new(INITIAL_KEYS));
    let counter = written.clone();
    let writer = tokio::spawn(async move {
        for number in INITIAL_KEYS..KEYS_MAX {
            put(&group, number).await;
            counter.store(number + 1, Ordering::Relaxed);
            tokio::time::sleep(Duration::from_millis(30)).await;
        }
    });
    fixture.ok("group split test/kv --at k300 --no-wait");
    let before_backup = written.load(Ordering::Relaxed);
    fixture.ok("backup create ARCHIVE test/kv");
    let before_fork = written.load(Ordering::Relaxed);
    fixture.ok("group fork test/kv test/fork");
    writer.abort();
    for node in fixture.cluster.nodes() {
        node.reconfigure("slice_bytes = 256\ntime_percent = 1", "slice_bytes = 2048\ntime_percent = 100");
        fixture.ok(&format!("node reload {}", node.id()));
    }

    let report = fixture.json("backup restore ARCHIVE test/kv --as test/restored")["groups"][0].take();
    assert_eq!([&report["consumers"], &report["replicas"]], [1, 2], "{report}");
    assert_eq!(report["retained_events"], report["idempotency_keys"]);
    assert_eq!(fixture.json("group ranges test/restored")["sharding"]["fixed"], true);
    check_copy(&fixture, "test/restored", before_backup).await;
    check_copy(&fixture, "test/fork", before_fork).await;
    assert_eq!(fixture.json("backup status")["backups"][0]["scope"], "test/kv");
    assert!(fixture.ok("backup forget test/kv").contains("no backup"));
    fixture.ok("group delete test/fork --purge");
    fixture.ok("group delete test/restored --purge");

    check_merge_restores_to_any_time(&fixture, written.load(Ordering::Relaxed)).await;
    check_local_backup_may_be_stale(&fixture);
}

async fn check_merge_restores_to_any_time(fixture: &Fixture, acknowledged: usize) {
    wait::until("the split has ended", async || {
        let listed = fixture.json("group ranges test/kv");
        listed["reshardings"][0].is_null().then_some(()).ok_or(listed.to_string())
    })
    .await;
    fixture.cluster.upload("counter").await;
    fixture.ok("group create test/count --plugin test/counter@1 --hashed 2");
    fixture.ok("submit test/count --key ada 'add 5'");
    let (source, service) = (ranges(fixture, "test/kv").remove(0), start(fixture, LOG_ONLY_OPTIONS).await);
    fixture.ok("group merge test/kv --at k300");
    stop(service).await;

    // A slice is adopted later than it is released, so at this time it is in neither range's state.
    let listing = fixture.ok(&format!("replay ARCHIVE {source} --output json"));
    let release = listing.lines().rfind(|line| line.contains("release slice 2 ")).expect(&listing);
    let time_ms = serde_json::from_str::<Value>(release).expect("JSON")["operation"]["time_ms"]
        .as_u64()
        .expect(release);
    let time = format_time(time_ms);
    assert!(
        fixture
            .ok(&format!("backup restore ARCHIVE test/kv --at {time} --as test/midway"))
            .contains("2 ranges")
    );
    check_copy(fixture, "test/midway", acknowledged).await;

    // The emptied range still has unacknowledged events, so the restore must skip a newer backup that lacks it.
    for file in back_up(fixture, "test/kv", &source) {
        std::fs::remove_file(file).expect("removable");
    }
    let report = fixture.json("backup restore ARCHIVE --tenant test --replace");
    assert_eq!(report["groups"][1]["ranges"], 1, "{report}");
    check_copy(fixture, "test/kv", acknowledged).await;
    assert_eq!(
        fixture.json("consumer list test/kv")["consumers"][0]["pending_events"],
        report["groups"][1]["retained_events"]
    );
    assert_eq!(fixture.ok("submit test/count --key ada 'add 1'"), "6");
    assert_eq!(fixture.json("backup restore ARCHIVE --tenant test")["skipped"][1], "test/kv");
    fixture.ok("group split test/kv --at k900");

    fixture.ok(&format!(
        "group fork {} test/count --replace",
        report["groups"][0]["replaced"].as_str().expect("a name")
    ));
    assert_eq!(fixture.ok("query test/count --key ada get"), "5");
    let verified = fixture.run("backup verify ARCHIVE --replay");
    assert!(verified.code == 0 && verified.stderr.contains("test/kv lack some ranges"), "{verified:?}");
    fixture.fails("replay ARCHIVE test/kv", "RANGE_REQUIRED");
    fixture.fails("backup restore ARCHIVE test/count --index 2 --as test/no", "RANGE_REQUIRED");
    fixture.fails(&format!("backup restore ARCHIVE {source} --as test/no"), "RESTORE_REFUSED");
    fixture.fails(
        "backup restore ARCHIVE test/count --at 2020-01-01T00:00:00Z --as test/no",
        "BACKUP_POINT_NOT_COVERED",
    );
    let base = fixture.objects("/groups/count/").remove(0);
    std::fs::remove_dir_all(base.ancestors().nth(2).expect("the directory of a range")).expect("removable");
    fixture.fails("backup verify ARCHIVE test/count --replay", "does not cover all keys");
}

fn check_local_backup_may_be_stale(fixture: &Fixture) {
    fixture.ok("backup create ARCHIVE test/count");
    let value = fixture.ok("submit test/count --key ada 'add 1'");
    let added = back_up(fixture, "test/count --local", &ranges(fixture, "test/count")[0]);
    fixture.ok("backup restore ARCHIVE test/count --as test/local");
    assert_eq!(fixture.ok("query test/local --key ada get"), value);

    // Only one range has an entry at the time of the backup's last time marker. The other range's replica
    // might have been stale.
    let marks = added.iter().filter_map(|file| file.to_str()?.split_once("/marks/"));
    let times = marks.filter_map(|(_, name)| name.split('-').nth(1)?.parse::<u64>().ok());
    let time = format_time(times.max().expect("a mark"));
    fixture.fails(
        &format!("backup restore ARCHIVE test/count --at {time} --as test/no"),
        "BACKUP_POINT_NOT_COVERED",
    );

    // Without one range, the local backup has no consistent cut, but the earlier backup still does.
    for file in added {
        std::fs::remove_file(file).expect("removable");
    }
    fixture.fails("backup verify ARCHIVE test/count --replay", "a restore falls back to");
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_were_not_archived_when_a_group_was_sharded_can_be_restored() {
    let fixture = Fixture::start(1).await;
    fixture.cluster.upload("kv").await;
    for (name, is_split, is_restarted) in
        [("split", true, false), ("down", true, true), ("whole", false, false)]
    {
        let name = &format!("test/{name}");
        let put = async |value: &str| {
            let group = group_handle(&fixture, name).for_key("z");
            group.submit(format!("put z {value}")).await.expect("applied").position.time_ms
        };
        // After its first poll, the service polls again only when it stops.
        let spawn = async |text| {
            let service =
                fixture.spawn(&format!("backup run ARCHIVE {name} {LOG_ONLY_OPTIONS} --poll-interval 5min"));
            wait_for_log(&service, text, 1).await;
            service
        };
        fixture.ok(&format!("group create {name} --plugin test/kv@1"));
        let mut service = Some(spawn("archived a base").await);
        if let Some(service) = service.take_if(|_| is_restarted) {
            stop(service).await;
        }

        let unsharded_ms = put("unsharded").await;
        fixture.ok(&format!("group shard {name} --fixed"));
        let sharded_ms = put("sharded").await;
        fixture.ok(&if is_split {
            format!("group split {name} --at m")
        } else {
            format!("group ranges {name}")
        });
        let last_ms = put("last").await;
        stop(match service {
            Some(service) => service,
            None => spawn("backing up").await,
        })
        .await;

        let check = |option: &str, value: &str, warns: bool| {
            let report =
                fixture.json(&format!("backup restore ARCHIVE {name} {option} --as test/copy --replace"));
            assert_eq!(fixture.ok("query test/copy --key z 'get z'"), value, "{name} {option}");
            assert_eq!(report.to_string().contains("quorate group shard"), warns, "{option}: {report}");
        };
        for option in ["--before", "--at"] {
            check(&format!("{option} {}", format_time(unsharded_ms)), "unsharded", false);
            check(&format!("{option} {}", format_time(sharded_ms)), "sharded", true);
        }
        // This time is after the split, but before the new range's base.
        check(&format!("--before {}", format_time(last_ms - 1)), "sharded", true);
        fixture.ok("group shard test/copy --fixed");
        fixture.ok("group split test/copy --at m");
        assert_eq!(fixture.ok("query test/copy --key z 'get z'"), "sharded", "the warning's remedy works");

        check("", "last", false);
        assert_eq!(ranges(&fixture, "test/copy").len(), 1 + usize::from(is_split), "{name}");
    }
    fixture.ok("backup verify ARCHIVE --replay");
}
