//! Tests of the backup service, `quorate backup run`.

use super::{
    Fixture,
    trust::{PROVIDER, write_keys},
};
use crate::webhooks::{OLD_SECRET, Receiver};
use quorate_end_to_end::{BackgroundProcess, Settings, component, plain_http::send_request, wait};
use serde_json::Value;
use std::fs;

const RUN_COMMAND: &str = "backup run ARCHIVE --cluster --poll-interval 100ms --metrics-listen 127.0.0.1:0";
/// Options that archive the log continuously, without scheduled bases that could interfere.
pub(super) const LOG_ONLY_OPTIONS: &str = "--continuous --every 100years";
const SHORT_LOGS: &str = "[snapshots]\nentries = 20\nlog_margin_entries = 0\n";

async fn fixture(nodes: u64, configuration: &str) -> Fixture {
    let settings = Settings { nodes, configuration: configuration.to_owned(), ..Settings::default() };
    Fixture::start_with(settings).await.with_groups().await
}

pub(super) async fn wait_for_log(service: &BackgroundProcess, text: &str, times: usize) {
    wait::until(text, async || {
        (service.log().matches(text).count() >= times).then_some(()).ok_or_else(|| service.log())
    })
    .await;
}

/// Starts a backup service, and waits for its first complete backup.
pub(super) async fn start(fixture: &Fixture, options: &str) -> BackgroundProcess {
    let service = fixture.spawn(&format!("{RUN_COMMAND} {options}"));
    wait_for_log(&service, "completed a backup", 1).await;
    service
}

pub(super) async fn stop(service: BackgroundProcess) {
    let output = service.terminate().await;
    assert_eq!(output.code, 0, "{output:?}");
}

fn metrics_address(service: &BackgroundProcess) -> String {
    service
        .log()
        .split("http://")
        .nth(1)
        .and_then(|rest| rest.split('/').next())
        .expect("an address")
        .to_owned()
}

async fn metric(service: &BackgroundProcess, name: &str, is_expected: fn(f64) -> bool) {
    let address = &metrics_address(service);
    wait::until(name, async || {
        let page = send_request(address, "GET /metrics", "", b"").await.body;
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
        value.is_some_and(is_expected).then_some(()).ok_or(page)
    })
    .await;
}

/// The `bases` or `ranges` of all of the group's histories.
fn listed(fixture: &Fixture, group: &str, field: &str) -> Vec<Value> {
    let list = fixture.json("backup list ARCHIVE");
    let histories = list["groups"]
        .as_array()
        .expect("a list")
        .iter()
        .filter(|row| row["name"] == format!("test/{group}"));
    histories.flat_map(|history| history[field].as_array().expect("a list").clone()).collect()
}

async fn submit(fixture: &Fixture, group: &str, command: &str) -> u64 {
    fixture.cluster.submit(group, command).await.position.expect("a position").index
}

