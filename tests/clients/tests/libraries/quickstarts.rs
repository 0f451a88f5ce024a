//! The quickstart programs work, and the manual shows them unchanged.

use crate::languages;
use quorate_end_to_end::{Cluster, Settings, component, wait::WAIT_TIMEOUT};
use std::{fs, path::Path};
use tokio::time::timeout;

/// Each language and its source file.
const QUICKSTARTS: [(&str, &str); 5] = [
    ("rust", "tests/clients/rust/quickstart.rs"),
    ("python", "clients/python/examples/quickstart.py"),
    ("typescript", "clients/typescript/examples/quickstart.ts"),
    ("go", "clients/go/examples/quickstart/main.go"),
    ("java", "clients/java/examples/Quickstart.java"),
];

#[tokio::test]
async fn every_quickstart_prints_the_documented_output() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let admin = cluster.client(Default::default()).expect("a client").with_deadline(WAIT_TIMEOUT);
    let (name, plugin) = ("demo/counter".to_owned(), "demo/counter@1".to_owned());
    admin
        .upload_plugin(&plugin, fs::read(component("counter")).expect("a plugin"), |_| {})
        .await
        .expect("an upload");
    admin
        .create_group(quorate_proto::v1::CreateGroupRequest { name, plugin, ..Default::default() })
        .await
        .expect("a new group");

    // The variable is a comma-separated list.
    let servers = [cluster.node(1).address(); 2].join(",");
    let installed = QUICKSTARTS.iter().filter_map(|(language, _)| languages::quickstart(language));
    for (value, mut command) in (1..).zip(installed) {
        let finished = timeout(WAIT_TIMEOUT, command.env("QUORATE_SERVER", &servers).output()).await;
        let Ok(Ok(output)) = finished else { panic!("{command:?}: {finished:?}") };
        assert!(output.status.success(), "{command:?}: {output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{value}\n").repeat(3), "{command:?}");
    }
}

#[test]
fn the_manual_shows_each_source_file() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let read = |path| fs::read_to_string(root.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"));
    let page = read("docs/libraries.md");
    let fenced = page.split("```").skip(1).step_by(2);
    let blocks: Vec<_> = fenced.filter_map(|block| Some(block.split_once('\n')?.1)).collect();
    for (_, path) in QUICKSTARTS {
        assert!(blocks.contains(&read(path).as_str()), "no code block in docs/libraries.md equals {path}");
    }
}
