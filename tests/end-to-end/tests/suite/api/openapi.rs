//! Tests that `/openapi.json` matches what nodes really accept and return, with requests that schemathesis
//! generates from it.

use crate::python::{install, run};
use quorate_end_to_end::{Cluster, component, report_skipped};
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    process::Command,
};

const SCHEMATHESIS_PACKAGE: &str = "schemathesis==4.32.5";
const SEED: &str = "15";
/// The node that is killed permanently before the requests begin.
const DEAD_NODE: u64 = 3;

fn scripts_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("programs/openapi")
}

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_matches_openapi_document() {
    check_operations(&["--phases", "examples,fuzzing", "--max-examples", "3"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "endurance"]
async fn every_operation_matches_openapi_document_in_long_randomized_run() {
    check_operations(&["--max-examples", "10"]).await;
}

/// Checks all operations. `search` holds the schemathesis options that determine how many requests it
/// generates.
async fn check_operations(search: &[&str]) {
    let python_bin = match install(SCHEMATHESIS_PACKAGE) {
        Ok(directory) => directory,
        Err(reason) => return report_skipped("schemathesis", &reason),
    };
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("wide", "counter").await;
    cluster.create_on("lost", "counter", &[1, DEAD_NODE]).await;
    cluster.upload("kv").await;
    let create = format!("group create test/lost-range --plugin test/kv@1 --ordered --nodes {DEAD_NODE}");
    crate::api::retained_events::json(&cluster, &create);
    cluster.node_mut(DEAD_NODE).kill();
    let address = format!("http://{}", cluster.node(1).address());

    let mut successes = Command::new(python_bin.join("python"));
    successes.arg(scripts_directory().join("successes.py")).args([&address, &DEAD_NODE.to_string()]);
    successes.args([component("counter"), component("second-counter")]).current_dir(cluster.directory());
    let stdout = run(&mut successes).unwrap_or_else(|error| panic!("{error}"));
    let setup: Value =
        serde_json::from_str(stdout.trim()).unwrap_or_else(|error| panic!("{error}: {stdout}"));

    let mut schemathesis = Command::new(python_bin.join("schemathesis"));
    schemathesis.arg("--config-file").arg(scripts_directory().join("schemathesis.toml"));
    schemathesis.args([
        "run",
        &format!("{address}/openapi.json"),
        "--checks",
        "all",
        "--continue-on-failure",
    ]);
    schemathesis.args(search).args(["--seed", SEED, "--generation-database", "none"]);
    // These operations stream without end, so they are excluded.
    schemathesis.args([
        "--exclude-operation-id",
        "watch",
        "--exclude-operation-id",
        "watchAudit",
        "--exclude-operation-id",
        "liveQuery",
        "--no-color",
    ]);
    schemathesis
        .args(["--header", &format!("Authorization: Bearer {}", setup["token"].as_str().expect("a token"))]);
    schemathesis.env("QUORATE_KNOWN", setup["known"].to_string());
    schemathesis.env("SCHEMATHESIS_HOOKS", "hooks").env("PYTHONPATH", scripts_directory());
    schemathesis.env("PYTHONDONTWRITEBYTECODE", "1").current_dir(cluster.directory());
    run(&mut schemathesis).unwrap_or_else(|error| panic!("{error}"));
}
