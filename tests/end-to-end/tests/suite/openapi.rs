//! Tests that `/openapi.json` matches what nodes really accept and return, with requests that schemathesis
//! generates from it.

use quorate_end_to_end::{Cluster, component, say_skipped};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const PACKAGE: &str = "schemathesis==4.32.5";
const SEED: &str = "15";
/// The node that is killed permanently before the requests begin.
const GONE: u64 = 3;

fn programs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("programs/openapi")
}

/// Runs a command and returns its standard output, or an error with all its output if it fails.
fn run(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| format!("{command:?}: {error}"))?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(said);
    }
    Err(format!("{:?}: {said}{}", command.get_program(), String::from_utf8_lossy(&output.stderr)))
}

/// Installs schemathesis into a directory that is cached between runs, and returns its `bin` directory.
/// Returns the reason if it cannot be installed.
fn install() -> Result<PathBuf, String> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(PACKAGE.replace("==", "-"));
    let done = folder.join("installed");
    if !done.exists() {
        run(Command::new("python3").args(["-m", "venv"]).arg(&folder))?;
        run(Command::new(folder.join("bin/pip")).args(["install", "--quiet", PACKAGE]))?;
        fs::write(done, "").map_err(|error| error.to_string())?;
    }
    Ok(folder.join("bin"))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_does_what_the_document_says() {
    check_operations(&["--phases", "examples,fuzzing", "--max-examples", "3"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "endurance"]
async fn every_operation_does_what_the_document_says_in_a_long_search() {
    check_operations(&["--max-examples", "10"]).await;
}

/// Checks all operations. `search` holds the schemathesis options that determine how many requests it
/// generates.
async fn check_operations(search: &[&str]) {
    let programs_of_python = match install() {
        Ok(folder) => folder,
        Err(why) => return say_skipped("schemathesis", &why),
    };
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("wide", "counter").await;
    cluster.create_on("lost", "counter", &[1, GONE]).await;
    cluster.upload("kv").await;
    let create = format!("group create test/lost-range --plugin test/kv@1 --ordered --nodes {GONE}");
    crate::retained_events::json(&cluster, &create);
    cluster.node_mut(GONE).kill();
    let address = format!("http://{}", cluster.node(1).address());

    let mut successes = Command::new(programs_of_python.join("python"));
    successes.arg(programs().join("successes.py")).args([&address, &GONE.to_string()]);
    successes.args([component("counter"), component("second-counter")]).current_dir(cluster.directory());
    let said = run(&mut successes).unwrap_or_else(|error| panic!("{error}"));
    let told: Value = serde_json::from_str(said.trim()).unwrap_or_else(|error| panic!("{error}: {said}"));

    let mut made_up = Command::new(programs_of_python.join("schemathesis"));
    made_up.arg("--config-file").arg(programs().join("schemathesis.toml"));
    made_up.args(["run", &format!("{address}/openapi.json"), "--checks", "all", "--continue-on-failure"]);
    made_up.args(search).args(["--seed", SEED, "--generation-database", "none"]);
    // These operations stream without end, so they are excluded.
    made_up.args(["--exclude-operation-id", "watch", "--exclude-operation-id", "watchAudit", "--no-color"]);
    made_up
        .args(["--header", &format!("Authorization: Bearer {}", told["token"].as_str().expect("a token"))]);
    made_up.env("QUORATE_KNOWN", told["known"].to_string());
    made_up.env("SCHEMATHESIS_HOOKS", "hooks").env("PYTHONPATH", programs());
    made_up.env("PYTHONDONTWRITEBYTECODE", "1").current_dir(cluster.directory());
    run(&mut made_up).unwrap_or_else(|error| panic!("{error}"));
}
