//! Routes the Raft messages and snapshots that other nodes send to this node's replicas.

use crate::{applying::ApplyInput, planted::planted};
use quorate_consensus::{RaftMessage, RaftMessageType, RequestId, stopped_response};
use quorate_types::{GroupId, ReplicaId};

/// Looks up the replicas and witnesses on a node's disk.
pub trait HeldReplicas {
    /// Returns whether the replica has been opened since the node started.
    fn is_open(&self, group: GroupId, replica: ReplicaId) -> bool;

    /// Returns whether the replica has stopped, and will not run again before the node restarts, if ever.
    fn has_stopped(&self, group: GroupId, replica: ReplicaId) -> bool;

    /// Returns the replica's applied index, or `None` if it is not open or is a witness.
    fn applied(&self, group: GroupId, replica: ReplicaId) -> Option<u64>;
}

/// The destination of an incoming Raft message.
#[derive(Clone, Debug, PartialEq)]
pub enum Delivery {
    /// Pass the message to the Raft worker.
    RaftWorker {
        message: RaftMessage,
        /// The index of the snapshot that preceded the message. If the message is dropped before it reaches
        /// the Raft worker, Raft never decides on that snapshot, so it must be reported as
        /// [unused](ApplyInput::SnapshotUnused).
        snapshot: Option<u64>,
    },
    /// Send this reply on behalf of a stopped replica. Otherwise, the sender would consider the replica
    /// alive, and refuse to recover the group without it.
    Reply(RaftMessage),
    /// Drop the message, because the replica is not on this node yet, or no longer is.
    Discard,
}

/// Decides how to deliver an incoming message.
pub fn route_message(message: RaftMessage, held: &impl HeldReplicas) -> Delivery {
    let (group, replica) = (GroupId(message.group), ReplicaId(message.to_replica));
    if let Some(answer) = stopped_response(&message)
        && held.has_stopped(group, replica)
        && !planted!(StoppedReplicaSilent)
    {
        return Delivery::Reply(answer);
    }
    // Coalesced heartbeats belong to no single group. The Raft worker unpacks them.
    if message.r#type() == RaftMessageType::Beat || held.is_open(group, replica) {
        let snapshot = message.snapshot.as_ref().map(|point| point.index);
        return Delivery::RaftWorker { message, snapshot };
    }
    Delivery::Discard
}

/// Returns the requests that wait for `work`, which Raft emitted for a replica that has just left this node.
/// Their callers should be told immediately that the outcome is unknown, instead of waiting for their
/// deadlines.
#[must_use]
pub fn waiting_requests<W>(work: ApplyInput<W>) -> Vec<RequestId> {
    match work {
        ApplyInput::Entries(entries) => entries.into_iter().flat_map(|(_, requests)| requests).collect(),
        _ => Vec::new(),
    }
}

/// The decision on a snapshot that another node offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotDecision {
    /// Store the snapshot on disk, and then deliver its message.
    Store,
    /// The replica has already applied the snapshot's index. Acknowledge the snapshot and deliver its message
    /// anyway, so that Raft reports the replica's progress. Otherwise, the leader would keep resending the
    /// snapshot.
    Skip,
    /// Refuse the snapshot for this reason.
    Refuse(&'static str),
}

/// Decides whether to accept a snapshot at `index` that is offered to a replica.
pub fn receive_snapshot(
    group: GroupId,
    replica: ReplicaId,
    index: u64,
    held: &impl HeldReplicas,
) -> SnapshotDecision {
    match held.applied(group, replica) {
        None => SnapshotDecision::Refuse("no such replica runs on this node"),
        Some(_) if held.has_stopped(group, replica) => {
            SnapshotDecision::Refuse("the replica on this node has stopped")
        }
        Some(applied) if applied >= index => SnapshotDecision::Skip,
        Some(_) => SnapshotDecision::Store,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(7);
    const OPEN: ReplicaId = ReplicaId(1);
    const STOPPED: ReplicaId = ReplicaId(2);
    /// A replica that was never opened, because its data is damaged.
    const DAMAGED: ReplicaId = ReplicaId(3);

    struct TestReplicas;

    impl HeldReplicas for TestReplicas {
        fn is_open(&self, group: GroupId, replica: ReplicaId) -> bool {
            group == GROUP && [OPEN, STOPPED].contains(&replica)
        }

        fn has_stopped(&self, group: GroupId, replica: ReplicaId) -> bool {
            group == GROUP && [STOPPED, DAMAGED].contains(&replica)
        }

        fn applied(&self, group: GroupId, replica: ReplicaId) -> Option<u64> {
            self.is_open(group, replica).then_some(8)
        }
    }

    fn message(kind: RaftMessageType, to: ReplicaId) -> RaftMessage {
        let mut message = RaftMessage { group: GROUP.0, to_replica: to.0, ..RaftMessage::default() };
        message.set_type(kind);
        message
    }

    fn to_raft_worker(message: &RaftMessage, snapshot: Option<u64>) -> Delivery {
        Delivery::RaftWorker { message: message.clone(), snapshot }
    }

    #[test]
    fn message_for_an_open_replica_goes_to_the_raft_worker() {
        let vote = message(RaftMessageType::RequestVote, OPEN);
        assert_eq!(route_message(vote.clone(), &TestReplicas), to_raft_worker(&vote, None));
        let elsewhere = message(RaftMessageType::RequestVote, ReplicaId(9));
        assert_eq!(route_message(elsewhere, &TestReplicas), Delivery::Discard);
        let heartbeats = RaftMessage { group: 0, ..message(RaftMessageType::Beat, ReplicaId(0)) };
        assert_eq!(route_message(heartbeats.clone(), &TestReplicas), to_raft_worker(&heartbeats, None));
    }

    #[test]
    fn stopped_replica_answers_vote_requests_with_a_stopped_message() {
        for replica in [STOPPED, DAMAGED] {
            for kind in [RaftMessageType::RequestVote, RaftMessageType::RequestPreVote, RaftMessageType::Wake]
            {
                let Delivery::Reply(answer) = route_message(message(kind, replica), &TestReplicas) else {
                    panic!("{kind:?} is not answered for replica {replica}")
                };
                assert_eq!(answer.r#type(), RaftMessageType::Stopped);
                assert_eq!(answer.from_replica, replica.0);
            }
        }
    }

    #[test]
    fn snapshot_message_is_delivered_with_the_snapshot_index() {
        let mut snapshot_message = message(RaftMessageType::Snapshot, OPEN);
        snapshot_message.snapshot.get_or_insert_default().index = 9;
        assert_eq!(
            route_message(snapshot_message.clone(), &TestReplicas),
            to_raft_worker(&snapshot_message, Some(9))
        );
    }

    #[test]
    fn snapshot_is_stored_only_for_a_running_replica_that_lags() {
        let offered = |replica, index| receive_snapshot(GROUP, replica, index, &TestReplicas);
        assert_eq!(offered(OPEN, 9), SnapshotDecision::Store);
        assert_eq!(offered(OPEN, 8), SnapshotDecision::Skip);
        assert!(matches!(offered(STOPPED, 9), SnapshotDecision::Refuse(_)));
        assert!(matches!(offered(DAMAGED, 9), SnapshotDecision::Refuse(_)));
    }
}
