//! Tests of restoring a cluster or a tenant into another cluster.

use super::Fixture;
use quorate_client::{ClientConfig, reason};
use serde_json::json;
use std::{fs, os::unix::fs::PermissionsExt};

const RESTORE_COMMAND: &str = "backup restore ARCHIVE --cluster --tokens --admin-token-out admin.token";

#[tokio::test]
async fn cluster_restore_includes_tenants_and_tokens_and_can_resume_after_partial_run() {
    let source = Fixture::start(1).await.with_groups().await;
    for line in [
        "submit test/pairs 'put color red'",
        "submit test/count 'add 7'",
        "group pause test/count",
        "group create test/deleted --plugin test/kv@1",
        "group delete test/deleted",
        "tenant create test",
        "tenant share test",
        "tenant quota test --groups 1",
        "tenant create acme",
        "group create acme/orders --plugin test/kv@1",
        "submit acme/orders 'put order 1'",
        "tenant pause acme",
        "token create root --role admin --out root.token",
        "token create ada --tenant acme --role publish --out ada.token",
        "cluster secure --quiet 0s --token-file root.token",
        "backup create ARCHIVE --cluster --token-file root.token",
    ] {
        source.ok(line);
    }
    let mut target = Fixture::start(1).await;
    target.archive_arguments.clone_from(&source.archive_arguments);
    let client = target.cluster.client(ClientConfig::default()).expect("a client");

    // A conflict is found before anything changes.
    target.cluster.upload("kv").await;
    target.ok("group create acme/orders --plugin test/kv@1");
    target.fails(RESTORE_COMMAND, reason::NAME_TAKEN);
    assert_eq!(client.list_tenants(None).await.expect("a list"), []);
    assert_eq!(client.list_groups(None).await.expect("a list").len(), 1);
    assert!(!target.path("admin.token").exists());

    // A killed restore leaves this file behind.
    fs::write(target.path("admin.token"), "").expect("a writable directory");
    let partial = target.run(&format!("{RESTORE_COMMAND} --partial"));
    assert!(partial.code == 1 && partial.stderr.contains(reason::RESTORE_INCOMPLETE), "{partial:?}");
    let secret = fs::read_to_string(target.path("admin.token")).expect("the admin token");
    assert!(!format!("{partial:?}").contains(secret.trim()));
    assert_eq!(fs::metadata(target.path("admin.token")).expect("a file").permissions().mode() & 0o777, 0o600);
    assert_eq!(target.ok("submit test/pairs 'swap color blue'"), "red");

    let resumed = target.json(&format!("{RESTORE_COMMAND} --replace"));
    assert_eq!(resumed["skipped"], json!(["test/count", "test/pairs"]));
    assert_eq!(resumed["groups"][0]["plugin"], "test/kv@1");
    assert_eq!(target.ok("query test/pairs 'get color'"), "blue");
    assert_eq!(client.list_tokens(None).await.expect("a list").len(), 3);
    target.fails("group describe test/deleted", reason::GROUP_NOT_FOUND);
    target.fails("group create test/third --plugin test/kv@1", reason::QUOTA_EXCEEDED);
    for (query, resume, reply) in [
        ("query test/count get", "group resume test/count", "7"),
        ("query acme/orders 'get order'", "tenant resume acme", "1"),
    ] {
        target.fails(query, reason::PAUSED);
        target.ok(resume);
        assert_eq!(target.ok(query), reply);
    }

    let advice = partial.stderr.split('`').find(|part| part.starts_with("quorate cluster secure"));
    target.ok(advice.expect("a command that requires tokens").trim_start_matches("quorate "));
    target.fails("query acme/orders 'get order'", reason::TOKEN_MISSING);

    // A restored token lets its tenant restore its own groups, and no others.
    fs::copy(source.path("ada.token"), target.path("ada.token")).expect("a token file");
    for scope in ["--cluster", "--tenant test", "test/pairs --replace"] {
        target.fails(
            &format!("backup restore ARCHIVE {scope} --token-file ada.token"),
            reason::PERMISSION_DENIED,
        );
    }
    target.ok("group delete acme/orders --token-file ada.token");
    target.ok("backup restore ARCHIVE --tenant acme --token-file ada.token");
    assert_eq!(target.ok("query acme/orders 'get order' --token-file ada.token"), "1");
}
