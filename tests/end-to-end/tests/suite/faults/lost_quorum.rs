//! Tests of a node whose cluster has lost its quorum.

use quorate_end_to_end::{Cluster, requests::reason_of, wait};
use quorate_proto::{
    reason,
    v1::{Consistency, QueryRequest, commands_client::CommandsClient},
};
use tonic::{Code, Request};

#[tokio::test]
async fn lone_node_reports_no_quorum_and_serves_local_reads() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 3").await;
    cluster.assert_replicas_converge("count").await;
    cluster.node_mut(2).kill();
    cluster.node_mut(3).kill();

    // The request has no deadline, so that it waits for the node's own error, however long that takes.
    let request = Request::new(QueryRequest {
        group: "test/count".to_owned(),
        request: b"get".as_slice().into(),
        consistency: Consistency::Linearizable.into(),
        max_staleness_ms: 0,
        route: None,
    });
    let refused =
        CommandsClient::new(cluster.channel(1).await).query(request).await.expect_err("no majority");
    assert_eq!(reason_of(&refused), reason::NO_QUORUM, "{refused:?}");
    assert_eq!(refused.code(), Code::Unavailable);

    let local = cluster.query_at(1, "count", "get", Consistency::Local).await.expect("a local answer");
    assert_eq!(quorate_end_to_end::requests::reply(local.outcome.as_ref()), "3");

    cluster.node_mut(2).start();
    wait::until("node 2 is back", || cluster.status(2)).await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "4");
}
