//! Who waits for something of a replica, and how they are answered.

use crate::{
    RequestError,
    view::SnapshotTaken,
    waiters::{ReadFailure, ReadTicket},
};
use quorate_consensus::Refusal;
use quorate_node::applying::NotServed;
use quorate_replica::StoreSnapshot;
use quorate_types::GroupId;
use tokio::sync::oneshot;

/// Somebody who waits.
pub(crate) enum Caller {
    /// For the state to be new enough, and perhaps for queries.
    Read(Vec<ReadTicket>),
    /// For a snapshot to be taken.
    Snapshot(oneshot::Sender<Result<SnapshotTaken, RequestError>>),
    /// For the state of a store machine, to send it.
    State(oneshot::Sender<StoreSnapshot>),
}

impl Caller {
    /// Says why there is no answer. Whoever asked may have gone.
    pub(crate) fn refuse(self, group: GroupId, why: NotServed) {
        match self {
            Self::Read(tickets) => tickets.into_iter().for_each(|ticket| match why.clone() {
                NotServed::Closed => ticket.refuse(Refusal::NotHere),
                why => ticket.fail(ReadFailure::Error(error(group, why))),
            }),
            Self::Snapshot(reply) => {
                let _ = reply.send(Err(error(group, why)));
            }
            // That nothing comes says it.
            Self::State(reply) => drop(reply),
        }
    }

    /// The state is as new as it was waited for.
    pub(crate) fn reached(self) {
        if let Self::Read(tickets) = self {
            tickets.into_iter().for_each(|ticket| drop(ticket.reply.send(Ok(Vec::new()))));
        }
    }

    pub(crate) fn snapshot_taken(self, taken: SnapshotTaken) {
        if let Self::Snapshot(reply) = self {
            let _ = reply.send(Ok(taken));
        }
    }

    /// The transfer may have been given up meanwhile.
    pub(crate) fn state(self, state: StoreSnapshot) {
        if let Self::State(reply) = self {
            drop(reply.send(state));
        }
    }
}

fn error(group: GroupId, why: NotServed) -> RequestError {
    match why {
        NotServed::Stopped { why } => RequestError::ReplicaFailed { group, why },
        NotServed::Closed => {
            RequestError::ReplicaFailed { group, why: "the replica is being closed".to_owned() }
        }
        NotServed::NotLeader => RequestError::NotLeader { group, leader: None },
        NotServed::Unreadable { why } => RequestError::QueryFailed { why },
        NotServed::NotSaved { why } => RequestError::SnapshotFailed { why },
    }
}
