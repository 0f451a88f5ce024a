//! Tests of the consistency levels of queries.

use quorate_end_to_end::{Cluster, quorate, wait};

#[tokio::test]
async fn only_stale_queries_succeed_without_quorum() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 3").await;
    cluster.assert_replicas_converge("count").await;
    let leader = cluster.leader("count").await;
    let query = |cluster: &Cluster, node: u64, timeout: &str, consistency: &[&str]| {
        let mut arguments = vec!["query", "test/count", "get", "--timeout", timeout];
        arguments.extend(consistency);
        quorate(cluster.node(node).address(), &arguments, "")
    };
    let bounded = ["--consistency", "bounded", "--max-staleness", "10min"];
    for node in [1, 2, 3] {
        for consistency in [
            &bounded[..],
            &["--consistency", "linearizable"],
            &["--consistency", "lease"],
            &["--consistency", "local"],
        ] {
            let output = query(&cluster, node, "60s", consistency);
            assert_eq!((output.code, output.stdout.trim()), (0, "3"), "{output:?}");
        }
    }
    for node in [1, 2, 3] {
        if node != leader {
            cluster.node_mut(node).kill();
        }
    }
    // The leader lease expires while the test waits for the first of these queries.
    for consistency in [
        &["--consistency", "linearizable"][..],
        &["--consistency", "lease"],
        &["--consistency", "bounded", "--max-staleness", "1ms"],
    ] {
        wait::until("the node reports that it has no quorum", || async {
            let output = query(&cluster, leader, "4s", consistency);
            assert_ne!(output.code, 0, "{output:?}");
            // The node sends this error near the deadline, so the client may time out first.
            if output.stderr.contains("NO_QUORUM") { Ok(()) } else { Err(format!("{output:?}")) }
        })
        .await;
    }
    let output = query(&cluster, leader, "60s", &bounded);
    assert_eq!((output.code, output.stdout.trim()), (0, "3"), "{output:?}");
}
