//! Tests of `quorate demo`, which starts its own node processes.

use quorate_end_to_end::{binary, report_skipped, wait};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Child, Command, Output, Stdio},
};
use tempfile::TempDir;

/// A `Cargo.lock` with two packages, one of which has two versions.
const LOCK_FILE: &str = "version = 4\n\
    [[package]]\nname = \"one\"\nversion = \"1.0.0\"\n\
    [[package]]\nname = \"two\"\nversion = \"0.2.0\"\n\
    [[package]]\nname = \"two\"\nversion = \"0.1.0\"\n";

/// Runs the demo in an empty working directory, with a separate directory for its temporary files.
struct Demo {
    directory: TempDir,
}

impl Demo {
    fn new() -> Self {
        let directory = TempDir::with_prefix("quorate-end-to-end-").expect("a temporary directory");
        for name in ["here", "temporary"] {
            fs::create_dir(directory.path().join(name)).expect("the directory is created");
        }
        Self { directory }
    }

    /// Writes a file into the demo's working directory.
    fn write(&self, name: &str, content: &str) {
        fs::write(self.directory.path().join("here").join(name), content).expect("the file is written");
    }

    fn start(&self, arguments: &[&str]) -> Child {
        Command::new(binary())
            .arg("demo")
            .args(arguments)
            .current_dir(self.directory.path().join("here"))
            .env("TMPDIR", self.directory.path().join("temporary"))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary can be started")
    }

    /// Returns the command lines of the demo's running nodes, which are recognized by their directory.
    fn node_processes(&self) -> Vec<String> {
        let directory = self.directory.path().join("temporary").display().to_string();
        let processes = fs::read_dir("/proc").expect("processes can be listed");
        processes
            .filter_map(|process| fs::read(process.ok()?.path().join("cmdline")).ok())
            .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
            .filter(|line| line.contains(&directory))
            .collect()
    }

    /// Returns the names of the files that the demo left in its temporary directory.
    fn leftover_files(&self) -> Vec<String> {
        let leftovers =
            fs::read_dir(self.directory.path().join("temporary")).expect("the directory is readable");
        leftovers.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect()
    }

    async fn wait_for_nodes(&self) {
        wait::until("the nodes of the demo run", || async {
            let nodes = self.node_processes();
            if nodes.len() == 3 { Ok(()) } else { Err(format!("{nodes:?}")) }
        })
        .await;
    }
}

fn wait_for_exit(child: Child) -> (i32, String, String) {
    let Output { status, stdout, stderr } = child.wait_with_output().expect("the demo exits");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (status.code().unwrap_or(-1), text(stdout), text(stderr))
}

fn signal(child: &Child, name: &str) {
    let sent = Command::new("kill").args([name, &child.id().to_string()]).status().expect("kill runs");
    assert!(sent.success(), "{name} could not be sent");
}

#[test]
fn json_report_shows_no_loss_after_leader_kill() {
    let demo = Demo::new();
    let (code, stdout, stderr) = wait_for_exit(demo.start(&["--increments", "2000", "--output", "json"]));
    assert_eq!(code, 0, "{stdout}{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}"));
    assert_eq!(report["held"], true, "{report}");
    let (kv, counter) = (&report["groups"][0], &report["groups"][1]);
    assert_eq!(kv["name"], "demo/kv", "{report}");
    assert!(kv["commands"].as_u64().is_some_and(|packages| packages > 50), "{report}");
    assert_eq!(counter["commands"], 2000, "{report}");
    let outcomes = counter["acknowledged"].as_u64().zip(counter["unknown"].as_u64());
    assert_eq!(outcomes.map(|(acknowledged, unknown)| acknowledged + unknown), Some(2000), "{report}");
    assert!(counter["failover_ms"].as_u64().is_some_and(|failover_ms| failover_ms > 0), "{report}");
    assert!(kv["snapshot_bytes"].as_u64().is_some_and(|bytes| bytes > 0), "{report}");
    let checks = report["checks"].as_array().expect("checks");
    assert!(checks.len() > 5 && checks.iter().all(|check| check["held"] == true), "{report}");
    let killed = &report["killed"];
    let leaders = report["leaders"].as_array().expect("leaders");
    let counter_leaders: Vec<_> = leaders.iter().filter(|leader| leader["group"] == "demo/counter").collect();
    assert!(counter_leaders.len() > 1, "{report}");
    assert!(counter_leaders.iter().any(|leader| leader["term"] == killed["term"]), "{report}");
    assert_eq!((demo.node_processes(), demo.leftover_files()), (vec![], vec![]), "nothing is left");
}

