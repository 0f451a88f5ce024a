//! Checks the fields of the commands' JSON output, which programs depend on. Each command runs as a process,
//! against a released cluster's data directories or a new cluster. Each field's path, and the type of its
//! value, is recorded as a line (a "fact") in a list under `released/`, and must not disappear.

mod since_0_4;

use crate::data::{ADDRESSES, Expected, Release, ReleasedCluster};
use quorate_compatibility::assert_still_offered;
use quorate_end_to_end::{Cluster, Output, Settings, binary, component, quorate_in, wait};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    time::Duration,
};

/// The standard input of every command: plugin commands, one per line. Only `submit --lines -` reads it.
const INPUT: &str = "time\nreject\ntrap\n";

/// The commands to run in order while all three nodes are up, each with its expected exit code. `SCRIPT` and
/// `SDK` stand for paths in the checkout. Leadership is transferred to node 1, so that `group rebalance` has
/// work to do.
const COMMANDS_WITH_ALL_NODES: &[(i32, &str)] = &[
    (0, "plugin new my-words --sdk SDK"),
    (0, "plugin build my-words"),
    (0, "plugin check plugins/faulty.wasm"),
    (0, "plugin test plugins/faulty.wasm SCRIPT"),
    (0, "plugin upload later/faulty@1 plugins/faulty.wasm"),
    (0, "plugin upload later/faulty@2 plugins/counter.wasm"),
    (0, "plugin list"),
    (0, "node list"),
    (0, "node status"),
    (0, "node activate 3"),
    (0, "group create later/faulty --plugin later/faulty@1"),
    (0, "group list"),
    (0, "group describe demo/upgraded"),
    (0, "group describe demo/timers"),
    (0, "group describe demo/frozen"),
    (0, "group history demo/kv-upgraded"),
    (0, "group snapshot demo/kv"),
    (0, "group priority demo/kv --node 2 --priority 90"),
    (0, "group checkpoints demo/counter background"),
    (0, "group unfreeze demo/frozen"),
    (0, "group poison demo/frozen --freeze-after 1"),
    (5, "submit demo/frozen trap"),
    (1, "submit demo/frozen time"),
    (1, "submit demo/frozen --lines - --replies"),
    (0, "submit later/faulty time"),
    (0, "submit later/faulty time --once"),
    (3, "submit later/faulty reject"),
    (5, "submit later/faulty trap"),
    (5, "submit later/faulty --lines -"),
    (5, "submit later/faulty --lines - --replies"),
    (0, "query later/faulty get"),
    (3, "query later/faulty other"),
    (1, "query later/none get"),
    (0, "group transfer demo/kv --to 1"),
    (0, "group transfer demo/queue --to 1"),
    (0, "group transfer demo/locks --to 1"),
    (0, "group transfer demo/counter --to 1"),
    (0, "group transfer demo/timers --to 1"),
    (0, "group transfer demo/upgraded --to 1"),
    (0, "group rebalance"),
    // A different plugin gives different answers, or rejects the state.
    (0, "group upgrade demo/kv demo/lock@1 --verify-only --accept-differences"),
    (1, "group upgrade later/faulty later/faulty@2 --verify-only"),
    (1, "group upgrade later/faulty later/faulty@2"),
    (0, "group history later/faulty"),
    (0, "group upgrade demo/unused demo/kv@3"),
    (0, "group rollback demo/unused"),
    (0, "group members remove later/faulty --node 3"),
    (0, "group members add later/faulty --node 3 --learner"),
    (0, "group members promote later/faulty --node 3"),
    (0, "group members set later/faulty --voters 1,2"),
    (0, "group members list later/faulty"),
    (1, "node drain 2 --dry-run"),
    (0, "group delete demo/unused"),
];

/// The commands to run while node 3 is down, so that a membership change stays in progress.
const COMMANDS_WITH_TWO_NODES: &[(i32, &str)] = &[
    (0, "group members add later/faulty --node 3 --no-wait"),
    (0, "group members list later/faulty"),
    (0, "group describe later/faulty"),
];

/// The commands to run while only node 1 is up.
const COMMANDS_WITH_ONE_NODE: &[(i32, &str)] = &[
    (1, "node status"),
    (0, "group recover quorate/catalog --survivors 1 --i-know-that-data-may-be-lost"),
    (0, "group recover --all --survivors 1 --i-know-that-data-may-be-lost"),
];

