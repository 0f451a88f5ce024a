//! Tests of restoring a single group.

use super::Fixture;
use super::workload::listed;
use quorate_client::{ClientConfig, reason};
use quorate_end_to_end::wait;
use serde_json::{Value, json};
use std::{fs, process::Command, time::Duration};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread")]
async fn a_group_is_restored_completely_or_not_at_all() {
    let fixture = Fixture::start(1).await.with_groups().await;
    any_archived_index_or_time_is_restored(&fixture).await;
    impossible_requests_change_nothing(&fixture);
    damage_and_interruption_change_nothing(&fixture).await;
    sessions_and_watches_end(&fixture).await;
}

async fn any_archived_index_or_time_is_restored(fixture: &Fixture) {
    let client = fixture.cluster.client(ClientConfig::default()).expect("a client");
    let first = client.submit("test/count", "add 1").await.expect("a reply").position;
    wait::until("the log time advances", async || {
        let next = client.submit("test/count", "add 0").await.expect("a reply").position;
        if next.time_ms > first.time_ms { Ok(()) } else { Err(format!("{next:?}")) }
    })
    .await;
    fixture.ok("submit test/count 'add 10'");
    fixture.ok("backup create ARCHIVE test/count");
    fixture.ok("submit test/count 'add 100'");

    let report =
        fixture.ok(&format!("backup restore ARCHIVE test/count --index {} --as test/index", first.index));
    assert_eq!(fixture.ok("query test/index get"), "1");
    let (_, time) = report.split_once(&format!("at index {} (", first.index)).expect("the source's index");
    let (time, _) = time.split_once(')').expect("the source's time");
    fixture.ok(&format!("backup restore ARCHIVE test/count --at {time} --as test/time"));
    assert_eq!(fixture.ok("query test/time get"), "1");

    let report =
        fixture.json("backup restore ARCHIVE test/count --as other/latest --limit command_bytes_max=2048");
    assert_eq!(report["plugins"], json!(["other/counter@1"]));
    assert_eq!(fixture.ok("query other/latest get"), "11");
    let group = client.describe_group("other/latest").await.expect("a response").group.expect("a group");
    assert_eq!(group.limits.expect("limits").command_bytes_max, Some(2048));
    assert_eq!(fixture.ok("query test/count get"), "111");
}

/// The names of all plugins and groups, including unfinished imports.
fn contents(fixture: &Fixture) -> Vec<Value> {
    let column = |line, list: &str, field: &str| -> Vec<Value> {
        fixture.json(line)[list].as_array().expect("a list").iter().map(|row| row[field].clone()).collect()
    };
    [column("plugin list", "plugins", "reference"), column("group list --all", "groups", "name")].concat()
}

fn impossible_requests_change_nothing(fixture: &Fixture) {
    let before = contents(fixture);
    for (arguments, expected) in [
        ("test/count", reason::NAME_TAKEN),
        ("test/unknown", reason::BACKUP_NOT_FOUND),
        ("test/count --replace --index 999999", reason::BACKUP_POINT_NOT_COVERED),
        ("test/count --replace --at 2001-01-01T00:00:00Z", reason::BACKUP_POINT_NOT_COVERED),
        ("test/count --replace --replicas 3", reason::RESTORE_REFUSED),
        ("test/count --replace --nodes 9", reason::RESTORE_REFUSED),
        ("test/count --as test/new~7", reason::RESTORE_REFUSED),
        ("test/count --as new/count --limit fuel_per_command=0", reason::INVALID_ARGUMENT),
        ("test/count --partial", "cannot be used with"),
        ("--cluster --index 3", "cannot be used with"),
        ("--tenant test --as test/new", "cannot be used with"),
        ("--tenant test --tokens --admin-token-out file", "cannot be used with"),
        ("--cluster --tokens", "--admin-token-out"),
    ] {
        fixture.fails(&format!("backup restore ARCHIVE {arguments}"), expected);
    }
    assert_eq!(contents(fixture), before);
}

async fn damage_and_interruption_change_nothing(fixture: &Fixture) {
    // Varied digits keep the state large after compression.
    let padding: String =
        (0..2_000_u32).map(|number| crc32c::crc32c(&number.to_le_bytes()).to_string()).collect();
    fixture.ok(&format!("submit test/pairs 'batch put color red ; put padding {padding}'"));
    fixture.ok("backup create ARCHIVE test/pairs");
    fixture.ok("submit test/pairs 'put color blue'");
    let before = contents(fixture);

    // The largest chunk holds the state, which is read only after the import has begun.
    let chunks =
        fixture.objects("/chunks/").into_iter().map(|path| (fs::read(&path).expect("a chunk"), path));
    let (intact, chunk) = chunks.max_by_key(|(bytes, _)| bytes.len()).expect("a chunk");
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    fs::write(&chunk, damaged).expect("a writable archive");
    fixture.fails("backup restore ARCHIVE test/pairs --replace", reason::ARCHIVE_CORRUPT);
    fixture.fails("backup restore ARCHIVE test/pairs --as new/pairs", reason::ARCHIVE_CORRUPT);
    fs::remove_file(&chunk).expect("a writable archive");
    fixture.fails("backup restore ARCHIVE test/pairs --replace", reason::ARCHIVE_OBJECT_MISSING);
    assert_eq!(contents(fixture), before);

    // Reading a FIFO blocks, like a store that has stopped responding.
    assert!(Command::new("mkfifo").arg(&chunk).status().expect("mkfifo runs").success());
    let restore = fixture.spawn("backup restore ARCHIVE test/pairs --replace");
    wait::until(
        "the import begins",
        async || if contents(fixture) == before { Err(restore.log()) } else { Ok(()) },
    )
    .await;
    let output = restore.terminate().await;
    assert!(output.code == 1 && output.stderr.contains(reason::INTERRUPTED), "{output:?}");
    assert_eq!(contents(fixture), before);
    assert_eq!(fixture.ok("query test/pairs 'get color'"), "blue");

    fs::remove_file(&chunk).and_then(|()| fs::write(&chunk, intact)).expect("a writable archive");
}