#[test]
fn demo_stores_packages_listed_in_given_cargo_lock_file() {
    let demo = Demo::new();
    demo.write("Cargo.lock", LOCK_FILE);
    let input = ["--input", "Cargo.lock", "--increments", "100", "--output", "json"];
    let (code, stdout, stderr) = wait_for_exit(demo.start(&input));
    assert_eq!(code, 0, "{stdout}{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}"));
    assert_eq!(report["groups"][0]["commands"], 2, "{report}");
}

#[test]
fn failed_demo_keeps_its_directory_and_stops_its_nodes() {
    let demo = Demo::new();
    let (code, _, stderr) = wait_for_exit(demo.start(&["--plugins", "."]));
    assert_eq!(
        (code, demo.leftover_files()),
        (1, vec![]),
        "there are no plugins, so nothing is started: {stderr}"
    );
    assert!(stderr.contains("counter.wasm") && stderr.contains("code:   FILE_FAILED"), "{stderr}");
    demo.write("counter.wasm", "no component");
    demo.write("kv.wasm", "no component");
    let (code, stdout, stderr) = wait_for_exit(demo.start(&["--plugins", "."]));
    assert_eq!((code, stdout.as_str()), (1, ""), "{stderr}");
    assert!(stderr.contains("code:   PLUGIN_NOT_WASM"), "{stderr}");
    let leftovers = demo.leftover_files();
    assert!(leftovers.len() == 1 && stderr.contains(&leftovers[0]), "{leftovers:?}: {stderr}");
    let log = demo.directory.path().join("temporary").join(&leftovers[0]).join("node-1/start-1.log");
    assert!(fs::read_to_string(log).is_ok_and(|log| !log.is_empty()), "the node's log is kept");
    assert_eq!(demo.node_processes(), Vec::<String>::new());
}

/// Runs a shell command and returns its standard output.
fn shell(line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).output().expect("a shell is available");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[tokio::test]
async fn suggested_commands_work_while_demo_runs() {
    if shell("curl --version").is_empty() {
        return report_skipped("the commands that the demo suggests", "curl is not installed");
    }
    let demo = Demo::new();
    let mut child = demo.start(&["--increments", "1000000"]);
    let printed = BufReader::new(child.stderr.take().expect("standard error is piped")).lines();
    let suggested =
        printed.map_while(Result::ok).filter_map(|line| Some(line.split_once(": curl ")?.1.to_owned()));
    let lines: Vec<String> = suggested.take(2).map(|line| format!("curl {line}")).collect();
    let total = || shell(&lines[0]).trim().parse::<u64>().map_err(|error| format!("{}: {error}", lines[0]));
    // Sums a metric over all nodes.
    let metric_sum = || {
        let printed = shell(&lines[1]);
        let counts = printed.lines().filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok());
        if printed.is_empty() { Err(lines[1].clone()) } else { Ok(counts.sum::<u64>()) }
    };
    let mut before = (0, 0);
    for _ in 0..2 {
        before = wait::until("the counter and the metric have grown", async || {
            let now = (total()?, metric_sum()?);
            if now.0 > before.0 && now.1 > before.1 { Ok(now) } else { Err(format!("{now:?}")) }
        })
        .await;
    }
    signal(&child, "-INT");
    wait_for_exit(child);
}

#[tokio::test]
async fn interrupted_demo_leaves_no_files_or_processes() {
    let demo = Demo::new();
    let child = demo.start(&["--increments", "1000000"]);
    demo.wait_for_nodes().await;
    signal(&child, "-INT");
    let (code, _, stderr) = wait_for_exit(child);
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.contains("code:   INTERRUPTED"), "{stderr}");
    assert_eq!((demo.node_processes(), demo.leftover_files()), (vec![], vec![]), "nothing is left");
}

#[tokio::test]
async fn nodes_exit_when_demo_is_killed() {
    let demo = Demo::new();
    let child = demo.start(&["--increments", "1000000"]);
    demo.wait_for_nodes().await;
    signal(&child, "-KILL");
    wait_for_exit(child);
    wait::until("the demo's nodes have exited", || async {
        let nodes = demo.node_processes();
        if nodes.is_empty() { Ok(()) } else { Err(format!("{nodes:?}")) }
    })
    .await;
}
