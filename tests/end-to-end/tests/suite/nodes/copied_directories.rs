//! Tests of a second process that runs on a copy of a node's data directory.

use crate::monitoring::broken_states::ExpectedReport;
use quorate_end_to_end::{Cluster, quorate, wait};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copied_data_directory_is_refused_and_reported() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "1");
    assert!(cluster.node_mut(3).terminate().success());
    let mut copy = cluster.copy_node(3, 4);
    cluster.node_mut(3).start();
    cluster.ready().await;

    copy.start();
    wait::until("the copy is unavailable, and reports why", || async {
        let listed = quorate(copy.address(), &["node", "list"], "");
        if listed.stdout.contains("FOLDER_RUNS_TWICE") { Ok(()) } else { Err(format!("{listed:?}")) }
    })
    .await;
    for node in [1, 2] {
        wait::until("the other nodes report the copy", || async {
            let listed = quorate(cluster.node(node).address(), &["node", "list"], "");
            let is_shown =
                listed.stdout.contains("node 3: a second process runs on a copy of its data directory");
            if is_shown { Ok(()) } else { Err(format!("{listed:?}")) }
        })
        .await;
    }
    let report = ExpectedReport {
        group: "",
        kind: "node_alarm",
        words: "a copy of its data",
        alert: "QuorateNodeRunsTwice",
    };
    report.wait(&cluster, true).await;
    // The first node to refuse the process that runs on the copied directory notifies both that process and
    // the other node. So the process's address may be in only one node's log.
    let is_logged = [1, 2].iter().any(|node| cluster.node(*node).log().contains(copy.address()));
    assert!(is_logged, "a log contains the copy's address");

    // The original node is now needed for a quorum, and is accepted even by a restarted node that has not yet
    // seen either process.
    cluster.node_mut(1).kill();
    assert_eq!(cluster.submit_reply("count", "add 1").await, "2");
    cluster.node_mut(1).start();
    cluster.ready().await;
    cluster.node_mut(2).kill();
    assert_eq!(cluster.submit_reply("count", "add 1").await, "3");
    cluster.node_mut(2).start();
    cluster.assert_replicas_converge("count").await;
}
