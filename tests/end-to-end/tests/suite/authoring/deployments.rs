//! Tests that deployments, deletions and creations do not strand messages, and that plans foresee failures.

use super::applications::{FILE, assert_refused, plugin, run, save};
use quorate_client::ClientConfig;
use quorate_end_to_end::{Cluster, DevLoop, Settings, component, quorate_in, skip_if_unbuildable, wait};
use serde_json::{Value, json};
use std::{fs, net::TcpListener, path::Path, process::Command};

/// The sender's name sorts first.
const APPLICATION: &str = "tenant = 'shop'
plugins.payouts.component = 'payouts.wasm'
plugins.wallets.component = 'wallets.wasm'
groups.payouts.plugin = 'payouts'
groups.wallets.plugin = 'wallets'
";

fn write(directory: &Path, settings: &str, [payouts, wallets]: [&str; 2]) {
    save(directory, FILE, format!("{APPLICATION}{settings}"));
    save(directory, "payouts.wasm", plugin(payouts));
    save(directory, "wallets.wasm", plugin(wallets));
}

#[track_caller]
fn json(cluster: &Cluster, line: &str) -> Value {
    run(cluster, &format!("{line} --output json")).json()
}

async fn deployed(settings: &str, plugins: [&str; 2]) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    write(cluster.directory(), settings, plugins);
    json(&cluster, "deploy --yes");
    cluster
}

