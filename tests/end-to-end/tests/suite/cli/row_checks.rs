//! Tests that no command changes a group's version in a way that silently loses rows.

use super::typed_commands::{assert_output, run};
use quorate_client::ClientConfig;
use quorate_end_to_end::{Cluster, DevLoop, Settings, component};
use quorate_guests::typed_store::{
    described_editor, edit, fill_orders, integer, order_key, route_prefix, text,
};
use serde_json::{Value, json};
use std::fs;

/// Returns a version with the probe's methods and tables, except for `changes`.
fn version(state_version: u32, changes: impl FnOnce(&mut Value)) -> Vec<u8> {
    let mut description: Value =
        serde_json::from_str(include_str!("../../../../typed/probe.json")).expect("JSON");
    description["stateVersion"] = state_version.into();
    changes(&mut description["tables"]);
    described_editor(state_version, &description.to_string())
}

/// A version before the probe, whose migration converts only the table `rows`.
fn predecessor() -> Vec<u8> {
    version(0, |tables| {
        tables["orders"] = json!({"key": {"type": "integer"}, "row": {}});
        tables["drafts"] = tables["orders"].clone();
    })
}

fn draft(route: &[u8], row: &[u8]) -> Vec<u8> {
    edit(&[route_prefix(route), vec![1], text(b"drafts"), integer(1)].concat(), row)
}

const FORGOTTEN: &str = r#"table orders, key 999 under the routing key "zoë": row.total is missing (1 row)"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_deploy_and_rollback_name_the_rows_that_they_would_lose() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let write =
        |name: &str, content: &[u8]| fs::write(cluster.directory().join(name), content).expect("written");
    let application = "tenant = 'a'\n[plugins.shop]\ncomponent = 'shop.wasm'\n[groups.shop]\nplugin = 'shop'\nordered = true\nsplit_at = ['m']";
    write("quorate-app.toml", application.as_bytes());
    write("shop.wasm", &predecessor());
    run(&cluster, "deploy --yes");
    let shop = cluster.client(ClientConfig::default()).expect("a client").group("a/shop");
    let submit = async |route: &'static str, command: Vec<u8>| {
        shop.for_key(route).submit(command).await.expect("applied");
    };
    submit("ada", draft(b"ada", b"{}")).await;
    submit("zoë", draft("zoë".as_bytes(), b"{}")).await;
    submit("zoë", fill_orders("zoë".as_bytes(), 0..600)).await;
    submit("zoë", edit(&order_key("zoë".as_bytes(), 999), br#"{"status":"open"}"#)).await;

    write("shop.wasm", &fs::read(component("probe-rust")).expect("the probe"));
    run(&cluster, "plugin upload a/shop@2 shop.wasm");
    for line in ["group upgrade a/shop a/shop@2", "deploy --yes"] {
        let refused = assert_output(&cluster, line, 1, FORGOTTEN).stderr;
        let left_behind = r#"table drafts, key 1 under the routing key "ada": it is in a table that the new version lacks (2 rows)"#;
        assert!(refused.contains(left_behind) && refused.contains("UPGRADE_DIFFERS"), "{refused}");
    }
    assert_output(&cluster, "group upgrade a/shop a/shop@2 --verify-only", 1, FORGOTTEN);
    // Without commands to replay, only the rows differ.
    run(&cluster, "group snapshot a/shop");
    assert_output(&cluster, "group upgrade a/shop a/shop@2 --verify", 1, FORGOTTEN);
    assert_output(&cluster, "group upgrade a/shop a/shop@2 --verify-only --accept-differences", 0, FORGOTTEN);

    run(&cluster, "group set a/shop --limit fuel_per_migration=10000");
    let exhausted =
        assert_output(&cluster, "group upgrade a/shop a/shop@2", 1, "--limit fuel_per_migration=");
    assert!(exhausted.stderr.contains("UPGRADE_FAILED"), "{exhausted:?}");
    // A deployment checks the rows under the limit that it raises.
    write("quorate-app.toml", format!("{application}\nlimits.fuel_per_migration = 9000000000").as_bytes());
    assert_output(&cluster, "deploy --yes", 1, FORGOTTEN);

    let foreign = order_key("zoë".as_bytes(), 1);
    submit("ada", edit(&foreign, b"{}")).await;
    assert_output(&cluster, "deploy --yes", 1, "has the routing key of another range");
    submit("ada", edit(&foreign, b"")).await;

    submit("ada", draft(b"ada", b"")).await;
    submit("zoë", [draft("zoë".as_bytes(), b""), edit(&order_key("zoë".as_bytes(), 999), b"")].concat())
        .await;
    assert!(!run(&cluster, "deploy --yes").stderr.contains("table "));

    write(
        "loose.wasm",
        &version(1, |tables| tables["orders"] = json!({"key": {"type": "integer"}, "row": {}})),
    );
    run(&cluster, "plugin upload a/shop@3 loose.wasm");
    run(&cluster, "group upgrade a/shop a/shop@3");
    let key = order_key("zoë".as_bytes(), 999);
    submit("zoë", edit(&key, br#"{"status":"open"}"#)).await;
    assert_output(&cluster, "group rollback a/shop", 1, FORGOTTEN);
    submit("zoë", edit(&key, br#"{"status":"open","total":"1","paid":true,"note":"new"}"#)).await;
    assert_output(&cluster, "group rollback a/shop", 0, "row.note is unknown to the other version");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dev_keeps_the_old_version_if_a_migration_misses_rows() {
    let directory = tempfile::tempdir().expect("a directory");
    let write = |name: &str, content: &[u8]| {
        fs::write(directory.path().join("saved~"), content).expect("written");
        fs::rename(directory.path().join("saved~"), directory.path().join(name)).expect("renamed");
    };
    write(
        "quorate-app.toml",
        b"tenant = 'a'\n[plugins.shop]\ncomponent = 'shop.wasm'\n[groups.shop]\nplugin = 'shop'",
    );
    write("shop.wasm", &predecessor());
    let mut dev = DevLoop::start(directory.path(), &[], &[]).await;
    dev.expect_outcome("deployed").await;
    let row = edit(&order_key("zoë".as_bytes(), 999), br#"{"status":"open"}"#);
    dev.client.submit("a/shop", row).await.expect("applied");

    write("shop.wasm", &version(1, |_| {}));
    let failed = dev.expect_outcome("failed").await;
    assert_eq!([&failed["error"]["cause"], &failed["running"]], [FORGOTTEN, "a/shop@dev-1"]);
    dev.interrupt().await;
}
