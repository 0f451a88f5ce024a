//! Tests that a restore returns the stored data with the settings of that time, even from a damaged, emptied
//! or full archive.

use super::{
    Fixture,
    run::{LOG_ONLY_OPTIONS, archive, start, stop, wait_for_log},
};
use quorate_client::{ClientConfig, reason};
use quorate_end_to_end::{component, report_skipped, wait};
use std::{
    fs,
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};
use tokio::time::sleep;

#[tokio::test(flavor = "multi_thread")]
async fn restore_applies_settings_changed_after_base_backup() {
    let fixture = Fixture::start(2).await;
    fixture.cluster.upload("counter").await;
    fixture.ok("group create test/count --plugin test/counter@1 --replicas 1");
    let service =
        fixture.spawn(&format!("backup run ARCHIVE test/count --poll-interval 100ms {LOG_ONLY_OPTIONS}"));
    wait_for_log(&service, "completed a backup", 1).await;
    let plugin = fs::read(component("second-counter")).expect("the plugin is built");
    fixture.cluster.upload_bytes(1, "test/counter@2", &plugin).await.expect("an upload");
    fixture.ok("group upgrade test/count test/counter@2 --timeout 60s");
    fixture.ok("group members set test/count --voters 1,2 --timeout 60s");
    fixture.ok("group placement test/count --lead zone=a");
    stop(service).await;

    let report = fixture.json("backup restore ARCHIVE test/count --replace");
    assert_eq!(report["groups"][0]["replicas"], 2, "{report}");
    let client = fixture.cluster.client(ClientConfig::default()).expect("a client");
    let group = client.describe_group("test/count").await.expect("a response").group.expect("a group");
    let placement = group.placement.expect("preferences");
    assert_eq!((placement.lead.as_str(), placement.pinned), ("zone=a", true));
    client.rollback_group("test/count").await.expect("an earlier version");
    let upgrades = client.describe_group("test/count").await.expect("a response").upgrades;
    assert_eq!(upgrades.last().expect("the rollback").to, "test/counter@1");
}

#[tokio::test]
async fn an_empty_cluster_is_restored_with_its_settings() {
    let (source, mut target) = (Fixture::start(1).await, Fixture::start(1).await);
    for line in
        ["cluster delete-retention 3d", "placement set --moves-max 16", "backup create ARCHIVE --cluster"]
    {
        source.ok(line);
    }
    target.archive_arguments.clone_from(&source.archive_arguments);
    target.ok("backup restore ARCHIVE --cluster");
    let client = target.cluster.client(ClientConfig::default()).expect("a client");
    assert_eq!(client.delete_retention(None).await.expect("a period"), Duration::from_secs(3 * 86_400));
    let status = client.list_nodes().await.expect("a list").placement.expect("a driver");
    assert_eq!(status.settings.expect("settings").moves_max, Some(16));
}

