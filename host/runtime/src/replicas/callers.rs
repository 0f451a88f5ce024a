//! Defines the callers that wait for a replica, and delivers their responses.

use crate::{
    RequestError,
    view::SnapshotTaken,
    waiters::{PendingRead, ReadFailure},
};
use quorate_consensus::Refusal;
use quorate_node::applying::ReplicaRefusal;
use quorate_replica::StoreSnapshot;
use quorate_types::GroupId;
use tokio::sync::oneshot;

/// A caller that waits for a response from a replica.
pub(crate) enum Caller {
    /// Waits for the state to be current enough, and optionally for query results.
    Read(Vec<PendingRead>),
    /// Waits for a snapshot to be taken.
    Snapshot(oneshot::Sender<Result<SnapshotTaken, RequestError>>),
    /// Waits for the state of a store machine, to send it to a peer.
    State(oneshot::Sender<StoreSnapshot>),
}

impl Caller {
    /// Fails the request. The caller may no longer be waiting.
    pub(crate) fn refuse(self, group: GroupId, refusal: ReplicaRefusal) {
        match self {
            Self::Read(tickets) => tickets.into_iter().for_each(|ticket| match refusal.clone() {
                ReplicaRefusal::Closed => ticket.refuse(Refusal::NoLocalReplica),
                refusal => ticket.fail(ReadFailure::Error(to_request_error(group, refusal))),
            }),
            Self::Snapshot(reply) => {
                let _ = reply.send(Err(to_request_error(group, refusal)));
            }
            // Dropping the sender signals the failure.
            Self::State(reply) => drop(reply),
        }
    }

    /// Notifies the readers that the state has reached the index that they waited for.
    pub(crate) fn notify_index_reached(self) {
        if let Self::Read(tickets) = self {
            tickets.into_iter().for_each(|ticket| drop(ticket.reply.send(Ok(Vec::new()))));
        }
    }

    pub(crate) fn send_snapshot_result(self, taken: SnapshotTaken) {
        if let Self::Snapshot(reply) = self {
            let _ = reply.send(Ok(taken));
        }
    }

    /// Delivers the store's state. The snapshot transfer may have been abandoned in the meantime.
    pub(crate) fn send_state(self, state: StoreSnapshot) {
        if let Self::State(reply) = self {
            drop(reply.send(state));
        }
    }
}

fn to_request_error(group: GroupId, refusal: ReplicaRefusal) -> RequestError {
    match refusal {
        ReplicaRefusal::Stopped { reason } => RequestError::ReplicaFailed { group, detail: reason },
        ReplicaRefusal::Closed => {
            RequestError::ReplicaFailed { group, detail: "the replica is being closed".to_owned() }
        }
        ReplicaRefusal::NotLeader => RequestError::NotLeader { group, leader: None },
        ReplicaRefusal::Unreadable { reason } => RequestError::QueryFailed { detail: reason },
        ReplicaRefusal::SaveFailed { reason } => RequestError::SnapshotFailed { detail: reason },
    }
}
