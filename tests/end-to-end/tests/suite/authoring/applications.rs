//! Tests of `quorate deploy` and `quorate dev` with an application file of prebuilt components.

use crate::webhooks::{OLD_SECRET, Receiver};
use quorate_client::Outcome;
use quorate_end_to_end::{Cluster, DevLoop, Output, Settings, component, quorate_in, wait};
use serde_json::{Value, json};
use std::{fs, path::Path};

pub(super) const FILE: &str = "quorate-app.toml";
const APPLICATION: &str = r#"
tenant = "shop"
plugins.counter.component = "counter.wasm"
plugins.kv.component = "kv.wasm"

[groups.visits]
plugin = "counter"
replicas = 1
limits = { timers_max = 100 }

[groups.users]
plugin = "kv"
hashed = 2
fixed = true
keep_events = { for = "1h" }
consumers = ["billing"]
"#;

/// Replaces a file atomically, so that `quorate dev` never reads a part of it.
pub(super) fn save(directory: &Path, name: &str, contents: impl AsRef<[u8]>) {
    fs::write(directory.join("saving.tmp"), contents).expect("written");
    fs::rename(directory.join("saving.tmp"), directory.join(name)).expect("renamed");
}

pub(super) fn plugin(name: &str) -> Vec<u8> {
    fs::read(component(name)).expect("a component")
}

fn write_application(directory: &Path) {
    save(directory, FILE, APPLICATION);
    save(directory, "counter.wasm", plugin("counter"));
    save(directory, "kv.wasm", plugin("kv"));
}

pub(super) fn run(cluster: &Cluster, line: &str) -> Output {
    let arguments: Vec<_> = line.split(' ').collect();
    quorate_in(cluster.directory(), &cluster.addresses().join(","), &arguments, "y\n")
}

#[track_caller]
pub(super) fn assert_refused(output: &Output, text: &str) {
    assert!(output.code == 1 && output.stderr.contains(text), "{text}: {output:?}");
}

