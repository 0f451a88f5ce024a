//! Tests of received snapshots that Raft does not need.

use super::{
    cluster::{Cluster, test_deadline, wait_until},
    machines::key_value_store,
};
use crate::peers::InboundHandle;
use quorate_consensus::{RaftMessage, RaftMessageType};
use quorate_proto::peer::v1::SnapshotPoint;
use quorate_transport::{Lane, PeerInbound};
use quorate_types::NodeId;

#[tokio::test(flavor = "multi_thread")]
async fn obsolete_received_snapshot_is_deleted() {
    let mut cluster = Cluster::start(3).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    for _ in 0..5 {
        cluster.submit(group, "a1").await;
    }
    cluster.converge(group).await;
    let (leader, taken) = wait_until("the leader takes a snapshot", || async {
        let leader = cluster.leader(group).await;
        let taken = cluster.node(leader).requests.snapshot(group, test_deadline()).await.ok()?;
        Some((leader, taken.index))
    })
    .await;
    let sender = cluster.registry(leader).get(group).expect("the leader's replica");
    let follower =
        cluster.running_nodes().into_iter().find(|node_number| *node_number != leader).expect("a follower");
    let replica = cluster.registry(follower).get(group).expect("the follower's replica");

    // Simulate a snapshot that arrived while the follower caught up from the log.
    let mut file = sender.shared.snapshots.send(taken).expect("just taken");
    let snapshots = replica.shared.snapshots.clone();
    let mut incoming =
        snapshots.receive(&file.manifest(), file.total_bytes()).expect("the snapshot is accepted");
    incoming.write(0, &file.read_at(0, usize::MAX).expect("read")).expect("written");
    incoming.finish().expect("the snapshot is complete");
    assert_eq!(snapshots.list().len(), 1);
    let info = file.info().header.point.clone();
    let mut message = RaftMessage {
        group: group.0,
        from_replica: sender.shared.replica.0,
        to_replica: replica.shared.replica.0,
        from_node: node_id(leader).0,
        to_node: node_id(follower).0,
        term: info.term,
        snapshot: Some(SnapshotPoint {
            index: info.index,
            term: info.term,
            configuration: Some((&info.configuration).into()),
        }),
        ..RaftMessage::default()
    };
    message.set_type(RaftMessageType::Snapshot);
    let inbound = InboundHandle::default();
    inbound.connect(cluster.receiver(follower));
    inbound.receive(node_id(leader), Lane::Append, vec![message]);

    wait_until("the snapshot is gone", || async { snapshots.list().is_empty().then_some(()) }).await;
    cluster.submit(group, "a2").await;
    cluster.converge(group).await;
    drop((sender, replica, file, snapshots));
    cluster.stop_all().await;
}

fn node_id(node_number: usize) -> NodeId {
    NodeId(u64::try_from(node_number).expect("small"))
}
