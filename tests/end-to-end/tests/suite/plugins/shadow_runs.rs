//! Tests of upgrade verification, which runs a new plugin version on a copy of the group before the group
//! switches to it.

use quorate_end_to_end::{Cluster, Output, Settings, component};
use std::fs;

const NEXT_PLUGIN: &str = "test/next@1";

/// Creates a group that runs `plugin`, and publishes `next` as `NEXT_PLUGIN`.
async fn create_group(cluster: &Cluster, plugin: &str, next: &str) {
    cluster.upload(plugin).await;
    let bytes = fs::read(component(next)).expect("the component can be read");
    cluster.upload_bytes(2, NEXT_PLUGIN, &bytes).await.expect("uploaded");
    cluster.create("group", plugin).await;
}

fn upgrade(cluster: &Cluster, extra_args: &[&str]) -> Output {
    let arguments = ["group", "upgrade", "test/group", NEXT_PLUGIN, "--timeout", "60s"];
    cluster.quorate(&[&arguments, extra_args].concat())
}

/// Returns the plugin version that the group currently runs.
fn current_plugin(cluster: &Cluster) -> String {
    let history = cluster.quorate(&["group", "history", "test/group", "--output", "json"]).json();
    history["plugin"].as_str().expect("a name").to_owned()
}

#[tokio::test]
async fn scenarios_without_faults() {
    // Only the leader takes requested snapshots, so it must stay the leader even on a busy machine.
    let configuration = "[timeouts]\nelection_ms = 5000\n".to_owned();
    let cluster = Cluster::start_with(Settings { configuration, ..Settings::default() }).await;
    cluster.run(store_machine_with_same_outcomes_is_verified_and_activated).await;
    cluster.run(memory_machine_with_same_outcomes_is_verified_and_activated).await;
    cluster.run(version_with_different_outcomes_needs_explicit_acceptance).await;
    cluster.run(upgrade_verification_detects_migration_that_traps).await;
}

async fn store_machine_with_same_outcomes_is_verified_and_activated(cluster: &Cluster) {
    check_same_outcomes(cluster, "kv", ["put a 1", "get a", "put b 2"]).await;
}

async fn memory_machine_with_same_outcomes_is_verified_and_activated(cluster: &Cluster) {
    check_same_outcomes(cluster, "counter", ["add 1", "subtract 1", "trap"]).await;
}

async fn check_same_outcomes(cluster: &Cluster, plugin: &str, commands: [&str; 3]) {
    create_group(cluster, plugin, &format!("second-{plugin}")).await;
    cluster.submit("group", commands[0]).await;
    let output = cluster.quorate(&["group", "snapshot", "test/group"]);
    assert_eq!(output.code, 0, "{output:?}");
    for command in commands {
        cluster.submit("group", command).await;
    }
    let verified = upgrade(cluster, &["--verify-only", "--output", "json"]);
    assert_eq!(verified.code, 0, "{verified:?}");
    let report = verified.json();
    assert_eq!(report["differing"], 0, "{report}");
    assert_eq!(report["activation_failure"], serde_json::Value::Null);
    assert!(report["commands"].as_u64() >= Some(3), "{report}");
    assert!(report["from_index"].as_u64() > Some(1), "from the snapshot: {report}");
    assert_eq!(current_plugin(cluster), format!("test/{plugin}@1"), "nothing was changed");

    let output = upgrade(cluster, &["--verify"]);
    assert_eq!(output.code, 0, "{output:?}");
    assert!(output.stdout.contains("0 differ"), "{output:?}");
    assert_eq!(current_plugin(cluster), NEXT_PLUGIN);
    cluster.assert_replicas_converge("group").await;
    // A replay cannot cross the upgrade. A memory machine took a snapshot at it, but a store machine needs a new one.
    if plugin == "kv" {
        let first = upgrade(cluster, &["--verify-only"]);
        assert!(first.code == 0 && first.stdout.contains("no outcomes were compared"), "{first:?}");
        cluster.submit("group", commands[0]).await;
        let second = upgrade(cluster, &["--verify-only", "--output", "json"]).json();
        assert_eq!((&second["commands"], &second["differing"]), (&1.into(), &0.into()), "{second}");
    }
}

async fn version_with_different_outcomes_needs_explicit_acceptance(cluster: &Cluster) {
    create_group(cluster, "counter", "second-counter").await;
    cluster.submit("group", "add 1").await;
    // The second version rejects this command with a different message.
    cluster.submit("group", "subtract 5").await;
    let differs = upgrade(cluster, &["--verify", "--output", "json"]);
    assert_eq!(differs.code, 1, "{differs:?}");
    assert!(differs.stderr.contains("UPGRADE_DIFFERS"), "{differs:?}");
    let report: serde_json::Value = serde_json::from_str(&differs.stdout).expect("the report");
    assert_eq!(report["differing"], 1, "{report}");
    let first = &report["differences"][0];
    assert_eq!((&first["command"], &first["ordinal"]), (&"subtract 5".into(), &0.into()), "{report}");
    assert_eq!(first["before"]["outcome"], "rejection", "{report}");
    assert_eq!(first["after"]["rejection"], "out of range", "{report}");
    assert_eq!(current_plugin(cluster), "test/counter@1");
    assert_eq!(cluster.query_reply("group", "get").await, "1");

    let accepted = upgrade(cluster, &["--verify", "--accept-differences"]);
    assert_eq!(accepted.code, 0, "{accepted:?}");
    assert!(accepted.stdout.contains("subtract 5"), "the difference is reported: {accepted:?}");
    assert_eq!(current_plugin(cluster), NEXT_PLUGIN);
}

async fn upgrade_verification_detects_migration_that_traps(cluster: &Cluster) {
    create_group(cluster, "kv", "second-kv").await;
    cluster.submit("group", "put trap-migrate yes").await;
    let output = cluster.quorate(&["group", "snapshot", "test/group"]);
    assert_eq!(output.code, 0, "{output:?}");
    let failed = upgrade(cluster, &["--verify", "--accept-differences"]);
    assert_eq!(failed.code, 1, "{failed:?}");
    assert!(failed.stderr.contains("UPGRADE_DIFFERS") && failed.stderr.contains("trapped"), "{failed:?}");
    let history = cluster.quorate(&["group", "history", "test/group", "--output", "json"]).json();
    assert_eq!(history["upgrades"].as_array().map(Vec::len), Some(0), "no upgrade was requested: {history}");

    // A failed upgrade must not hide an earlier change, which the replay cannot cross.
    let set =
        cluster.quorate(&["group", "set", "test/group", "--limit", "sessions_max=77", "--timeout=2min"]);
    assert_eq!(set.code, 0, "{set:?}");
    let failed = upgrade(cluster, &[]);
    assert!(failed.stderr.contains("UPGRADE_FAILED"), "{failed:?}");
    let current =
        cluster.quorate(&["group", "upgrade", "test/group", "test/kv@1", "--verify-only", "--timeout=2min"]);
    assert!(current.code == 0 && current.stdout.contains("no outcomes were compared"), "{current:?}");
}
