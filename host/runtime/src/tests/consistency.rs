//! Tests of the query consistency levels: how fresh their results are, and when they need a quorum.

use super::{
    cluster::{Cluster, query_counter},
    machines::counter,
};
use crate::{Consistency, Deadline, NodeHandle};
use bytes::Bytes;
use quorate_types::GroupId;
use std::time::{Duration, Instant};

const WITHIN_A_MINUTE: Consistency = Consistency::Bounded { max_staleness: Duration::from_secs(60) };
const WITHIN_A_MILLISECOND: Consistency = Consistency::Bounded { max_staleness: Duration::from_millis(1) };

async fn query_error(node: &NodeHandle, group: GroupId, consistency: Consistency) -> Option<&'static str> {
    query_error_within(Duration::from_secs(2), node, group, consistency).await
}

async fn query_error_within(
    time: Duration,
    node: &NodeHandle,
    group: GroupId,
    consistency: Consistency,
) -> Option<&'static str> {
    let short = Deadline::after(time);
    node.requests.query(group, Bytes::new(), None, consistency, short).await.err().map(|error| error.reason())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_replica_serves_every_consistency_level() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    for expected in 1..=3 {
        cluster.submit(group, "a").await;
        for node_number in cluster.running_nodes() {
            let node = cluster.node(node_number);
            for consistency in [Consistency::Lease, WITHIN_A_MILLISECOND, Consistency::Linearizable] {
                assert_eq!(query_counter(&node, group, consistency).await.0, expected, "{consistency:?}");
            }
        }
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bounded_staleness_query_needs_quorum_only_when_local_state_is_too_stale() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/counter", counter()).await.id;
    cluster.submit(group, "a").await;
    cluster.converge(group).await;
    assert_eq!(query_counter(&cluster.node(3), group, WITHIN_A_MINUTE).await.0, 1);
    cluster.stop(1).await;
    cluster.stop(2).await;
    let node = cluster.node(3);
    assert_eq!(query_error(&node, group, Consistency::Linearizable).await, Some("NO_QUORUM"));
    let started = Instant::now();
    let refused =
        query_error_within(Duration::from_millis(50), &node, group, Consistency::Linearizable).await;
    // The reason depends on how long the query really waited.
    let outlasted_election = started.elapsed() > node.config.current().election_timeout;
    assert!(
        refused == Some("DEADLINE_EXCEEDED") || (outlasted_election && refused == Some("NO_QUORUM")),
        "{refused:?}"
    );
    assert_eq!(
        query_counter(&node, group, WITHIN_A_MINUTE).await.0,
        1,
        "the state was confirmed less than a minute ago"
    );
    assert_eq!(query_error(&node, group, WITHIN_A_MILLISECOND).await, Some("NO_QUORUM"));
    assert_eq!(
        query_error(&node, group, Consistency::Lease).await,
        Some("NO_QUORUM"),
        "the lease has expired"
    );
    drop(node);
    cluster.start_node(1).await;
    assert_eq!(query_counter(&cluster.node(3), group, WITHIN_A_MILLISECOND).await.0, 1);
    cluster.stop_all().await;
}