/// The commands that 0.2.0 added, for a new cluster of one node that a second node has joined.
const COMMANDS_SINCE_0_2: &[(i32, &str)] = &[
    (0, "plugin example counter --out counter.wasm"),
    (0, "certificates create --config node-1/quorate.toml"),
    (0, "node drain 2"),
    (0, "node remove 2"),
    (0, "node list"),
    (0, "tenant create team-1"),
    (
        0,
        "tenant quota team-1 --groups 5 --plugin-bytes 9000000 --stored-bytes 9000000 --weight 2 --watches 9 \
         --commands-per-second 900 --fuel-per-second 9000000000 --connections 9 --plugin-memory-bytes 900000000",
    ),
    (0, "plugin upload team-1/counter@1 counter.wasm"),
    (0, "group create team-1/count --plugin team-1/counter@1 --replicas 1"),
    (0, "group pause team-1/count"),
    (0, "group resume team-1/count"),
    (0, "tenant share team-1"),
    (0, "tenant pause team-1"),
    (0, "tenant resume team-1"),
    (0, "tenant describe team-1"),
    (0, "tenant list"),
    (0, "token create user-1 --tenant team-1 --role read --valid 1d"),
    (0, "token create admin-1 --role admin --out admin.token"),
    (0, "token list"),
    (0, "token describe TOKEN"),
    (0, "token change TOKEN --role write"),
    (1, "tenant delete team-1"),
    (0, "token revoke TOKEN"),
    (0, "tenant delete team-1 --yes"),
    (0, "cluster secure --quiet 0s --token-file admin.token"),
    (0, "cluster security --token-file admin.token"),
    (0, "audit list --token-file admin.token"),
    (0, "cluster open --token-file admin.token"),
    (0, "token recover --folder node-1/data"),
];

/// The commands that 0.3.0 added, and older commands on groups that use its features, for a new cluster of
/// three nodes. `CURSOR` stands for the cursor of the last watched event.
const COMMANDS_SINCE_0_3: &[(i32, &str)] = &[
    (0, "tenant create shop-1"),
    (0, "plugin example kv --out kv.wasm"),
    (0, "plugin new my-shop --typed --lang ts"),
    (0, "plugin check probe.wasm"),
    (0, "plugin upload shop-1/kv@1 kv.wasm"),
    (0, "plugin upload shop-1/kv@2 kv.wasm"),
    (0, "plugin upload shop-1/probe@1 probe.wasm"),
    (0, "plugin list"),
    (0, "plugin remove shop-1/kv@2"),
    (0, "node label 1 zone=a"),
    (0, "node wait 1"),
    (0, "node reload 1"),
    (0, "group create shop-1/users --plugin shop-1/kv@1 --ordered --split-at m"),
    (0, "group create shop-1/typed --plugin shop-1/probe@1"),
    (0, "group create shop-1/plain --plugin shop-1/kv@1"),
    (0, "group set shop-1/typed --limit fuel_per_command=400000000"),
    (0, "group keep-events shop-1/typed --for 1h"),
    (0, "consumer create shop-1/typed billing"),
    (0, "call shop-1/typed"),
    (0, "call shop-1/typed add name=n amount=3 --idempotency-key k-1"),
    (0, "call shop-1/typed add name=n amount=1"),
    (3, "call shop-1/typed add name=n amount=-9"),
    (5, "call shop-1/typed crash"),
    (0, "client generate probe.wasm --out probe.py"),
    (0, "watch shop-1/typed --consumer billing --count 1"),
    (0, "consumer ack shop-1/typed billing CURSOR"),
    (0, "consumer list shop-1/typed"),
    (0, "consumer skip shop-1/typed billing"),
    (0, "group logs shop-1/typed"),
    (0, "group describe shop-1/typed"),
    (0, "group history shop-1/typed"),
    (0, "consumer delete shop-1/typed billing"),
    (0, "submit shop-1/users --key ada --lines -"),
    (0, "group split shop-1/users --at g"),
    (0, "group merge shop-1/users --at m"),
    (0, "group stop-resharding shop-1/users"),
    (0, "group ranges shop-1/users"),
    (0, "group describe shop-1/users"),
    (0, "group snapshot shop-1/users"),
    (0, "group placement shop-1/plain --lead zone=a"),
    (0, "placement set --moves-max 16"),
    (0, "placement pause --for 1h"),
    (0, "placement plan"),
    (0, "placement resume"),
    (0, "placement explain shop-1/plain"),
    (0, "placement history"),
    (0, "backup key create root.key"),
    (0, "backup key derive shop.key --key root.key --tenant shop-1"),
    (0, "backup create archive-1 --cluster --key root.key"),
    (0, "backup list archive-1 --key root.key"),
    (0, "backup verify archive-1 --key root.key --replay"),
    (0, "backup restore archive-1 shop-1/typed --key root.key --as shop-1/restored"),
    (0, "replay archive-1 shop-1/typed --key root.key --query {\"method\":\"whoami\"}"),
    (0, "backup status"),
    (0, "backup forget --cluster"),
    (0, "group fork shop-1/plain shop-1/copy"),
    (0, "cluster delete-retention 1d"),
    (0, "group delete shop-1/copy"),
    (0, "group list --all"),
    (0, "group undelete shop-1/copy"),
    (0, "group shard shop-1/plain"),
    (0, "tenant describe shop-1"),
    (0, "node list"),
    (0, "node status"),
    (0, "cluster problems"),
    (0, "cluster version"),
    (0, "cluster finalize"),
];

