//! Tests of `quorate backup create`.

use super::Fixture;
use quorate_end_to_end::wait;
use serde_json::{Value, json};
use std::fs;

fn column(report: &Value, list: &str, field: &str) -> Value {
    report[list].as_array().expect("a list").iter().map(|row| row[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_skip_unchanged_groups_and_survive_failed_nodes() {
    let mut fixture = Fixture::start(3).await.with_groups().await;
    fixture.cluster.create_on("single", "counter", &[3]).await;
    fixture.cluster.upload("greeter").await;
    fixture.cluster.transfer_leadership("count", 1).await;
    fixture.cluster.submit_reply("count", "add 3").await;
    fixture.cluster.submit_reply("pairs", "put color blue").await;
    fixture.fails("backup create ARCHIVE test/missing", "GROUP_NOT_FOUND");
    fixture.fails("backup create ARCHIVE --tenant missing", "TENANT_NOT_FOUND");

    let first = fixture.json("backup create ARCHIVE --cluster");
    assert_eq!(column(&first, "groups", "name"), json!(["test/count", "test/pairs", "test/single"]));
    assert_ne!(first["groups"][0]["node"], 1, "a follower serves the export");
    assert_eq!(fixture.objects("/plugins/").len(), 3, "including the plugin that no group runs");
    // An election adds an entry, and so counts as a change.
    wait::until("all groups are unchanged", async || {
        let bases = fixture.objects("/base/");
        let statuses = column(&fixture.json("backup create ARCHIVE --tenant test"), "groups", "status");
        let is_skipped = statuses == json!(["unchanged", "unchanged", "unchanged"]);
        (is_skipped && fixture.objects("/base/") == bases).then_some(()).ok_or(statuses.to_string())
    })
    .await;
    let chunks = fixture.objects("/chunks/").len();
    fixture.ok("backup create ARCHIVE test/pairs --full");
    assert!(fixture.objects("/chunks/").len() > chunks);

    fixture.cluster.node_mut(3).kill();
    fixture.cluster.submit_reply("count", "add 4").await;
    let partial = fixture.run("backup create ARCHIVE --cluster --output json");
    assert!(partial.code == 1 && partial.stderr.contains("BACKUP_INCOMPLETE"), "{partial:?}");
    let partial: Value = serde_json::from_str(&partial.stdout).expect("JSON");
    assert_eq!(column(&partial, "failed", "name"), json!(["test/single"]));
    assert_eq!(partial["groups"][0]["status"], "archived");
    assert_eq!(partial["catalog"]["plugins"], 3);

    fixture.cluster.submit_reply("count", "add 5").await;
    fixture.cluster.assert_replicas_converge_on("count", &[1, 2]).await;
    fixture.cluster.node_mut(2).kill();
    let survivor = fixture.cluster.node(1).address();
    fixture.fails(&format!("backup create ARCHIVE test/count --timeout 1s --server {survivor}"), "--local");
    fixture.ok("backup create ARCHIVE test/count --local");
    assert_eq!(fixture.ok("replay ARCHIVE test/count --query get"), "12");
    fixture.ok("backup verify ARCHIVE");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_an_unchanged_group_replaces_damaged_objects() {
    let fixture = Fixture::start(1).await.with_groups().await;
    fixture.ok("submit test/pairs 'put color blue'");
    let back_up = |options: &str| {
        fixture.ok(&format!("backup create ARCHIVE test/pairs {options}"));
        assert_eq!(fixture.ok("replay ARCHIVE test/pairs --query 'get color'"), "blue");
    };
    back_up("");
    for kind in ["/plugins/", "/chunks/"] {
        let objects = fixture.objects(kind);
        fs::remove_file(&objects[0]).expect("a writable archive");
        back_up("");
        assert_eq!(fixture.objects(kind).len(), objects.len(), "{kind}");
    }
    let plugin = fixture.objects("/plugins/").remove(0);
    fs::write(&plugin, "corrupt").expect("a writable archive");
    back_up("--full");
    assert_ne!(fs::read(&plugin).expect("a plugin"), b"corrupt");
}
