//! Tests of watches on followers that lag or are isolated.

use super::{
    cluster::{Cluster, create_request, reference, test_deadline, wait_until},
    machines::counter,
};
use crate::{RequestError, Watch, WatchMessage, WatchSpec, WatchStart};
use quorate_types::GroupId;
use std::time::Duration;
use tokio::time::timeout;

async fn open(cluster: &Cluster, node: usize, group: GroupId, start: WatchStart) -> Watch {
    let spec = WatchSpec { start, is_strict: true, ..WatchSpec::default() };
    wait_until("the watch starts", || async {
        let opened = cluster.node(node).watches.open(group, &spec, Duration::ZERO, test_deadline()).await;
        assert!(!matches!(opened, Err(RequestError::RetentionRefused { .. })), "{:?}", opened.err());
        opened.ok()
    })
    .await
}

/// Returns the log index and the cursor of the next event. At most one event may be pending, because the rest
/// of its batch is dropped.
async fn next_event(watch: &mut Watch) -> (u64, String) {
    loop {
        for message in timeout(test_deadline().remaining(), watch.next()).await.unwrap().unwrap() {
            if let WatchMessage::Event { event, cursor, .. } = message {
                return (event.position.index, cursor);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_on_lagging_replica_and_ends_when_replica_loses_quorum() {
    let mut cluster = Cluster::start(3).await;
    let plain = cluster.create_group("acme/counter", counter()).await.id;
    let mut request = create_request("acme/retaining", &reference("acme/counter@1"));
    request.limits.event_retention_ms = 3_600_000;
    let retaining = cluster.node(1).groups.create(request, test_deadline()).await.unwrap().id;
    for group in [plain, retaining] {
        cluster.converge(group).await;
        cluster.stop(3).await;
        let mut watch = open(&cluster, 1, group, WatchStart::Now).await;
        cluster.submit(group, "e").await;
        let (_, cursor) = next_event(&mut watch).await;

        cluster.start_node(3).await;
        let mut watch = open(&cluster, 3, group, WatchStart::After(cursor.parse().unwrap())).await;
        assert!(cluster.registry(3).get(group).unwrap().shared.events.has_watchers());
        let index = cluster.submit(group, "e").await.position.index;
        assert_eq!(next_event(&mut watch).await.0, index);
    }
    let mut watch = open(&cluster, 3, retaining, WatchStart::Now).await;
    watch.next().await.unwrap();
    cluster.halt(1).await;
    cluster.halt(2).await;
    let ended = timeout(test_deadline().remaining(), watch.next()).await.unwrap();
    assert!(matches!(ended, Err(RequestError::GroupNotReady { .. })), "{ended:?}");
    cluster.stop_all().await;
}