/// Fields that are null until the cluster has measured them. Only their names are recorded.
const MEASURED_FIELDS: [&str; 7] = [
    "commands_per_second",
    "connections",
    "fuel_per_second",
    "leader_node",
    "plugin_memory_bytes",
    "stored_bytes",
    "watches",
];

/// Adds the path and the type of each field in a JSON value. A null field may have any type, so only its path
/// is added.
pub(crate) fn add_fields(path: &str, value: &Value, facts: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "true or false",
        Value::Number(_) => "a number",
        Value::String(_) => "a text",
        Value::Array(values) => {
            values.iter().for_each(|value| add_fields(&format!("{path}[]"), value, facts));
            "a list"
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                let path = format!("{path}.{name}");
                facts.insert(path.clone());
                add_fields(&path, value, facts);
            }
            return;
        }
    };
    facts.insert(format!("{path} is {kind}"));
}

/// Adds to `facts` the fields of a command's output, which has one JSON value per line. Each field's path is
/// prefixed with the command's name, that is, the words before its first argument.
fn add_output_fields(command: &str, output: &str, facts: &mut BTreeSet<String>) {
    let is_name = |word: &&str| word.bytes().all(|byte| byte.is_ascii_lowercase());
    let name = command.split(' ').take_while(is_name).collect::<Vec<_>>().join(" ");
    assert!(!output.is_empty(), "{command} printed nothing");
    for line in output.lines() {
        let value = serde_json::from_str(line).unwrap_or_else(|error| panic!("{command}: {error}: {line}"));
        add_fields(&format!("{name}:"), &value, facts);
    }
}

/// Returns a command's JSON output: the results on standard output, and any error on standard error. Skips
/// the human-readable lines on standard error.
fn json_lines(output: &Output) -> String {
    let errors = output.stderr.lines().filter(|line| line.starts_with('{'));
    output.stdout.lines().chain(errors).collect::<Vec<_>>().join("\n")
}

fn json_arguments(command: &str) -> Vec<&str> {
    ["--output", "json"].into_iter().chain(command.split(' ')).collect()
}

async fn until_exit_code(code: i32, command: &str, run: impl Fn() -> Output) -> Output {
    wait::until(&format!("{command} exits with {code}"), || async {
        let output = run();
        if output.code == code { Ok(output) } else { Err(format!("{output:?}")) }
    })
    .await
}

/// Runs the commands in order. Retries each until it exits with the expected code, because the nodes may not
/// be ready for it yet.
async fn run(released: &ReleasedCluster, commands: &[(i32, &str)], facts: &mut BTreeSet<String>) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/released/tests.toml");
    let sdk = concat!(env!("CARGO_MANIFEST_DIR"), "/../../guest-sdk/rust");
    for (code, command) in commands {
        let line = command.replace("SCRIPT", script).replace("SDK", sdk);
        let output =
            until_exit_code(*code, command, || released.quorate_with_input(&json_arguments(&line), INPUT))
                .await;
        add_output_fields(command, &json_lines(&output), facts);
    }
}

/// Runs `watch`, and submits commands that emit events until it has printed one.
fn add_watch_fields(released: &ReleasedCluster, facts: &mut BTreeSet<String>) {
    let command = "watch later/faulty --count 1";
    let watched = std::thread::scope(|scope| {
        let watcher = scope.spawn(|| released.quorate(&json_arguments(command)));
        while !watcher.is_finished() {
            released.quorate(&["submit", "later/faulty", "emit topic payload"]);
        }
        watcher.join().expect("the watch thread does not panic")
    });
    add_output_fields(command, &json_lines(&watched), facts);
}

