//! Tests of forks, restores and replays of groups that exchange messages.

use super::{cluster, create_bank, expect_account, submit};
use crate::api::retained_events::{assert_fails, handle, json, run};
use quorate_client::reason;
use quorate_end_to_end::{BackgroundProcess, Cluster, binary, wait};
use std::{
    fs,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::SystemTime,
};

const OPENING_BALANCE: u64 = 1_000_000;
/// Each of these accounts transfers to the next, and the last to the first. `east` is sharded.
const ACCOUNTS: [(&str, &str); 3] = [("east", "ada"), ("east", "zoe"), ("west", "bob")];

/// Returns the arguments that select a new archive.
pub(super) fn archive(cluster: &Cluster, name: &str) -> String {
    let path = cluster.directory().join(name).display().to_string();
    assert_eq!(cluster.quorate(&["backup", "key", "create", &format!("{path}.key")]).code, 0);
    format!("{path} --key-file {path}.key")
}

/// Starts two unsharded banks. `ada` in `east` has 100, and `bob` in `west` has nothing.
async fn two_banks() -> Cluster {
    let cluster = cluster(1).await;
    for (group, command) in [("east", "open ada 100"), ("west", "open bob 0")] {
        create_bank(&cluster, group, "");
        submit(&cluster, group, command).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fork_gives_up_pending_messages_and_sends_only_after_release() {
    let cluster = two_banks().await;
    json(&cluster, "group fork test/east test/early");
    submit(&cluster, "early", "transfer ada west bob 1").await;
    json(&cluster, "group pause test/west");
    submit(&cluster, "east", "transfer ada west bob 30").await;
    let report = json(&cluster, "group fork test/east test/trial").to_string();
    assert!(report.contains("quorate group outbox test/trial --release"), "{report}");
    assert!(report.contains("HTTP calls; once released, the copy can repeat"), "{report}");
    expect_account(&cluster, "trial", "ada", "70 0 30").await;
    submit(&cluster, "trial", "transfer ada west bob 5").await;

    json(&cluster, "group resume test/west");
    expect_account(&cluster, "east", "ada", "70 0 0").await;
    expect_account(&cluster, "west", "bob", "30 0 0").await;
    json(&cluster, "group outbox test/trial --release");
    expect_account(&cluster, "west", "bob", "35 0 0").await;
    expect_account(&cluster, "early", "ada", "99 1 0").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_sender_delivers_its_pending_messages_and_names_its_partner() {
    let cluster = two_banks().await;
    let archive = archive(&cluster, "archive");
    json(&cluster, "group pause test/west");
    submit(&cluster, "east", "transfer ada west bob 30").await;
    json(&cluster, &format!("backup create {archive} test/east"));
    let without_tables = "--limit event_retention_ms=0 --limit idempotency_keys_max=0";
    let output = run(
        &cluster,
        &format!("backup restore {archive} test/east --replace {without_tables} --output json"),
    );
    assert!(output.stderr.contains("test/east can repeat HTTP calls as soon as it runs"), "{output:?}");
    let report = output.json();
    assert!(report.to_string().contains("test/west, which is not restored"), "{report}");
    json(&cluster, "group resume test/west");
    expect_account(&cluster, "east", "ada", "70 0 0").await;
    expect_account(&cluster, "west", "bob", "30 0 0").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn base_with_missing_cause_is_replaced_by_earlier_one_or_refused() {
    let cluster = two_banks().await;
    let archive = archive(&cluster, "archive");
    json(&cluster, &format!("backup create {archive} --tenant test"));
    submit(&cluster, "east", "transfer ada west bob 30").await;
    expect_account(&cluster, "west", "bob", "30 0 0").await;
    json(&cluster, &format!("backup create {archive} test/west"));
    let restore = format!("backup restore {archive} --tenant test --replace");
    json(&cluster, &restore);
    expect_account(&cluster, "east", "ada", "100 0 0").await;
    expect_account(&cluster, "west", "bob", "0 0 0").await;

    let mut oldest_base = cluster.directory().to_owned();
    for directory in ["archive", "tenants/test/groups/west", "base"] {
        let entries = fs::read_dir(oldest_base.join(directory)).expect(directory);
        oldest_base = entries.flatten().map(|entry| entry.path()).min().expect(directory);
    }
    fs::remove_file(oldest_base).expect("removable");
    assert_fails(&run(&cluster, &restore), "test/west has no consistent cut");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_restore_replaces_partner_with_the_same_source_even_after_an_interruption() {
    let cluster = two_banks().await;
    let [first, second] = ["first", "second"].map(|name| archive(&cluster, name));
    json(&cluster, &format!("backup create {first} --tenant test"));
    submit(&cluster, "east", "credit ada 1").await;
    json(&cluster, &format!("backup create {second} --tenant test"));
    json(&cluster, &format!("backup restore {first} --tenant test --replace"));
    submit(&cluster, "east", "transfer ada west bob 30").await;
    expect_account(&cluster, "west", "bob", "30 0 0").await;

    let restore = format!("backup restore {second} --tenant test --replace");
    let output = cluster.quorate(&restore.split(' ').collect::<Vec<_>>());
    assert!(output.stdout.contains("test/west --replace --paused`"), "{output:?}");
    expect_account(&cluster, "east", "ada", "101 0 0").await;
    expect_account(&cluster, "west", "bob", "0 0 0").await;

    // A restore that is interrupted after `east` leaves both groups with the right source, and the amount in both.
    submit(&cluster, "east", "transfer ada west bob 30").await;
    expect_account(&cluster, "west", "bob", "30 0 0").await;
    let report = json(&cluster, &format!("backup restore {second} test/east --replace --paused"));
    assert!(report.to_string().contains("the replaced group has used messages"), "{report}");
    assert_eq!(json(&cluster, &restore)["skipped"], serde_json::json!([]));
    expect_account(&cluster, "east", "ada", "101 0 0").await;
    expect_account(&cluster, "west", "bob", "0 0 0").await;
}

/// Waits until no transfer is in flight, and checks that no money is lost, doubled or unresolved.
async fn assert_total(cluster: &Cluster) {
    let read = |(group, account): (&str, &str)| {
        run(cluster, &format!("query test/{group} --key {account} {account}")).stdout.trim().to_owned()
    };
    wait::until("the transfers have completed", async || {
        let states = ACCOUNTS.map(read);
        states.iter().all(|state| state.ends_with(" 0 0")).then_some(()).ok_or(format!("{states:?}"))
    })
    .await;
    let balances =
        ACCOUNTS.map(read).map(|state| state.trim_end_matches(" 0 0").parse::<u64>().expect(&state));
    assert_eq!(balances.iter().sum::<u64>(), 3 * OPENING_BALANCE, "{balances:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_restored_to_the_middle_of_transfers_has_the_same_total() {
    let cluster = cluster(1).await;
    create_bank(&cluster, "east", "--ordered");
    create_bank(&cluster, "west", "");
    for (group, account) in ACCOUNTS {
        submit(&cluster, group, &format!("open {account} {OPENING_BALANCE}")).await;
    }
    let rounds = Arc::new(AtomicU64::new(0));
    let (counter, groups) = (rounds.clone(), ACCOUNTS.map(|(group, _)| handle(&cluster, group)));
    let stop = Arc::new(AtomicBool::new(false));
    let is_stopped = stop.clone();
    let transfers = tokio::spawn(async move {
        while !is_stopped.load(Ordering::Relaxed) {
            for (at, group) in groups.iter().enumerate() {
                let ((_, from), (bank, to)) = (ACCOUNTS[at], ACCOUNTS[(at + 1) % ACCOUNTS.len()]);
                let command = format!("transfer {from} {bank} {to} {}", at + 1);
                if let Err(error) = group.for_key(from).submit(command).await {
                    assert_eq!(error.reason, reason::OUTBOX_FULL, "{error}");
                }
            }
            counter.fetch_add(1, Ordering::Relaxed);
        }
    });
    let wait_for_transfers = async || {
        let goal = rounds.load(Ordering::Relaxed) + 20;
        wait::until("transfers continue", async || {
            let rounds = rounds.load(Ordering::Relaxed);
            (rounds >= goal).then_some(()).ok_or(format!("{rounds} rounds"))
        })
        .await;
    };
    let [single, continuous] = ["single", "continuous"].map(|name| archive(&cluster, name));
    json(&cluster, "group split test/east --at m");
    wait_for_transfers().await;
    json(&cluster, &format!("backup create {single} --tenant test"));

    let line =
        format!("backup run {continuous} --tenant test --continuous --every 100years --poll-interval 100ms");
    let mut command = Command::new(binary());
    command.args(line.split(' ')).env("QUORATE_SERVER", cluster.addresses().join(",")).env_remove("RUST_LOG");
    let service = BackgroundProcess::spawn(&mut command, cluster.directory());
    wait::until("the first backup", async || {
        service.log().contains("completed a backup").then_some(()).ok_or_else(|| service.log())
    })
    .await;
    wait_for_transfers().await;
    let middle = humantime::format_rfc3339_millis(SystemTime::now());
    wait_for_transfers().await;
    stop.store(true, Ordering::Relaxed);
    transfers.await.expect("the transfers succeed");
    assert_total(&cluster).await;
    // The groups that are replaced have a backlog, which must not reach the restored groups.
    json(&cluster, "group pause test/west");
    submit(&cluster, "east", "transfer ada west bob 1000").await;
    assert_eq!(service.terminate().await.code, 0);

    for source in [format!("{continuous} --at {middle}"), single] {
        let report = json(&cluster, &format!("backup restore {source} --tenant test --replace"));
        assert_eq!([&report["groups"][0]["paused"], &report["groups"][1]["paused"]], [false; 2], "{report}");
        assert!(!report.to_string().contains("not restored with"), "{report}");
        assert_total(&cluster).await;
    }
    let listing = cluster.quorate(&format!("replay {continuous} test/west").split(' ').collect::<Vec<_>>());
    for line in ["from east: credit bob 2", "send to east, key ada, origin bob", "answer to message"] {
        assert!(listing.stdout.contains(line), "{line}: {listing:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_restore_names_the_partners_that_were_created_after_the_backup() {
    let cluster = two_banks().await;
    let archive = archive(&cluster, "archive");
    json(&cluster, &format!("backup create {archive} --tenant test"));
    for group in ["bonus", "idle"] {
        create_bank(&cluster, group, "");
        submit(&cluster, group, "open bob 0").await;
    }
    submit(&cluster, "east", "transfer ada bonus bob 30").await;
    expect_account(&cluster, "bonus", "bob", "30 0 0").await;
    let report = json(&cluster, &format!("backup restore {archive} --tenant test --replace"));
    assert!(report.to_string().contains("have forgotten: test/bonus;"), "{report}");
}
