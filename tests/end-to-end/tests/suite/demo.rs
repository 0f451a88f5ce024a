//! Tests of `quorate demo`, which starts its own node processes.

use quorate_end_to_end::{binary, say_skipped, wait};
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
    folder: TempDir,
}

impl Demo {
    fn new() -> Self {
        let folder = TempDir::with_prefix("quorate-end-to-end-").expect("a temporary directory");
        for made in ["here", "temporary"] {
            fs::create_dir(folder.path().join(made)).expect("the directory is created");
        }
        Self { folder }
    }

    /// Writes a file into the demo's working directory.
    fn write(&self, name: &str, content: &str) {
        fs::write(self.folder.path().join("here").join(name), content).expect("the file is written");
    }

    fn start(&self, arguments: &[&str]) -> Child {
        Command::new(binary())
            .arg("demo")
            .args(arguments)
            .current_dir(self.folder.path().join("here"))
            .env("TMPDIR", self.folder.path().join("temporary"))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary can be started")
    }

    /// Returns the command lines of the demo's running nodes, which are recognized by their directory.
    fn nodes(&self) -> Vec<String> {
        let folder = self.folder.path().join("temporary").display().to_string();
        let processes = fs::read_dir("/proc").expect("processes can be listed");
        processes
            .filter_map(|process| fs::read(process.ok()?.path().join("cmdline")).ok())
            .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
            .filter(|line| line.contains(&folder))
            .collect()
    }

    /// Returns the names of the files that the demo left in its temporary directory.
    fn left(&self) -> Vec<String> {
        let left = fs::read_dir(self.folder.path().join("temporary")).expect("the directory is readable");
        left.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect()
    }

    async fn runs(&self) {
        wait::until("the nodes of the demo run", || async {
            let nodes = self.nodes();
            if nodes.len() == 3 { Ok(()) } else { Err(format!("{nodes:?}")) }
        })
        .await;
    }
}

fn ended(child: Child) -> (i32, String, String) {
    let Output { status, stdout, stderr } = child.wait_with_output().expect("the demo exits");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (status.code().unwrap_or(-1), text(stdout), text(stderr))
}

fn signal(child: &Child, name: &str) {
    let sent = Command::new("kill").args([name, &child.id().to_string()]).status().expect("kill runs");
    assert!(sent.success(), "{name} could not be sent");
}

#[test]
fn it_shows_in_json_that_nothing_is_lost_with_a_leader() {
    let demo = Demo::new();
    let (code, stdout, stderr) = ended(demo.start(&["--increments", "2000", "--output", "json"]));
    assert_eq!(code, 0, "{stdout}{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}"));
    assert_eq!(report["held"], true, "{report}");
    let (kv, counter) = (&report["groups"][0], &report["groups"][1]);
    assert_eq!(kv["name"], "demo/kv", "{report}");
    assert!(kv["commands"].as_u64().is_some_and(|packages| packages > 50), "{report}");
    assert_eq!(counter["commands"], 2000, "{report}");
    let told = counter["acknowledged"].as_u64().zip(counter["unknown"].as_u64());
    assert_eq!(told.map(|(acknowledged, unknown)| acknowledged + unknown), Some(2000), "{report}");
    assert!(counter["failover_ms"].as_u64().is_some_and(|pause| pause > 0), "{report}");
    assert!(kv["snapshot_bytes"].as_u64().is_some_and(|bytes| bytes > 0), "{report}");
    let checks = report["checks"].as_array().expect("checks");
    assert!(checks.len() > 5 && checks.iter().all(|check| check["held"] == true), "{report}");
    let killed = &report["killed"];
    let leaders = report["leaders"].as_array().expect("leaders");
    let of_counter: Vec<_> = leaders.iter().filter(|leader| leader["group"] == "demo/counter").collect();
    assert!(of_counter.len() > 1, "{report}");
    assert!(of_counter.iter().any(|leader| leader["term"] == killed["term"]), "{report}");
    assert_eq!((demo.nodes(), demo.left()), (vec![], vec![]), "nothing is left");
}

