//! Tests the documented workflow from `quorate plugin new` to the plugin's first reply.

use quorate_end_to_end::{Cluster, Output, quorate_in};
use std::path::Path;

const SDK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../guest-sdk/rust");

fn expect_success(output: &Output) -> &str {
    assert_eq!(output.code, 0, "{output:?}");
    output.stdout.trim()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_store_and_memory_plugins_build_and_answer_requests() {
    let cluster = Cluster::start().await;
    let servers = cluster.addresses().join(",");
    let directory = cluster.directory();
    let run = |line: &str| {
        let arguments: Vec<&str> = line.split(' ').collect();
        quorate_in(directory, &servers, &arguments, "")
    };
    for (name, kind, replies) in
        [("words", "store", [("tea", "1"), ("tea", "2")]), ("sum", "memory", [("5", "5"), ("7", "12")])]
    {
        // Without `--sdk`, the project gets its own copy of the SDK, because its directory is outside the
        // repository.
        let sdk = if kind == "store" { format!(" --sdk {SDK}") } else { String::new() };
        expect_success(&run(&format!("plugin new {name} --kind {kind}{sdk}")));
        expect_success(&run(&format!("plugin build {name}")));
        let checked = run(&format!("plugin check {name}.wasm --output json")).json();
        assert_eq!(checked["kind"], kind, "{checked}");
        expect_success(&run(&format!("plugin upload me/{name}@1 {name}.wasm")));
        expect_success(&run(&format!("group create me/{name} --plugin me/{name}@1")));
        for (command, expected) in replies {
            assert_eq!(expect_success(&run(&format!("submit me/{name} {command}"))), expected);
        }
        let (last, expected) = replies[1];
        assert_eq!(expect_success(&run(&format!("query me/{name} {last}"))), expected);
    }
    let again = run(&format!("plugin new words --sdk {SDK}"));
    assert!(again.code == 1 && again.stderr.contains("already exists"), "{again:?}");
    let manifest = directory.join(Path::new("words/Cargo.toml"));
    assert!(manifest.exists(), "the existing project is untouched");
}
