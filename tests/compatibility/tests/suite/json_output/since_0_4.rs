//! The JSON output of the commands that 0.4.0 added, and of older commands on groups that use its features.

use super::{MEASURED_FIELDS, add_fields, add_output_fields, json_arguments, json_lines, until_exit_code};
use crate::data::{Expected, Release, ReleasedCluster};
use quorate_compatibility::assert_still_offered;
use quorate_end_to_end::component;
use std::{collections::BTreeSet, fs, time::Duration};

const APPLICATION: &str = r#"
tenant = "app-1"
plugins.probe = { component = "probe.wasm" }
groups.probe = { plugin = "probe", keep_events = { for = "1h" }, consumers = ["billing"] }
"#;

/// The commands to run in order on the released data of one node, each with its expected exit code.
const COMMANDS: &[(i32, &str)] = &[
    (0, "deploy --dry-run"),
    (0, "deploy --yes"),
    // The probe has a command that traps.
    (1, "simulate --seeds 1"),
    (0, "plugin check probe.wasm"),
    (0, "client generate probe.wasm --for-plugin --out stub.rs"),
    (0, "call app-1/probe fillOrders route=r start=0 count=5"),
    (0, "call app-1/probe add name=n amount=3"),
    (0, "watch app-1/probe --consumer billing --count 1"),
    (0, "table list app-1/probe"),
    (0, "table scan app-1/probe orders --limit 2"),
    (0, "table scan app-1/probe orders --index byStatus"),
    (0, "table get app-1/probe orders 1 --key r"),
    (0, "table export app-1/probe orders --out orders.jsonl"),
    (0, "group outbox app-1/probe --hold"),
    (0, "call app-1/probe forward route=r id=a group=other kind=add amount=1"),
    (0, "group outbox app-1/probe"),
    (0, "group outbox app-1/probe --drop app-1/other --accept-loss"),
    (0, "group outbox app-1/probe --release"),
    (0, "group placement app-1/probe --replicas 1"),
    (0, "tenant allow --from shop/sales --to bank/other"),
    (0, "tenant grants"),
    (0, "tenant disallow --from shop/sales --to bank/other"),
    (
        0,
        "issuer create bank/other --issuer https://id.example --audience a --keys one/n1/keys.json --groups bank/* --claims org",
    ),
    (
        0,
        "issuer create staff-1 --issuer https://id.example --audience b --keys one/n1/keys.json --role groups:sre=bank/read",
    ),
    (0, "issuer sync bank/other --keys one/n1/keys.json"),
    (0, "issuer list"),
    (0, "issuer delete bank/other"),
    (0, "token create team-1 --tenant bank --namespace dev:write"),
    (0, "token list"),
    (0, "node log-level info --node 1"),
    (0, "support-bundle --out bundle.zip"),
    (0, "backup prune one/n1/archive --tenant bank --key-file one/n1/archive.key --keep 30d"),
];

/// The commands of `quorate-nacos`, each with its arguments.
const NACOS_COMMANDS: &[(&str, &str)] = &[
    ("config publish", "app.yaml --file node.toml"),
    ("config list", ""),
    ("config get", "app.yaml"),
    ("config history", "app.yaml"),
    ("service list", ""),
    ("service get", "db"),
    ("limits", "--configs 500 --instances 2000 --connections 300 --requests-per-second 1000"),
];

#[tokio::test]
async fn commands_keep_their_fields() {
    let mut released = ReleasedCluster::unpack(Release::V0_4).await;
    released.start("one", Expected::load(Release::V0_4, "one").time_ms_after(Duration::ZERO)).await;
    // Today's probe may need this version's level.
    until_exit_code(0, "cluster finalize", || released.quorate(&["cluster", "finalize"])).await;
    fs::copy(component("probe-rust"), released.directory().join("probe.wasm")).expect("a built plugin");
    fs::write(released.directory().join("quorate-app.toml"), APPLICATION).expect("the file is written");
    let mut facts = BTreeSet::new();
    for (code, command) in COMMANDS {
        let output = until_exit_code(*code, command, || released.quorate(&json_arguments(command))).await;
        add_output_fields(command, &json_lines(&output), &mut facts);
    }
    for (command, arguments) in NACOS_COMMANDS {
        let line = format!("{command} {arguments} --json");
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let output = until_exit_code(0, &line, || released.run_in_node("one", "quorate-nacos", &words)).await;
        add_fields(&format!("quorate-nacos {command}:"), &output.json(), &mut facts);
    }
    facts.retain(|fact| !MEASURED_FIELDS.iter().any(|field| fact.contains(&format!(".{field} is "))));
    // These depend on the calls that the seed selects.
    facts.retain(|fact| !fact.starts_with("simulate:.outcomes."));
    assert_still_offered("json-output-of-0.4", &facts);
}
