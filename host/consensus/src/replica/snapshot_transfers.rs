//! Tracks the snapshots that a leader is sending: at most one to each follower.
//!
//! A follower keeps only its newest incoming transfer. If two overlapped, the failure of the older one would
//! make Raft start a third, which would displace the second, and so on forever.

use super::Replica;
use crate::{Effect, RaftMessage, SnapshotTransferId};
use quorate_types::{NodeId, ReplicaId};
use raft::SnapshotStatus;

/// A transfer whose outcome the host has not reported yet.
pub(super) struct InFlightSnapshot {
    id: SnapshotTransferId,
    /// The follower will need the entries after this index.
    pub(super) index: u64,
}

impl Replica {
    /// Starts a transfer, unless one is already in flight to that follower. In that case, its outcome also
    /// answers this request.
    pub(super) fn send_snapshot(
        &mut self,
        to: ReplicaId,
        node: NodeId,
        message: RaftMessage,
        effects: &mut Vec<Effect>,
    ) {
        self.cancel_obsolete_snapshots(effects);
        let id = SnapshotTransferId { group: self.group, to, term: message.term };
        if self.is_obsolete(id) || self.snapshot_transfers.iter().any(|transfer| transfer.id == id) {
            return;
        }
        let index = message.snapshot.as_ref().map_or(0, |point| point.index);
        self.snapshot_transfers.push(InFlightSnapshot { id, index });
        effects.push(Effect::SendSnapshot { id, node, message });
    }

    /// Passes the outcome of a transfer to Raft, unless the transfer was canceled.
    pub(super) fn on_snapshot_sent(&mut self, id: SnapshotTransferId, delivered: bool) {
        let Some(position) = self.snapshot_transfers.iter().position(|transfer| transfer.id == id) else {
            return;
        };
        self.snapshot_transfers.remove(position);
        if !self.is_obsolete(id) {
            let status = if delivered { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
            self.raw_node.report_snapshot(id.to.0, status);
        }
    }

    fn is_obsolete(&self, id: SnapshotTransferId) -> bool {
        !self.is_leader()
            || self.raw_node.raft.term != id.term
            || self.raw_node.raft.prs().get(id.to.0).is_none()
    }

    /// Cancels the transfers of an earlier leadership, which would displace the new leader's, and those to removed members.
    pub(super) fn cancel_obsolete_snapshots(&mut self, effects: &mut Vec<Effect>) {
        while let Some(position) =
            self.snapshot_transfers.iter().position(|transfer| self.is_obsolete(transfer.id))
        {
            effects.push(Effect::CancelSnapshot(self.snapshot_transfers.remove(position).id));
        }
    }

    pub(super) fn cancel_all_snapshots(&mut self, effects: &mut Vec<Effect>) {
        effects.extend(self.snapshot_transfers.drain(..).map(|transfer| Effect::CancelSnapshot(transfer.id)));
    }
}
