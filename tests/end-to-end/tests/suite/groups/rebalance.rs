//! Tests of `quorate group rebalance`, which spreads leaders over the nodes.

use quorate_end_to_end::{Cluster, Settings};
use serde_json::Value;

const GROUPS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
/// A long election timeout, so that leaders move only when a test moves them, even on a busy machine.
const CONFIGURATION: &str = "[timeouts]\nelection_ms = 5000\n";

/// Starts three nodes with six groups, all led by node 1.
async fn cluster_led_by_node_1() -> Cluster {
    let settings = Settings { configuration: CONFIGURATION.to_owned(), ..Settings::default() };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload("counter").await;
    for group in GROUPS {
        cluster.create(group, "counter").await;
        cluster.submit(group, "add 1").await;
        cluster.transfer_leadership(group, 1).await;
    }
    cluster
}

fn reported_leader_counts(report: &Value, field: &str) -> Vec<u64> {
    let nodes = report["nodes"].as_array().expect("nodes").iter();
    nodes.map(|node| node[field].as_u64().expect("a number")).collect()
}

fn transfer_count(report: &Value) -> usize {
    report["hand_overs"].as_array().expect("a list of transfers").len()
}

async fn leader_counts(cluster: &Cluster) -> Vec<u64> {
    let mut counts = vec![0; 3];
    for group in GROUPS {
        let leader = cluster.leader(group).await;
        counts[usize::try_from(leader - 1).expect("a valid node ID")] += 1;
    }
    counts
}

#[tokio::test]
async fn rebalance_spreads_leaders_and_respects_limit_on_number_of_transfers() {
    let cluster = cluster_led_by_node_1().await;
    let rebalance = |extra_args: &[&str]| {
        cluster.quorate(&[&["group", "rebalance", "--output", "json"][..], extra_args].concat()).json()
    };
    let planned = rebalance(&["--dry-run"]);
    assert_eq!(
        (transfer_count(&planned), reported_leader_counts(&planned, "before")),
        (4, vec![6, 0, 0]),
        "{planned}"
    );
    assert_eq!(leader_counts(&cluster).await, [6, 0, 0], "a dry run changes nothing");

    let limited = rebalance(&["--max", "1"]);
    assert_eq!(
        reported_leader_counts(&limited, "after").iter().filter(|count| **count == 1).count(),
        1,
        "{limited}"
    );
    let rest = rebalance(&[]);
    assert_eq!((transfer_count(&rest), reported_leader_counts(&rest, "after")), (3, vec![2, 2, 2]), "{rest}");
    assert_eq!(leader_counts(&cluster).await, [2, 2, 2]);
    assert_eq!(transfer_count(&rebalance(&[])), 0);
    for group in GROUPS {
        assert_eq!(cluster.submit_reply(group, "add 1").await, "2");
    }
    let others = cluster.quorate(&["group", "rebalance", "--tenant", "other"]);
    assert!(others.stdout.contains("nothing to transfer"), "{others:?}");
}

#[tokio::test]
async fn rebalance_skips_unreachable_node() {
    let mut cluster = cluster_led_by_node_1().await;
    cluster.node_mut(3).kill();
    let report = quorate_end_to_end::wait::until("the killed node is reported as silent", || async {
        let output = cluster.quorate(&["group", "rebalance", "--dry-run", "--output", "json"]);
        let report = output.json();
        let targets_down_node = report["hand_overs"]
            .as_array()
            .expect("a list of transfers")
            .iter()
            .any(|transfer| transfer["to_node"] == 3);
        if targets_down_node || report["silent_nodes"] != serde_json::json!([3]) {
            Err(report.to_string())
        } else {
            Ok(report)
        }
    })
    .await;
    assert_eq!(transfer_count(&report), 3, "{report}");
    let output = cluster.quorate(&["group", "rebalance"]);
    assert_eq!(output.code, 0, "{output:?}");
    assert!(output.stdout.contains("node 3 did not answer"), "{output:?}");
    assert_eq!(leader_counts(&cluster).await, [3, 3, 0]);
}
