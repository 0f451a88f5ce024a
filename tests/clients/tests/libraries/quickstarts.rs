//! The quickstart programs work, and the manual shows them unchanged.

use crate::languages;
use quorate_end_to_end::{Cluster, Settings, component, wait::WAIT_TIMEOUT};
use std::{fs, path::Path};
use tokio::time::timeout;

/// Defines the tests of each language, given its source file.
macro_rules! quickstarts {
    ($($language:ident: $path:literal,)+) => {$(
        mod $language {
            #[tokio::test]
            async fn prints_the_documented_output() {
                super::check_output(stringify!($language)).await;
            }

            #[test]
            fn is_shown_in_the_manual() {
                super::check_manual($path);
            }
        }
    )+};
}

quickstarts! {
    rust: "tests/clients/rust/quickstart.rs",
    python: "clients/python/examples/quickstart.py",
    typescript: "clients/typescript/examples/quickstart.ts",
    go: "clients/go/examples/quickstart/main.go",
    java: "clients/java/examples/Quickstart.java",
}

async fn check_output(language: &str) {
    let Some(mut command) = languages::quickstart(language) else { return };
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
    // A quickstart has the default timeout, which must not be spent on starting the group.
    admin.group("demo/counter").submit("add 41").await.expect("the group is running");

    // The variable is a comma-separated list.
    let servers = [cluster.node(1).address(); 2].join(",");
    let finished = timeout(WAIT_TIMEOUT, command.env("QUORATE_SERVER", &servers).output()).await;
    let Ok(Ok(output)) = finished else { panic!("{command:?}: {finished:?}") };
    assert!(output.status.success(), "{command:?}: {output:?}");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "42\n".repeat(3), "{command:?}");
}

fn check_manual(path: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let read = |path| fs::read_to_string(root.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"));
    let page = read("docs/libraries.md");
    let fenced = page.split("```").skip(1).step_by(2);
    let blocks: Vec<_> = fenced.filter_map(|block| Some(block.split_once('\n')?.1)).collect();
    assert!(blocks.contains(&read(path).as_str()), "no code block in docs/libraries.md equals {path}");
}