#[tokio::test]
async fn cluster_restore_picks_current_group_for_reused_name() {
    let (source, mut target) = (Fixture::start(1).await.with_groups().await, Fixture::start(1).await);
    for line in [
        "submit test/count 'add 666'",
        "backup create ARCHIVE --cluster",
        "group delete test/count",
        "group create test/count --plugin test/counter@1",
        "submit test/count 'add 7'",
        "backup create ARCHIVE test/count",
    ] {
        source.ok(line);
    }
    target.archive_arguments.clone_from(&source.archive_arguments);
    target.ok("backup restore ARCHIVE --cluster --timeout 2m");
    assert_eq!(target.ok("query test/count get"), "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_can_target_time_in_idle_period_and_skips_corrupt_base_backup() {
    let fixture = Fixture::start(1).await.with_groups().await;
    let service = start(&fixture, LOG_ONLY_OPTIONS).await;
    archive(&fixture, "pairs", "put color red").await;
    sleep(Duration::from_secs(1)).await;
    let now = Command::new("date").args(["-u", "+%FT%T.%3NZ"]).output().expect("date runs").stdout;
    let (now, started) = (String::from_utf8_lossy(now.trim_ascii()).into_owned(), Instant::now());
    while fixture.run(&format!("backup restore ARCHIVE test/pairs --at {now} --as test/idle")).code != 0 {
        assert!(started.elapsed() < Duration::from_secs(30), "{now} is not restorable");
        sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(fixture.ok("query test/idle 'get color'"), "red");

    let before = fixture.objects("/groups/pairs/");
    fixture.ok("backup create ARCHIVE test/pairs --full");
    stop(service).await;
    for (kind, copy) in [("chunks", "test/first"), ("base", "test/second")] {
        let mut added = fixture.objects("/groups/pairs/");
        added.retain(|file| {
            !before.contains(file) && file.parent().is_some_and(|parent| parent.ends_with(kind))
        });
        fs::write(added.first().expect("a new object"), "damage").expect("a writable archive");
        let report = fixture.json(&format!("backup restore ARCHIVE test/pairs --as {copy}"));
        assert!(report["groups"][0]["warnings"].to_string().contains("older base"), "{report}");
        assert_eq!(fixture.ok(&format!("query {copy} 'get color'")), "red");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_archive_is_filled_again() {
    let fixture = Fixture::start(1).await.with_groups().await;
    fixture.ok("submit test/count 'add 7'");
    let service = start(&fixture, "--continuous --every 1s").await;
    fs::rename(fixture.archive(), fixture.path("moved")).expect("a rename");
    wait::until("the idle group and the catalog are archived again", async || {
        let answer = fixture.run("replay ARCHIVE test/count --query get");
        let has_catalog = !fixture.objects("/tenants/test/catalog/").is_empty();
        (answer.stdout.trim() == "7" && has_catalog).then_some(()).ok_or_else(|| service.log())
    })
    .await;
    stop(service).await;
}

/// A small file system, which is unmounted on drop.
struct Volume(PathBuf);

impl Volume {
    fn mount(path: PathBuf) -> Option<Self> {
        fs::create_dir(&path).expect("a directory");
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=8m", "tmpfs"]).arg(&path).output();
        mounted.is_ok_and(|output| output.status.success()).then(|| Self(path))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// Takes two more backups of `test/pairs`, and waits until both are over a second old.
async fn back_up_twice(fixture: &Fixture) {
    for letter in ["a", "b"] {
        fixture.cluster.submit("pairs", &format!("put key {}", letter.repeat(50_000))).await;
        fixture.ok("backup create ARCHIVE --cluster --full");
    }
    sleep(Duration::from_millis(1_100)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_frees_space_even_in_full_archive() {
    let fixture = Fixture::start(1).await.with_groups().await;
    let volume = Volume::mount(fixture.archive());
    fixture.fails("backup prune ARCHIVE --cluster --keep 1s", reason::BACKUP_NOT_FOUND);
    back_up_twice(&fixture).await;
    let chunks = fixture.objects("/chunks/").len();
    fixture.ok("backup prune ARCHIVE --cluster --keep 1s --immediate");
    assert_eq!([fixture.objects("/base/").len(), fixture.objects("/chunks/").len()], [2, chunks / 2]);
    fixture.ok("backup verify ARCHIVE");
    if volume.is_none() {
        return report_skipped("a full archive", "this user may not mount a file system");
    }

    stop(start(&fixture, "--every 100years --keep 30d").await).await;
    back_up_twice(&fixture).await;
    assert!(fs::write(fixture.archive().join("filler"), vec![1; 8 << 20]).is_err());
    stop(start(&fixture, "--every 100years --keep 1s").await).await;
    assert_eq!(fixture.objects("/base/").len(), 2);
    fixture.ok("backup verify ARCHIVE");
}

#[test]
fn docker_image_and_debian_package_include_ca_certificates() {
    let image = include_str!("../../../../../Dockerfile").rsplit("\nFROM ").next().expect("a stage");
    let package = include_str!("../../../../../packaging/debian/control");
    let depends = package.lines().find(|line| line.starts_with("Depends:")).expect("dependencies");
    assert!(image.contains("ca-certificates") && depends.contains("ca-certificates"));
}