/// Opens an account in the bank `from`, and leaves a transfer to `to` in its outbox.
fn hold_transfer(cluster: &Cluster, from: &str, to: &str) {
    json(cluster, &format!("group outbox {from} --hold"));
    for command in ["open ada 100", &format!("transfer ada {to} ada 30")] {
        let output = cluster.quorate(&["submit", from, command]);
        assert_eq!(output.code, 0, "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_is_upgraded_only_after_every_range_of_its_receiver() {
    let settings =
        "plugins.wallets.stubs = ['wallets.ts']\ngroups.wallets.hashed = 3\ngroups.wallets.fixed = true";
    let cluster = deployed(settings, ["counter", "kv"]).await;
    let client = cluster.client(ClientConfig::default()).expect("a client");
    let upgrades = async |name: &str| client.describe_group(name).await.expect("a group").upgrades;

    write(cluster.directory(), settings, ["second-counter", "second-kv"]);
    let report = json(&cluster, "deploy --yes");
    let sender_asked_ms = upgrades("shop/payouts").await[0].asked_ms;
    let mut ranges = client.list_groups_and_ranges(Some("shop"), false).await.expect("a list");
    ranges.retain(|range| range.name.starts_with("shop/wallets:"));
    assert_eq!(ranges.len(), 3);
    for range in ranges {
        let outcome = upgrades(&range.name).await.remove(0).outcome.expect("an outcome");
        assert!(outcome.time_ms <= sender_asked_ms, "{} was upgraded after its sender", range.name);
    }
    assert_eq!(report["order"], json!(["shop/wallets", "shop/payouts"]));

    // `kv` cannot read the migrated state.
    write(cluster.directory(), settings, ["counter", "kv"]);
    assert_refused(&run(&cluster, "deploy --yes"), "the deployment stopped at shop/wallets");
    assert_eq!(upgrades("shop/payouts").await.len(), 1, "the sender stays as it is");

    let cycle =
        format!("{settings}\nplugins.payouts.sends_to = ['wallets']\nplugins.wallets.sends_to = ['payouts']");
    write(cluster.directory(), &cycle, ["counter", "kv"]);
    let plan = run(&cluster, "deploy --dry-run");
    assert!(plan.stdout.contains("warning: wallets sends to payouts, and a cycle"), "{plan:?}");
}

#[tokio::test]
async fn dev_deploys_receivers_first() {
    let root = tempfile::tempdir().expect("a directory");
    write(root.path(), "plugins.payouts.sends_to = ['wallets']", ["counter", "counter"]);
    let mut dev = DevLoop::start(root.path(), &[], &[]).await;
    assert_eq!(dev.expect_outcome("deployed").await["group"], "shop/wallets");
    assert_eq!(dev.expect_outcome("deployed").await["group"], "shop/payouts");
    dev.interrupt().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn receiver_loses_commands_only_after_its_pending_messages() {
    let cluster = deployed("", ["bank", "probe-rust"]).await;
    hold_transfer(&cluster, "shop/payouts", "wallets");
    // The message counts even if the sender no longer sends any.
    write(cluster.directory(), "plugins.payouts.sends_to = []", ["bank", "second-kv"]);
    let deploy = || run(&cluster, "deploy --yes --accept-differences");
    assert_refused(&deploy(), "shop/payouts has pending messages to shop/wallets");
    assert_eq!(json(&cluster, "group describe shop/wallets")["upgrades"], json!([]));

    json(&cluster, "group outbox shop/payouts --release");
    let resumed = deploy();
    assert_eq!(resumed.code, 0, "{resumed:?}");
    assert_eq!(json(&cluster, "group outbox shop/payouts")["backlogs"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manual_upgrade_warns_that_it_may_reject_pending_messages() {
    let cluster = deployed("", ["bank", "probe-rust"]).await;
    hold_transfer(&cluster, "shop/payouts", "wallets");
    json(&cluster, &format!("plugin upload shop/other@1 {}", component("second-kv").display()));
    let upgraded = run(&cluster, "group upgrade shop/wallets shop/other@1");
    assert!(
        upgraded.stderr.contains("1 pending message to shop/wallets, which shop/other@1 may reject"),
        "{upgraded:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_receiver_is_replaced_only_on_request() {
    let cluster = deployed("", ["bank", "bank"]).await;
    hold_transfer(&cluster, "shop/payouts", "wallets");
    hold_transfer(&cluster, "shop/wallets", "shop/payouts");
    let wallets = json(&cluster, "group describe shop/wallets");
    let deleted = run(&cluster, "group delete shop/wallets");
    let retained = format!("retained as shop/wallets~{}", wallets["id"]);
    assert_refused(&run(&cluster, "deploy --yes"), &retained);
    let create =
        |name: &str| format!("group create {name} --plugin {}", wallets["plugin"].as_str().expect("text"));
    assert_refused(&run(&cluster, &create("shop/wallets")), &retained);
    let outgoing = "shop/wallets has 1 pending message to shop/payouts";
    for text in [outgoing, "shop/payouts has 1 pending message to shop/wallets"] {
        assert!(deleted.stderr.contains(text), "{deleted:?}");
    }

    json(&cluster, "group undelete shop/wallets");
    json(&cluster, "group outbox shop/payouts --release");
    wait::until("the transfer is credited", async || {
        let account = run(&cluster, "query shop/wallets ada").stdout;
        if account.contains("100") { Ok(()) } else { Err(account) }
    })
    .await;

    json(&cluster, "group delete shop/payouts");
    json(&cluster, &format!("{} --recreate-deleted", create("shop/payouts")));
    json(&cluster, "group delete shop/payouts");
    let recreated = json(&cluster, "deploy --yes --recreate-deleted");
    assert_eq!(
        recreated["warnings"],
        json!([format!("{outgoing}, which the new, empty group will receive")])
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_names_a_node_that_is_down() {
    let mut cluster = Cluster::start().await;
    cluster.node_mut(3).kill();
    for address in &cluster.addresses()[..2] {
        wait::until("node 3 is unreachable", async || {
            let listed =
                quorate_in(cluster.directory(), address, &["node", "list", "--output=json"], "").json();
            if listed["nodes"][2]["reachable"] == false { Ok(()) } else { Err(listed.to_string()) }
        })
        .await;
    }
    write(cluster.directory(), "", ["counter", "counter"]);
    let refused = run(&cluster, "deploy --yes");
    assert_eq!(json(&cluster, "plugin list")["plugins"], json!([]), "{refused:?}");
    assert_refused(&refused, "node 3 is unreachable");

    write(
        cluster.directory(),
        "groups.payouts.replicas = 2\ngroups.wallets.replicas = 2",
        ["counter", "counter"],
    );
    let report = json(&cluster, "deploy --yes");
    assert_eq!(report["warnings"], json!(["node 3 is unreachable; the deployment proceeds without it"]));
}

#[test]
fn missing_typescript_stub_is_named_with_the_commands_that_generate_it() {
    if skip_if_unbuildable("js") {
        return;
    }
    let root = tempfile::tempdir().expect("a directory");
    let mut copy = Command::new("cp");
    copy.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/shop"));
    assert!(
        copy.args(["-RL", "orders", "stock", FILE]).arg(root.path()).status().expect("cp runs").success()
    );
    fs::remove_file(root.path().join("orders/stock.ts")).expect("removed");
    // The build fails before any request is made.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let output = quorate_in(root.path(), &address, &["deploy", "--dry-run"], "");
    assert_refused(&output, "the stub orders/stock.ts does not exist");
    assert_refused(&output, "`quorate plugin build stock --out stock.wasm`");
    assert_refused(&output, "`quorate client generate stock.wasm --for-plugin --out orders/stock.ts`");
}
