//! Tests that a node refuses to start with a wrong data directory, address or configuration.

use quorate_end_to_end::{Cluster, Node, Settings, report_skipped, wait};
use std::fs;

fn settings() -> Settings {
    Settings { nodes: 1, ..Settings::default() }
}

/// Starts a node, asserts that it exits with `code`, and returns its log.
fn start_expecting_exit(node: &mut Node, code: i32) -> String {
    node.start();
    let (status, log) = node.wait_for_exit();
    assert_eq!(status.code(), Some(code), "{log}");
    log
}

#[tokio::test]
async fn directory_of_other_node_or_cluster_is_refused() {
    let mut cluster = Cluster::start_with(settings()).await;
    let node = cluster.node_mut(1);
    assert!(node.terminate().success());
    node.reconfigure("node = 1", "node = 7");
    node.reconfigure("id = 1", "id = 7");
    let log = start_expecting_exit(node, 1);
    assert!(log.contains("FOLDER_OF_OTHER_NODE"), "{log}");
    node.reconfigure("node = 7", "node = 1");
    node.reconfigure("id = 7", "id = 1");
    node.reconfigure("cluster = \"end-to-end\"", "cluster = \"another\"");
    let log = start_expecting_exit(node, 1);
    assert!(log.contains("FOLDER_OF_OTHER_NODE") && log.contains("another"), "{log}");
    node.reconfigure("cluster = \"another\"", "cluster = \"end-to-end\"");
    node.start();
    cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_lost_directory_is_shown_as_unavailable() {
    let mut cluster = Cluster::start().await;
    let node = cluster.node_mut(3);
    assert!(node.terminate().success());
    fs::remove_dir_all(node.data_directory()).expect("the data directory is removed");
    node.start();
    let output = wait::until("the node's status shows the lost directory", async || {
        let status = cluster.quorate(&["node", "status", "3"]);
        if status.stdout.contains("FOLDER_LOST") { Ok(status) } else { Err(format!("{status:?}")) }
    })
    .await;
    assert!(output.code == 1 && output.stdout.contains("remedy:"), "{output:?}");
    assert!(
        !output.stdout.contains("running") && !output.stdout.contains("not in the catalog"),
        "{output:?}"
    );
    // The other nodes notice that this node has lost its data directory when they next try to reach it.
    wait::until("the node is listed as unavailable", async || {
        let list = cluster.quorate(&["node", "list"]);
        let is_listed = list.stdout.contains("node 3 is unavailable (FOLDER_LOST)");
        if is_listed { Ok(()) } else { Err(format!("{list:?}")) }
    })
    .await;
}

#[tokio::test]
async fn address_or_directory_in_use_is_refused() {
    let mut cluster = Cluster::start_with(settings()).await;
    let other = cluster.directory().join("other");
    let configuration = fs::read_to_string(cluster.node(1).config_file()).expect("the configuration");
    let elsewhere =
        configuration.replace(&format!("{:?}", cluster.node(1).data_directory()), &format!("{other:?}"));
    assert_ne!(configuration, elsewhere);
    let file = cluster.directory().join("other.toml");
    fs::write(&file, elsewhere).expect("the file is written");
    let serve = ["serve", "--config", file.to_str().expect("UTF-8")];
    let refused = cluster.quorate(&serve);
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(refused.stderr.contains("ADDRESS_IN_USE"), "{refused:?}");

    fs::write(&file, format!("listen = \"127.0.0.1:0\"\n{configuration}")).expect("the file is written");
    let refused = cluster.quorate(&serve);
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(refused.stderr.contains("FOLDER_IN_USE"), "{refused:?}");
    assert!(cluster.node_mut(1).terminate().success(), "the original node kept running");
}

#[tokio::test]
async fn malformed_configuration_error_names_its_line() {
    let mut cluster = Cluster::prepare(&settings());
    let node = cluster.node_mut(1);
    fs::write(node.config_file(), "cluster = \"c\"\nnode = 1\nfoldre = \"data\"\n")
        .expect("the configuration");
    let log = start_expecting_exit(node, 2);
    assert!(log.contains("CONFIG_INVALID") && log.contains("foldre") && log.contains('3'), "{log}");
}

#[tokio::test]
async fn instance_limit_above_max_map_count_is_refused() {
    let limit = fs::read_to_string("/proc/sys/vm/max_map_count").map(|limit| limit.trim().parse::<u64>());
    if !matches!(limit, Ok(Ok(..=120_000))) {
        return report_skipped("the limit on memory maps", "vm.max_map_count is unknown, or above 120,000");
    }
    let mut cluster = Cluster::prepare(&settings());
    let node = cluster.node_mut(1);
    let configuration = fs::read_to_string(node.config_file()).expect("the configuration");
    fs::write(node.config_file(), format!("{configuration}\n[limits]\nplugin_instances_max = 30_000\n"))
        .expect("the configuration");
    let log = start_expecting_exit(node, 2);
    assert!(log.contains("CONFIG_INVALID") && log.contains("sysctl -w vm.max_map_count=128192"), "{log}");
}

#[tokio::test]
async fn directory_of_other_format_version_is_refused() {
    let mut cluster = Cluster::start_with(settings()).await;
    let node = cluster.node_mut(1);
    assert!(node.terminate().success());
    let identity = node.data_directory().join("identity");
    let before = fs::read_to_string(&identity).expect("the identity file is readable");
    let format = before.lines().find(|line| line.starts_with("format = ")).expect("a format line");
    let after = before.replace(format, "format = 99");
    assert_ne!(before, after, "nothing was replaced");
    fs::write(&identity, after).expect("the file");
    let log = start_expecting_exit(node, 1);
    assert!(log.contains("FOLDER_OF_OTHER_VERSION") && log.contains("99"), "{log}");
}
