//! Tests of the `quorate` command line, as a user types it.

use quorate_end_to_end::{Cluster, Settings, binary, component};
use serde_json::json;
use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
};

fn component_path(name: &str) -> String {
    component(name).to_str().expect("UTF-8").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workflow_from_upload_to_delete() {
    let cluster = Cluster::start().await;
    let uploaded =
        cluster.quorate(&["plugin", "upload", "test/kv@1", &component_path("kv"), "--output", "json"]).json();
    assert_eq!(uploaded["reference"], "test/kv@1", "{uploaded}");
    let create = ["group", "create", "test/pairs", "--plugin", "test/kv@1", "--timeout", "60s"];
    let created = cluster.quorate(&create);
    assert_eq!(created.code, 0, "{created:?}");

    let done = cluster.quorate(&["submit", "test/pairs", "put greeting \"good morning\""]);
    assert_eq!((done.code, done.stdout.trim()), (0, "ok"), "{done:?}");
    let found = cluster.quorate(&["query", "test/pairs", "get greeting"]);
    assert_eq!((found.code, found.stdout.trim()), (0, "good morning"), "{found:?}");
    let rejected = cluster.quorate(&["submit", "test/pairs", "create greeting again"]);
    assert_eq!(rejected.code, 3, "a rejection has its own exit code: {rejected:?}");
    let raw = cluster.quorate(&["query", "test/pairs", "get greeting", "--raw"]);
    assert_eq!((raw.code, raw.stdout.as_str()), (0, "good morning"), "no newline");
    let rejected = cluster.quorate(&["submit", "test/pairs", "create greeting again", "--raw"]);
    assert_eq!((rejected.code, rejected.stdout.as_str()), (3, ""));
    assert!(rejected.stderr.starts_with("rejected: "), "{rejected:?}");
    let failed = cluster.quorate(&["submit", "test/nothing", "put a b"]);
    assert_eq!(failed.code, 1, "{failed:?}");
    assert!(failed.stderr.contains("GROUP_NOT_FOUND"), "{failed:?}");
    let usage = cluster.quorate(&["submit", "not-a-name", "put a b"]);
    assert_eq!(usage.code, 2, "{usage:?}");

    let nodes = cluster.quorate(&["node", "list"]);
    assert!(cluster.addresses().iter().all(|address| nodes.stdout.contains(address)), "{nodes:?}");
    let described = cluster.quorate(&["group", "describe", "test/pairs"]);
    assert!(described.code == 0 && described.stdout.contains("leader"), "{described:?}");
    let deleted = cluster.quorate(&["group", "delete", "test/pairs"]);
    assert_eq!(deleted.code, 0, "{deleted:?}");
    let listed = cluster.quorate(&["group", "list", "--output", "json"]).json();
    assert!(!listed.to_string().contains("test/pairs"), "{listed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn submitted_lines_are_applied_in_order_and_counted() {
    const LINES: usize = 1000;
    let cluster = Cluster::start().await;
    cluster.upload("kv").await;
    cluster.create("pairs", "kv").await;
    let mut lines: String = (0..LINES).map(|line| format!("put last {line}\n")).collect();
    lines.push_str("create last twice\n");
    let piped = cluster.quorate_with_input(&["submit", "test/pairs", "--lines", "-"], &lines);
    assert_eq!(piped.code, 3, "one line is rejected: {piped:?}");
    let printed = format!("{}{}", piped.stdout, piped.stderr);
    assert!(printed.contains("1000") || printed.contains("1,000"), "{printed}");
    assert!(!printed.contains('\r'), "no progress bar is printed without a terminal: {printed:?}");
    assert_eq!(cluster.query_reply("pairs", "get last").await, (LINES - 1).to_string());

    let file = cluster.directory().join("lines");
    fs::write(&file, "put a 1\nput b 2\n").expect("the file is written");
    let arguments = ["submit", "test/pairs", "--lines", file.to_str().expect("UTF-8"), "--output", "json"];
    let counted = cluster.quorate(&arguments).json();
    assert_eq!(counted["replies"], 2, "{counted}");
}

#[test]
fn a_component_is_checked_without_a_cluster() {
    let check = ["plugin", "check", &component_path("counter"), "--commands", "-"];
    let good = quorate_end_to_end::quorate("", &check, "add 1\ntrap\n");
    assert_eq!(good.code, 0, "{good:?}");
    assert!(
        good.stdout.contains("the `trap` command always traps"),
        "the plugin's own message is shown: {good:?}"
    );
    let bad = quorate_end_to_end::quorate("", &["plugin", "check", env!("CARGO_MANIFEST_DIR")], "");
    assert_eq!(bad.code, 1, "{bad:?}");
    assert!(bad.stderr.contains("FILE_FAILED"), "{bad:?}");
}

#[test]
fn plugin_logs_are_shown_for_passing_tests_and_checks() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let script =
        "[[case]]\nname = \"talks\"\nsteps = [{ apply = \"set a\" }, { apply = \"log 2\", reply = \"2\" }]\n";
    let file = directory.path().join("tests.toml").to_str().expect("UTF-8").to_owned();
    fs::write(&file, script).expect("the file is written");
    let (faulty, lines) = (component_path("faulty"), "    info line 0\n    info line 1\n");
    let run = |arguments: &[&str], input| {
        let output = quorate_end_to_end::quorate("", arguments, input);
        assert_eq!(output.code, 0, "{output:?}");
        assert!(
            !output.stdout.contains("    info line"),
            "logs stay out of standard output, which scripts parse: {output:?}"
        );
        output
    };
    let tested = run(&["plugin", "test", &faulty, &file], "");
    let expected = format!("case \"talks\", step 2 (apply \"log 2\"):\n{lines}");
    assert!(tested.stderr.contains(&expected), "{tested:?}");
    let tested = run(&["plugin", "test", &faulty, &file, "--output", "json"], "");
    let logs =
        json!([{ "case": "talks", "step": 2, "lines": ["info line 0", "info line 1"], "left_out": 0 }]);
    assert_eq!(tested.json()["logs"], logs);
    assert!(!tested.stderr.contains("info line"), "{tested:?}");

    let checked = run(&["plugin", "check", &faulty, "--commands", "-"], "log 2\n");
    assert!(checked.stderr.contains(&format!("the plugin logged:\n{lines}")), "{checked:?}");
    assert_eq!(
        checked.stderr.matches("info line 0").count(),
        1,
        "only one replica's log is shown: {checked:?}"
    );
}

#[tokio::test]
async fn watch_exits_when_stdout_closes() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("seen", "counter").await;
    let mut watch = Command::new(binary())
        .args(["watch", "test/seen"])
        .env("QUORATE_SERVER", cluster.addresses().join(","))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary can be started");
    let mut printed = String::new();
    let mut stderr = BufReader::new(watch.stderr.take().expect("it is piped"));
    stderr.read_line(&mut printed).expect("the watch prints that it has started");
    // Close the pipe, as `head` does once it has read enough. No further event is written that would reveal
    // the closed pipe.
    drop(watch.stdout.take());
    let status = tokio::task::spawn_blocking(move || watch.wait()).await.expect("no panic");
    assert!(status.expect("it is a child").success(), "{printed}");
}