#[tokio::test]
async fn commands_keep_their_json_fields() {
    if Release::V0_1.skip_if_foreign() {
        return;
    }
    let mut released = ReleasedCluster::unpack(Release::V0_1).await;
    released.start("three", Expected::load(Release::V0_1, "three").time_ms_after(Duration::ZERO)).await;
    let mut facts = BTreeSet::new();
    run(&released, COMMANDS_WITH_ALL_NODES, &mut facts).await;
    add_watch_fields(&released, &mut facts);
    released.stop_all_but_first(2);
    run(&released, COMMANDS_WITH_TWO_NODES, &mut facts).await;
    released.stop_all_but_first(1);
    run(&released, COMMANDS_WITH_ONE_NODE, &mut facts).await;
    assert_still_offered("json-output", &facts);
}

#[tokio::test]
async fn commands_added_in_0_2_keep_their_fields() {
    let mut cluster =
        Cluster::start_with(Settings { nodes: 2, initial_nodes: Some(1), ..Settings::default() }).await;
    cluster.node_mut(2).start();
    cluster.ready().await;
    let (mut facts, mut token) = (BTreeSet::new(), String::new());
    for (code, command) in COMMANDS_SINCE_0_2 {
        let line = command.replace("TOKEN", &token);
        let quorate =
            || quorate_in(cluster.directory(), cluster.node(1).address(), &json_arguments(&line), "");
        let output = until_exit_code(*code, command, quorate).await;
        if command.starts_with("token create user-1") {
            token = output.json()["id"].to_string();
        }
        add_output_fields(command, &json_lines(&output), &mut facts);
    }
    facts.retain(|fact| !MEASURED_FIELDS.iter().any(|field| fact.contains(&format!(".{field} is "))));
    assert_still_offered("json-output-of-tenants", &facts);
}

/// Whether a recorded output field (`fact`) varies with whether the placement driver has received its first
/// measurements.
fn depends_on_timing(fact: &str) -> bool {
    let is_driver_output =
        ["placement plan:", "placement explain:"].iter().any(|name| fact.starts_with(name));
    (is_driver_output && fact.contains(" is "))
        || [".waits[]", "explain:.nodes[]", ".millicores is ", ".size_bytes is "]
            .iter()
            .any(|part| fact.contains(part))
}

#[tokio::test]
async fn commands_added_in_0_3_keep_their_fields() {
    let cluster = Cluster::start().await;
    fs::copy(component("probe-rust"), cluster.directory().join("probe.wasm")).expect("a built plugin");
    let (mut facts, mut cursor) = (BTreeSet::new(), String::new());
    for (code, command) in COMMANDS_SINCE_0_3 {
        let (line, servers) = (command.replace("CURSOR", &cursor), cluster.addresses().join(","));
        let quorate = || quorate_in(cluster.directory(), &servers, &json_arguments(&line), "put ada 1\n");
        let output = until_exit_code(*code, command, quorate).await;
        if command.starts_with("watch") {
            cursor = output.json()["cursor"].as_str().expect("a cursor").to_owned();
        }
        add_output_fields(command, &json_lines(&output), &mut facts);
    }
    facts.retain(|fact| !MEASURED_FIELDS.iter().any(|field| fact.contains(&format!(".{field} is "))));
    facts.retain(|fact| !depends_on_timing(fact));
    assert_still_offered("json-output-of-0.3", &facts);
}

/// Spawns a command that runs its own nodes. Its temporary files go into the directory of the unpacked
/// archive.
fn spawn(released: &ReleasedCluster, command: &str) -> Child {
    Command::new(binary())
        .args(json_arguments(command))
        .current_dir(released.directory())
        .env("TMPDIR", released.directory())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .expect("the binary can be started")
}

#[tokio::test]
async fn dev_and_demo_commands_keep_their_json_fields() {
    let released = ReleasedCluster::unpack(Release::V0_1).await;
    let mut facts = BTreeSet::new();

    let command = format!("dev --listen {}", ADDRESSES[0]);
    let mut dev = spawn(&released, &command);
    let mut line = String::new();
    let read = BufReader::new(dev.stdout.take().expect("stdout is piped")).read_line(&mut line);
    dev.kill().and_then(|()| dev.wait()).expect("`quorate dev` can be killed");
    read.expect("`quorate dev` prints a line once it is running");
    add_output_fields(&command, &line, &mut facts);

    let input = concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.lock");
    let command = format!("demo --plugins plugins --input {input} --increments 2000 --keep");
    let output = spawn(&released, &command).wait_with_output().expect("the demo exits");
    assert!(output.status.success(), "the demo exited with {}", output.status);
    add_output_fields(&command, &String::from_utf8_lossy(&output.stdout), &mut facts);
    assert_still_offered("json-output-of-nodes", &facts);
}