async fn sessions_and_watches_end(fixture: &Fixture) {
    let client = fixture.cluster.client(ClientConfig::default()).expect("a client");
    let session = client.open_session("test/pairs", Duration::from_secs(600)).await.expect("a session");
    session.submit("put color green").await.expect("a reply");
    fixture.ok("backup create ARCHIVE test/pairs");

    let mut active = client.watch("test/pairs", ["put"]).await.expect("a watch");
    let lost = client.submit("test/pairs", "put color black").await.expect("a reply").position;
    active.next().await.expect("an open watch").expect("an event");
    let idle = client.watch("test/pairs", ["put"]).await.expect("a watch");
    let command = fixture.spawn("watch test/pairs");
    wait::until("the watch starts", async || {
        if command.log().contains("watching") { Ok(()) } else { Err(command.log()) }
    })
    .await;

    fixture.ok("backup restore ARCHIVE test/pairs --replace");

    assert_eq!(
        session.submit("put color white").await.expect_err("an ended session").reason,
        reason::SESSION_EXPIRED
    );
    assert_eq!(fixture.ok("query test/pairs 'get color'"), "green");
    let next = client.submit("test/pairs", "put color gray").await.expect("a reply").position;
    assert!(next.index > lost.index && next.index < 1 << 53, "{next:?} follows {lost:?}");
    assert_eq!(fixture.ok("query test/pairs 'get color'"), "gray");
    for mut watch in [active, idle] {
        let item = timeout(wait::WAIT_TIMEOUT, watch.next()).await;
        assert!(matches!(item, Ok(Some(Err(_)))), "{item:?}");
    }
    wait::until("the command line resumes and reports the gap", async || {
        if command.log().contains("missed") { Ok(()) } else { Err(command.log()) }
    })
    .await;
    command.terminate().await;
}

#[tokio::test]
async fn restore_keeps_ids_increasing_and_defers_overdue_timers_while_group_is_paused() {
    let fixture = Fixture::start(1).await;
    for plugin in ["lock", "queue", "config"] {
        fixture.cluster.upload(plugin).await;
        fixture.cluster.create(plugin, plugin).await;
    }
    let changes = |since: u64| -> Value {
        let reply = fixture.ok(&format!("query test/config '{}'", json!({ "changes": { "since": since } })));
        serde_json::from_str(&reply).expect("JSON")
    };
    let issue = |name: &str| -> [u64; 3] {
        let held = fixture.ok(&format!("submit test/lock 'acquire {name} ada 86400000'"));
        let message = fixture.ok("submit test/queue 'enqueue jobs payload'");
        fixture.ok(&format!(
            "submit test/config '{}\ntext'",
            json!({ "publish": { "config": { "data_id": name } } })
        ));
        let token = held.split(' ').nth(1).and_then(|token| token.parse().ok());
        [token, message.parse().ok(), changes(0)["revision"].as_u64()].map(|number| number.expect("a number"))
    };

    // The second round restores groups that were themselves restored.
    for round in 0..2 {
        issue(&format!("kept-{round}"));
        fixture.ok("backup create ARCHIVE --tenant test");
        let lost = issue("lost");
        let output = fixture.run("backup restore ARCHIVE --tenant test --replace");
        assert!(output.code == 0 && !output.stderr.contains("warning"), "{output:?}");
        assert!(!fixture.ok("query test/lock list").contains("lost"));
        let new = issue(&format!("new-{round}"));
        assert!(new.iter().zip(&lost).all(|(new, lost)| new > lost), "{new:?} follow {lost:?}");
        assert_eq!(changes(lost[2])["all"], true, "a reader of the lost history must reload");
    }

    overdue_timers_wait_while_paused(&fixture).await;
}

async fn overdue_timers_wait_while_paused(fixture: &Fixture) {
    let client = fixture.cluster.client(ClientConfig::default()).expect("a client");
    fixture.cluster.create("timers", "queue").await;
    let archiver = fixture.spawn("backup run ARCHIVE test/timers --continuous");
    wait::until("the first base exists", async || {
        // The group's name is listed before its first base exists.
        let bases = listed(&fixture.json("backup list ARCHIVE"), "test/timers", "bases", "end_index");
        if bases.is_empty() { Err(archiver.log()) } else { Ok(()) }
    })
    .await;
    let delayed = client.submit("test/timers", "enqueue jobs payload 10").await.expect("a reply").position;
    let is_delivered = async |group: &str| {
        let depth = fixture.ok(&format!("query {group} 'depth jobs'"));
        if depth.starts_with("ready 1") { Ok(()) } else { Err(depth) }
    };
    wait::until("the timer fires", async || is_delivered("test/timers").await).await;
    assert_eq!(archiver.terminate().await.code, 0);

    let line =
        format!("backup restore ARCHIVE test/timers --index {} --as test/held --paused", delayed.index);
    assert_eq!(fixture.json(&line)["groups"][0]["overdue_timers"], 1);
    fixture.fails("query test/held 'depth jobs'", reason::PAUSED);
    assert_eq!(
        fixture.json("group fork test/held test/running")["overdue_timers"],
        1,
        "the timer is still pending"
    );
    fixture.ok("group resume test/held");
    for group in ["test/held", "test/running"] {
        wait::until("the restored timer fires", async || is_delivered(group).await).await;
    }
}