#[test]
fn it_stores_the_packages_that_it_is_given() {
    let demo = Demo::new();
    demo.write("Cargo.lock", LOCK_FILE);
    let input = ["--input", "Cargo.lock", "--increments", "100", "--output", "json"];
    let (code, stdout, stderr) = ended(demo.start(&input));
    assert_eq!(code, 0, "{stdout}{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}"));
    assert_eq!(report["groups"][0]["commands"], 2, "{report}");
}

#[test]
fn a_failure_names_the_folder_that_it_keeps_and_leaves_no_process() {
    let demo = Demo::new();
    let (code, _, stderr) = ended(demo.start(&["--plugins", "."]));
    assert_eq!((code, demo.left()), (1, vec![]), "there are no plugins, so nothing is started: {stderr}");
    assert!(stderr.contains("counter.wasm") && stderr.contains("code: FILE_FAILED"), "{stderr}");
    demo.write("counter.wasm", "no component");
    demo.write("kv.wasm", "no component");
    let (code, stdout, stderr) = ended(demo.start(&["--plugins", "."]));
    assert_eq!((code, stdout.as_str()), (1, ""), "{stderr}");
    assert!(stderr.contains("code: PLUGIN_NOT_WASM"), "{stderr}");
    let left = demo.left();
    assert!(left.len() == 1 && stderr.contains(&left[0]), "{left:?}: {stderr}");
    let log = demo.folder.path().join("temporary").join(&left[0]).join("node-1/start-1.log");
    assert!(fs::read_to_string(log).is_ok_and(|log| !log.is_empty()), "the node's log is kept");
    assert_eq!(demo.nodes(), Vec::<String>::new());
}

/// Runs a shell command and returns its standard output.
fn shell(line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).output().expect("a shell is available");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[tokio::test]
async fn what_it_invites_to_try_works_while_it_runs() {
    if shell("curl --version").is_empty() {
        return say_skipped("the commands that the demo suggests", "curl is not installed");
    }
    let demo = Demo::new();
    let mut child = demo.start(&["--increments", "1000000"]);
    let said = BufReader::new(child.stderr.take().expect("standard error is piped")).lines();
    let invited =
        said.map_while(Result::ok).filter_map(|line| Some(line.split_once(": curl ")?.1.to_owned()));
    let lines: Vec<String> = invited.take(2).map(|line| format!("curl {line}")).collect();
    let total = || shell(&lines[0]).trim().parse::<u64>().map_err(|error| format!("{}: {error}", lines[0]));
    // Sums a metric over all nodes.
    let counted = || {
        let said = shell(&lines[1]);
        let counts = said.lines().filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok());
        if said.is_empty() { Err(lines[1].clone()) } else { Ok(counts.sum::<u64>()) }
    };
    let mut before = (0, 0);
    for _ in 0..2 {
        before = wait::until("the counter and the metric have grown", async || {
            let now = (total()?, counted()?);
            if now.0 > before.0 && now.1 > before.1 { Ok(now) } else { Err(format!("{now:?}")) }
        })
        .await;
    }
    signal(&child, "-INT");
    ended(child);
}

#[tokio::test]
async fn an_interrupted_demo_leaves_nothing() {
    let demo = Demo::new();
    let child = demo.start(&["--increments", "1000000"]);
    demo.runs().await;
    signal(&child, "-INT");
    let (code, _, stderr) = ended(child);
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.contains("code: INTERRUPTED"), "{stderr}");
    assert_eq!((demo.nodes(), demo.left()), (vec![], vec![]), "nothing is left");
}

#[tokio::test]
async fn the_nodes_of_a_demo_that_was_killed_end_by_themselves() {
    let demo = Demo::new();
    let child = demo.start(&["--increments", "1000000"]);
    demo.runs().await;
    signal(&child, "-KILL");
    ended(child);
    wait::until("the demo's nodes have exited", || async {
        let nodes = demo.nodes();
        if nodes.is_empty() { Ok(()) } else { Err(format!("{nodes:?}")) }
    })
    .await;
}