/// Returns the actions for the first group of the plugin at `index`.
fn actions(report: &Value, index: usize) -> Vec<&str> {
    let steps = report["plugins"][index]["groups"][0]["steps"].as_array().expect("a list");
    steps.iter().map(|step| step["action"].as_str().expect("an action")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deploy_applies_only_confirmed_plans_and_a_second_run_changes_nothing() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let directory = cluster.directory();
    let deploy = || run(&cluster, "deploy --yes --output json").json();
    write_application(directory);
    let planned = run(&cluster, "deploy --dry-run --tenant staging");
    assert!(planned.code == 0 && planned.stdout.contains("staging/users: create with"), "{planned:?}");
    assert_refused(&run(&cluster, "deploy"), "--yes");
    assert_eq!(run(&cluster, "plugin list --output json").json()["plugins"], json!([]));

    let created = deploy();
    assert_eq!(created["applied"], true);
    assert_eq!(actions(&created, 1), ["create", "create_consumer"]);
    assert_eq!(cluster.quorate(&["submit", "shop/visits", "add 3"]).stdout.trim(), "3");
    assert_eq!(run(&cluster, "deploy").stdout, "shop/visits: unchanged\nshop/users: unchanged\n");
    save(directory, FILE, format!("gateway = 'missing.toml'{APPLICATION}"));
    assert!(run(&cluster, "deploy").stdout.contains("missing.toml: not deployed"));

    // The last plugin's error must prevent the first plugin's upload.
    save(directory, "counter.wasm", plugin("second-counter"));
    save(directory, FILE, APPLICATION.replace("hashed = 2", "ordered = true"));
    assert_refused(&run(&cluster, "deploy --yes"), "RESHARDING_REFUSED");
    assert_eq!(
        run(&cluster, "plugin list --output json").json()["plugins"].as_array().map(Vec::len),
        Some(2)
    );

    assert_eq!(run(&cluster, "group pause shop/visits").code, 0);
    let edited =
        APPLICATION.replace("100", "50").replace("1h", "2h").replace("fixed = true", "fixed = false");
    save(directory, FILE, edited);
    let changed = deploy();
    assert_eq!(actions(&changed, 0), ["upgrade", "set_limits"]);
    assert_eq!(actions(&changed, 1), ["set_limits", "set_sharding"]);
    assert!(changed["plugins"][1]["upload"].is_null(), "{changed}");
    assert_eq!(deploy()["has_changes"], false);
    assert_refused(&run(&cluster, "query shop/visits get"), "PAUSED");
    assert_eq!(run(&cluster, "group resume shop/visits").code, 0);
    assert_eq!(run(&cluster, "query shop/visits get").stdout.trim(), "3");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deploy_refuses_breaking_changes_of_a_typed_plugin_unless_they_are_accepted() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let directory = cluster.directory();
    save(
        directory,
        FILE,
        "tenant = 'shop'\nplugins.tally.component = 'a.wasm'\ngroups.tally.plugin = 'tally'",
    );
    save(directory, "a.wasm", plugin("probe-rust"));
    assert_eq!(run(&cluster, "deploy --yes").code, 0);

    save(directory, "a.wasm", plugin("kv"));
    assert_refused(&run(&cluster, "deploy --yes"), "is no longer typed");
    let accepted = run(&cluster, "deploy --dry-run --accept-differences --output json").json();
    assert_eq!(actions(&accepted, 0), ["upgrade"]);
}

#[tokio::test]
async fn dev_runs_all_groups_and_applies_saves_while_one_plugin_is_broken() {
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path();
    write_application(directory);
    save(directory, "counter.wasm", "not a component");
    let mut dev = DevLoop::start(directory, &[], &[]).await;
    assert_eq!(dev.expect_outcome("failed").await["name"], "shop/counter");
    assert_eq!(dev.expect_outcome("deployed").await["changes"], json!(["create consumer billing"]));
    assert_eq!(dev.client.list_ranges("shop/users", false).await.expect("ranges").ranges.len(), 2);

    save(directory, "counter.wasm", plugin("counter"));
    assert_eq!(dev.expect_outcome("deployed").await["action"], "created");
    dev.client.submit("shop/visits", "add 3").await.expect("the group runs");

    save(directory, FILE, APPLICATION.replace("fixed", "fixd"));
    let failed = dev.expect_outcome("failed").await;
    assert!(failed["error"].to_string().contains("quorate-app.toml:14:"), "{failed}");
    save(directory, "counter.wasm", plugin("second-counter"));
    assert_eq!(dev.expect_outcome("deployed").await["plugin"], "shop/counter@dev-2");

    save(directory, FILE, APPLICATION.replace("100", "200"));
    let changed = dev.expect_outcome("deployed").await;
    assert_eq!(changed["action"], "changed");
    assert_eq!(changed["changes"], json!(["change timers_max from 100 to 200"]));
    assert_eq!(dev.expect_outcome("deployed").await["action"], "unchanged");
    let outcome = dev.client.submit("shop/visits", "add 1").await.expect("the group runs").outcome;
    assert!(matches!(&outcome, Outcome::Reply(reply) if reply == "4"), "{outcome:?}");
    assert_gateway_follows_its_files(&mut dev, directory).await;
    dev.interrupt().await;
}

/// Adds a webhook to the running application.
async fn assert_gateway_follows_its_files(dev: &mut DevLoop, directory: &Path) {
    let receiver = Receiver::start().await;
    let application = format!("gateway = 'gateway.toml'{APPLICATION}");
    save(directory, FILE, &application);
    assert_eq!(dev.expect_gateway("gateway_failed").await["running"], false);

    let webhook = format!(
        "[[webhook]]\nname = 'audit'\ngroup = 'shop/settings'\nurl = '{}'\ntimeout = '5min'\n\
         secrets = [{{ file = 'audit.secret' }}]\n",
        receiver.url()
    );
    save(directory, "audit.secret", OLD_SECRET);
    save(directory, "gateway.toml", webhook);
    let started = dev.expect_gateway("gateway").await;
    assert!(started["warnings"].to_string().contains("the group shop/settings"), "{started}");

    let group = "[groups.settings]\nplugin = 'kv'\nkeep_events.for = '1h'\nconsumers = ['audit']\n";
    save(directory, FILE, application + group);
    assert_eq!(dev.expect_gateway("gateway").await["warnings"], json!([]));
    save(directory, "gateway.toml", "invalid");
    assert_eq!(dev.expect_gateway("gateway_failed").await["running"], true);

    dev.client.submit("shop/settings", "put color red").await.expect("the group runs");
    receiver.answer("500 Internal Server Error").await;
    assert_eq!(receiver.answer("200 OK").await.message()["data"], "color");
    wait::until("the failure is logged", async || {
        let log = dev.log();
        if log.contains("status 500") { Ok(()) } else { Err(log) }
    })
    .await;
}
