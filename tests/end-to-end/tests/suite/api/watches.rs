//! Tests of watches on replicas that fall behind or are isolated.

use quorate_client::{Client, ClientConfig, Watched};
use quorate_end_to_end::{
    Cluster, Settings,
    wait::{self, WAIT_TIMEOUT},
};
use quorate_proto::reason;
use std::time::Duration;
use tokio::time::timeout;

const GROUP: &str = "test/count";

async fn cluster(configuration: &str) -> Cluster {
    let cluster =
        Cluster::start_with(Settings { configuration: configuration.to_owned(), ..Settings::default() })
            .await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.assert_replicas_converge("count").await;
    cluster
}

/// Returns a client of a single node, whose connection survives while that node is paused.
fn client(cluster: &Cluster, node: u64) -> Client {
    let config = ClientConfig { keep_alive_timeout: WAIT_TIMEOUT, ..ClientConfig::default() };
    Client::lazy([cluster.node(node).address()], config).expect("an address")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_reports_gap_after_snapshot_restore() {
    // More commands than the leader sends to an unresponsive follower.
    const COMMANDS: u64 = 150;
    let cluster =
        cluster("[snapshots]\nentries = 20\nlog_margin_entries = 5\n[timeouts]\nelection_ms = 3000\n").await;
    let leader = cluster.leader("count").await;
    let follower = leader % 3 + 1;
    let mut watch = client(&cluster, follower).watch(GROUP, ["changed"]).await.expect("the watch starts");
    let writer = client(&cluster, leader);
    cluster.node(follower).pause();
    for _ in 0..COMMANDS {
        writer.submit(GROUP, "add 1").await.expect("applied");
    }
    cluster.node(follower).resume();
    cluster.assert_replicas_converge("count").await;
    cluster.submit("count", "add 1").await;
    for expected in 1..=COMMANDS {
        match timeout(WAIT_TIMEOUT, watch.next()).await.expect("in time").expect("open").expect("no error") {
            Watched::Event(event) => assert_eq!(
                event.payload,
                expected.to_string(),
                "events were skipped without a gap notification"
            ),
            Watched::Missed(count) => return assert_eq!(count, 0),
        }
    }
    panic!("the follower needed no snapshot");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_node_ends_and_refuses_watches_until_it_has_leader() {
    let cluster = cluster("").await;
    let client = client(&cluster, 1);
    let mut watch = client.watch(GROUP, ["changed"]).await.expect("the watch starts");
    let mut audit =
        client.watch_audit_at(cluster.node(1).address(), None, None).await.expect("the audit stream starts");
    cluster.node(2).pause();
    cluster.node(3).pause();
    let ended = timeout(WAIT_TIMEOUT, watch.next()).await.expect("the watch ends").expect("with an error");
    assert_eq!(ended.expect_err("no event").reason, reason::GROUP_NOT_READY);
    timeout(WAIT_TIMEOUT, async { while audit.next().await.is_ok() {} })
        .await
        .expect("the audit stream ends");
    let again = timeout(Duration::from_millis(200), client.watch(GROUP, ["changed"])).await;
    assert!(!matches!(again, Ok(Ok(_))), "the isolated node accepted a watch");
    cluster.node(2).resume();
    cluster.node(3).resume();
    let start_watch = async || client.watch(GROUP, ["changed"]).await.map_err(|error| error.to_string());
    let mut watch = wait::until("the node accepts watches again", start_watch).await;
    cluster.submit("count", "add 7").await;
    let next = timeout(WAIT_TIMEOUT, watch.next()).await.expect("in time");
    assert!(matches!(&next, Some(Ok(Watched::Event(event))) if event.payload == "7"), "{next:?}");
}