/// Submits a command, and waits until it is restorable.
pub(super) async fn archive(fixture: &Fixture, group: &str, command: &str) {
    let index = submit(fixture, group, command).await;
    wait::until(&format!("{group} is archived up to {index}"), async || {
        let ranges = listed(fixture, group, "ranges");
        let is_covered = ranges.last().is_some_and(|range| range["last_index"].as_u64() >= Some(index));
        is_covered.then_some(()).ok_or(format!("{ranges:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_service_waits_for_the_cluster_until_a_signal_or_a_permanent_error() {
    let mut fixture = fixture(1, "").await;
    fixture.cluster.node_mut(1).kill();
    let mut services = ["--cluster", "--tenant test", "test/missing"].map(|scope| {
        fixture.spawn(&format!(
            "backup run ARCHIVE {scope} --poll-interval 100ms --timeout 2s --metrics-listen 127.0.0.1:0"
        ))
    });
    for service in &mut services {
        wait::until("the service has tried twice", async || {
            assert!(service.is_running(), "{}", service.log());
            (service.log().matches("cannot start").count() >= 2).then_some(()).ok_or_else(|| service.log())
        })
        .await;
    }
    let [waiting, stopped, misspelled] = services;
    assert_eq!(send_request(&metrics_address(&waiting), "GET /metrics", "", b"").await.status, 503);
    let output = stopped.terminate().await;
    assert!(output.code == 1 && output.stderr.contains("BACKUP_INCOMPLETE"), "{output:?}");

    fixture.cluster.node_mut(1).start();
    let output = misspelled.finish().await;
    assert!(output.code == 1 && output.stderr.contains("GROUP_NOT_FOUND"), "{output:?}");
    wait_for_log(&waiting, "completed a backup", 1).await;
    stop(waiting).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_running_clients_that_start_without_a_quorum_wait_for_it() {
    let (mut fixture, receiver) = (fixture(3, "").await, Receiver::start().await);
    write_keys(&fixture);
    for line in [
        "tenant create test",
        &format!("issuer create test/login {PROVIDER} --groups test/*"),
        "group keep-events test/count --for 1h",
        "consumer create test/count hook",
        "submit test/count 'add 1'",
    ] {
        fixture.ok(line);
    }
    let webhook = format!(
        "[[webhook]]\nname = 'hook'\ngroup = 'test/count'\nurl = '{}'\ntimeout = '5min'\nsecrets = [{{ file = 'secret' }}]",
        receiver.url()
    );
    fs::write(fixture.path("gateway.toml"), webhook).expect("a writable directory");
    fs::write(fixture.path("secret"), OLD_SECRET).expect("a writable directory");
    // After its restart, the remaining node has no lease with which to serve reads.
    (1..=3).for_each(|node| fixture.cluster.node_mut(node).kill());
    fixture.cluster.node_mut(1).start();
    let [backup, sync, gateway] =
        [RUN_COMMAND, "issuer sync test/login --keys keys.json --every 1s", "gateway --config gateway.toml"]
            .map(|command| fixture.spawn(&format!("{command} --timeout 2s")));
    for (client, failure) in [(&backup, "cannot start"), (&sync, "error"), (&gateway, "WARN")] {
        wait_for_log(client, failure, 2).await;
    }

    fixture.cluster.node_mut(2).start();
    let request = receiver.answer("204 No Content").await;
    assert_eq!(request.message()["data"], 1);
    wait_for_log(&backup, "completed a backup", 1).await;
    wait_for_log(&sync, "http://127.0.0.1:1", 1).await;
    for client in [backup, sync, gateway] {
        stop(client).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_service_does_not_wait_for_a_cluster_with_an_untrusted_certificate() {
    let fixture = Fixture::start_with(Settings { nodes: 1, encrypted: true, ..Settings::default() }).await;
    let config = fixture.cluster.node(1).config_file().display().to_string();
    fixture.ok(&format!("certificates create --config '{config}' --folder other"));
    let service = fixture.spawn("backup run ARCHIVE --cluster --authorities other/authorities.pem");
    let output = service.finish().await;
    assert!(output.code == 1 && output.stderr.contains("not signed by a trusted CA"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_service_does_not_wait_for_tls_from_a_plain_node_or_store() {
    let fixture = Fixture::start(1).await;
    let node = fixture.cluster.node(1);
    fixture.ok(&format!("certificates create --config '{}' --folder other", node.config_file().display()));
    // The handshake fails before any request, so the node can stand in for a store that serves plain HTTP.
    let credentials = format!(
        "access_key_id = 'a'\nsecret_access_key = 'b'\nregion = 'c'\nendpoint = 'https://{}'",
        node.address()
    );
    fs::write(fixture.path("s3.toml"), credentials).expect("a writable file");
    let services = [
        "backup run ARCHIVE --cluster --authorities other/authorities.pem",
        "backup run s3://bucket/archive --cluster --key-file backup.key --credentials s3.toml",
    ];
    let remedies = ["enable TLS on the node", "check the endpoint's scheme"];
    for (service, remedy) in services.map(|command| fixture.spawn(command)).into_iter().zip(remedies) {
        let output = service.finish().await;
        assert!(output.code == 1 && output.stderr.contains("does not speak TLS"), "{output:?}");
        assert!(output.stderr.contains(remedy), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn archived_log_has_no_gap_after_archive_outage_or_backup_service_kill_or_stop() {
    let fixture = fixture(1, SHORT_LOGS).await;
    fixture.fails("backup run ARCHIVE --cluster --keep 0s", "must be between");
    fixture.fails("backup run ARCHIVE test/missing", "GROUP_NOT_FOUND");
    let service = start(&fixture, LOG_ONLY_OPTIONS).await;
    let rules = include_str!("../../../../../observability/alerts.yml");
    let words = rules.split(|character: char| !character.is_ascii_lowercase() && character != '_');
    for name in words.filter(|word| word.starts_with("quorate_backup_")) {
        metric(&service, name, |value| value >= 0.0).await;
    }
    fixture.cluster.create("late", "counter").await;
    archive(&fixture, "late", "add 1").await;
    let idle = fixture.objects("/count/");

    // A file in place of its directory makes the log unwritable, while snapshots would compact it.
    archive(&fixture, "pairs", "put key 0").await;
    let object = fixture.objects("/pairs/").into_iter().find(|path| path.iter().any(|part| part == "log"));
    let directory = object.expect("a log object").parent().expect("a directory").to_owned();
    fs::rename(&directory, fixture.path("moved")).expect("a rename");
    fs::write(&directory, "").expect("a file");
    for number in 0..100 {
        submit(&fixture, "pairs", &format!("put key {number}")).await;
    }
    metric(&service, "quorate_backup_failures_total", |failures| failures > 0.0).await;
    metric(&service, "quorate_backup_lag_seconds", |lag| lag > 1.0).await;
    fs::remove_file(&directory).expect("a file");
    fs::create_dir_all(&directory).expect("a directory");
    for file in super::files_under(&fixture.path("moved")) {
        fs::rename(&file, directory.join(file.file_name().expect("a name"))).expect("a rename");
    }
    metric(&service, "quorate_backup_lag_seconds", |lag| lag < 1.0).await;
    // The two entries of one digest comparison may each add a log object and a time marker.
    assert!(fixture.objects("/count/").len() <= idle.len() + 4, "polling an idle group causes no writes");

    service.kill();
    submit(&fixture, "pairs", "put key while-down").await;
    // After the service's first poll, only its final flush archives anything.
    let service =
        fixture.spawn(&format!("backup run ARCHIVE --cluster --poll-interval 5min {LOG_ONLY_OPTIONS}"));
    wait_for_log(&service, "completed a backup", 1).await;
    submit(&fixture, "pairs", "put key last").await;
    submit(&fixture, "late", "add 6").await;
    fixture.ok("group delete test/late");
    stop(service).await;
    assert_eq!(["bases", "ranges"].map(|field| listed(&fixture, "pairs", field).len()), [1, 1]);
    assert_eq!(fixture.ok("replay ARCHIVE test/pairs --query 'get key'"), "last");
    assert_eq!(fixture.ok("replay ARCHIVE test/late --query get"), "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn log_gap_triggers_base_backup_and_slow_base_backup_does_not_delay_log_archiving() {
    let fixture = fixture(1, &format!("{SHORT_LOGS}[backups]\nexport_bytes_per_second_max = 0\n")).await;
    let index =
        fixture.json("backup create ARCHIVE test/pairs")["groups"][0]["index"].as_u64().expect("an index");
    fixture.cluster.submit_until_compacted("pairs", index + 1, |number| format!("put key {number}")).await;
    let service = start(&fixture, LOG_ONLY_OPTIONS).await;
    archive(&fixture, "pairs", "put key after-gap").await;
    metric(&service, "quorate_backup_gaps_total", |gaps| gaps == 1.0).await;
    assert_eq!(listed(&fixture, "pairs", "ranges").len(), 2);
    stop(service).await;

    // This backlog needs more than one log object.
    for number in 0..120 {
        submit(&fixture, "pairs", &format!("put key{number} {}", "x".repeat(50_000))).await;
    }
    stop(start(&fixture, LOG_ONLY_OPTIONS).await).await;
    assert_eq!(listed(&fixture, "pairs", "ranges").len(), 2);

    // At this rate, the export takes over a minute.
    fixture.cluster.node(1).reconfigure("second_max = 0", "second_max = 65536");
    fixture.ok("node reload 1");
    let service =
        fixture.spawn("backup run ARCHIVE test/pairs --continuous --every 1s --poll-interval 100ms");
    wait_for_log(&service, "started a base", 1).await;
    archive(&fixture, "pairs", "put key during-base").await;
    stop(service).await;
    assert_eq!(listed(&fixture, "pairs", "bases").len(), 2, "the third base is unfinished");
    fixture.ok("backup verify ARCHIVE");
}

#[tokio::test(flavor = "multi_thread")]
async fn archiving_continues_across_plugin_upgrade_failover_and_quorum_loss_recovery() {
    let mut fixture = fixture(3, "").await;
    fixture.cluster.transfer_leadership("count", 3).await;
    // The archive has no catalog, so the new plugin can only be archived through the log.
    let service =
        fixture.spawn(&format!("backup run ARCHIVE test/count --poll-interval 100ms {LOG_ONLY_OPTIONS}"));
    wait_for_log(&service, "completed a backup", 1).await;
    let plugin = fs::read(component("second-counter")).expect("the plugin is built");
    fixture.cluster.upload_bytes(1, "test/counter@2", &plugin).await.expect("an upload");
    fixture.ok("group upgrade test/count test/counter@2 --timeout 60s");
    let upgraded = fixture.json("group history test/count")["upgrades"][0]["index"].take();
    fixture.cluster.node_mut(3).kill();
    archive(&fixture, "count", "add 1").await;
    assert_eq!((fixture.objects("/plugins/").len(), listed(&fixture, "count", "bases").len()), (2, 1));

    fixture.cluster.node_mut(2).kill();
    let options = format!(
        "--survivors 1 --i-know-that-data-may-be-lost --server {}",
        fixture.cluster.node(1).address()
    );
    let logs = format!("group logs test/unknown --server {}", fixture.cluster.node(1).address());
    wait::until("an unconfirmed catalog denies no group", async || {
        let error = fixture.run(&logs).stderr;
        if error.contains("NO_QUORUM") { Ok(()) } else { Err(error) }
    })
    .await;
    for group in ["quorate/catalog", "test/count"] {
        let warnings = wait::until("the group is recovered", async || {
            let output = fixture.run(&format!("group recover {group} {options}"));
            if output.code == 0 { Ok(output.stderr) } else { Err(output.stderr) }
        })
        .await;
        assert_eq!(warnings.contains("HTTP calls"), group == "test/count", "{warnings}");
    }
    archive(&fixture, "count", "add 2").await;
    stop(service).await;
    assert_eq!(fixture.json("backup list ARCHIVE")["groups"][1]["epoch"], 1);
    assert_eq!(fixture.ok("replay ARCHIVE test/count --query get"), "3");
    let earlier = fixture.run(&format!("replay ARCHIVE test/count --epoch 0 --from {upgraded}"));
    assert!(
        earlier.stderr.contains("before a recovery") && earlier.stderr.contains("--epoch 0"),
        "{earlier:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_deletes_old_base_backups_and_keeps_the_newest() {
    let fixture = fixture(1, "").await;
    let service = start(&fixture, "--every 1s --keep 1s").await;
    archive(&fixture, "pairs", "put key new").await;
    wait::until("the old base has expired", async || {
        let bases = listed(&fixture, "pairs", "bases");
        (bases.len() == 1).then_some(()).ok_or(format!("{bases:?}"))
    })
    .await;
    stop(service).await;
    assert!(!listed(&fixture, "count", "bases").is_empty(), "an idle group keeps its last base");
    assert_eq!(fixture.ok("replay ARCHIVE test/pairs --query 'get key'"), "new");
    fixture.ok("backup verify ARCHIVE");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_tenant_can_be_restored_using_timestamp_suggested_in_error_message() {
    let fixture = fixture(1, "").await;
    fixture.ok("tenant create test");
    submit(&fixture, "pairs", "put key kept").await;
    fixture.ok("backup create ARCHIVE --tenant test");
    fixture.ok("group delete test/count --purge");
    let service =
        fixture.spawn(&format!("backup run ARCHIVE --tenant test --poll-interval 5min {LOG_ONLY_OPTIONS}"));
    wait_for_log(&service, "completed a backup", 1).await;
    fixture.ok("tenant delete test --yes");
    stop(service).await;

    let refusal = fixture.fails("backup restore ARCHIVE --tenant test", "BACKUP_NOT_FOUND");
    let time = refusal.split_whitespace().skip_while(|word| *word != "--before").nth(1).expect("a time");
    fixture.fails(&format!("backup restore ARCHIVE --tenant test --at {time}"), "--before");
    let report = fixture.json(&format!("backup restore ARCHIVE --tenant test --before {time}"));
    assert!(report["warnings"].to_string().contains("test/count is omitted"), "{report}");
    assert_eq!(fixture.ok("query test/pairs 'get key'"), "kept");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_service_archives_newly_created_tokens_on_shutdown() {
    let (source, mut target) = (Fixture::start(1).await, Fixture::start(1).await);
    source.ok("token create first --role admin --out first.token");
    let service = start(&source, "--every 100years").await;
    source.ok("token create second --role admin --out second.token");
    stop(service).await;
    target.archive_arguments.clone_from(&source.archive_arguments);
    let report = target.json("backup restore ARCHIVE --cluster --tokens --admin-token-out admin.token");
    assert_eq!(report["tokens"]["count"], 2);
}