#[tokio::test]
async fn watch_exits_after_its_duration() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("quiet", "counter").await;
    let output = cluster.quorate(&["watch", "test/quiet", "--for", "200ms"]);
    assert_eq!(output.code, 0, "{output:?}");
    let output = cluster.quorate(&["watch", "test/quiet", "--count", "1", "--for", "200ms"]);
    assert!(output.code == 1 && output.stderr.contains("1 event has not arrived"), "{output:?}");
}

#[test]
fn plugin_check_reuses_compiled_plugin() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let check = |cache: &Path| {
        let mut quorate = Command::new(binary());
        quorate.args(["plugin", "check", &component_path("kv")]).env("XDG_CACHE_HOME", cache);
        let output = quorate.output().expect("it runs");
        assert!(output.status.success(), "{output:?}");
    };
    let compiled = || -> Vec<_> {
        let files =
            fs::read_dir(directory.path().join("quorate/compiled")).expect("the cache directory exists");
        let files = files.map(|file| file.expect("readable"));
        files.map(|file| (file.file_name(), file.metadata().and_then(|data| data.modified()).ok())).collect()
    };
    check(directory.path());
    let first_listing = compiled();
    assert_eq!(first_listing.len(), 1);
    check(directory.path());
    assert_eq!(compiled(), first_listing);
    let not_a_directory = directory.path().join("file");
    fs::write(&not_a_directory, "").expect("the file is written");
    check(&not_a_directory);
}
