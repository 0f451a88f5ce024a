//! Delivers Raft messages and snapshots from other nodes.

use super::Simulation;
use crate::{
    checks::Invariant,
    disk::WrittenSnapshot,
    faults::FaultKind,
    node::{Node, NodeProcess},
    planted::Bug,
};
use quorate_consensus::{Input, RaftMessage, RaftMessageType};
use quorate_node::{Delivery, HeldReplicas, SnapshotDecision, receive_snapshot, route_message};
use quorate_types::{Admission, GroupId, NodeId, ReplicaId};

/// The share of snapshot arrivals at which the connection back to the sender is cut.
const CUT_AFTER_SNAPSHOT_PER_MILLE: u64 = 200;

impl HeldReplicas for Node {
    fn is_open(&self, group: GroupId, replica: ReplicaId) -> bool {
        let Some(running) = &self.running else { return false };
        let local = running.replicas.get(&group).map(|local| local.replica_id);
        local.or_else(|| Some(running.witnesses.get(&group)?.replica_id)) == Some(replica)
    }

    fn has_stopped(&self, group: GroupId, replica: ReplicaId) -> bool {
        let has_stopped = |running: &NodeProcess| {
            running.failed_groups.contains(&group) || self.disk.damaged().contains_key(&group)
        };
        self.running.as_ref().is_some_and(has_stopped) && self.disk.holds(group, replica)
    }

    fn applied(&self, group: GroupId, replica: ReplicaId) -> Option<u64> {
        let local = self.running.as_ref()?.replicas.get(&group)?;
        (local.replica_id == replica).then(|| local.applied().index)
    }
}

impl Simulation {
    /// Delivers a message, if the sender can reach the target node and the target accepts it.
    pub(super) fn deliver(&mut self, from: NodeId, message: RaftMessage) {
        let to = NodeId(message.to_node);
        if !self.can_deliver(from, to) {
            self.coverage.messages_partitioned += 1;
            let is_connected = self.network.can_reach(from, to) && self.network.can_reach(to, from);
            if is_connected && self.handshake_result(to, from) == Admission::Removed {
                self.shut_down_removed_node(from);
            }
            return;
        }
        self.check_sender_not_removed(from, to);
        let needs_reply = matches!(
            message.r#type(),
            RaftMessageType::RequestVote | RaftMessageType::RequestPreVote | RaftMessageType::Wake
        );
        let (group, replica) = (GroupId(message.group), ReplicaId(message.to_replica));
        let delivery = route_message(message, &self.nodes[&to]);
        if needs_reply && self.has_stopped(to, group, replica) && !matches!(delivery, Delivery::Reply(_)) {
            let description = format!(
                "node {from} requests the vote of the stopped replica {replica} of group {group}, and gets \
                 no reply"
            );
            self.checks.violate(Invariant::StopReported, description);
        }
        match delivery {
            Delivery::RaftWorker { message, .. } => self.notify_raft(to, [Input::Message(message)]),
            Delivery::Reply(answer) => {
                self.coverage.stopped_replica_responses += 1;
                self.send(to, &answer);
            }
            Delivery::Discard => {}
        }
    }

    /// Returns whether the replica is on this node's disk, but does not run because it has failed or is
    /// damaged.
    pub(crate) fn has_stopped(&self, id: NodeId, group: GroupId, replica: ReplicaId) -> bool {
        self.nodes[&id].has_stopped(group, replica)
    }

    /// Handles a fully transferred snapshot: stores it, and then passes its message to Raft.
    pub(super) fn on_snapshot_arrived(
        &mut self,
        transfer: u64,
        snapshot: WrittenSnapshot,
        message: RaftMessage,
    ) {
        let Some(from) = self.transfers.sender(transfer) else { return };
        let (to, group) = (NodeId(message.to_node), GroupId(message.group));
        let replica = ReplicaId(message.to_replica);
        let index = snapshot.info.header.point.index;
        let decision = receive_snapshot(group, replica, index, &self.nodes[&to]);
        let is_needless = decision == SnapshotDecision::Skip;
        let refuses = is_needless && self.settings.bug == Some(Bug::RefuseNeedlessSnapshot);
        let is_refused = refuses || matches!(decision, SnapshotDecision::Refuse(_));
        // Only the forward direction matters: the last chunk may arrive just as the reverse direction is cut.
        let is_accepted = self.can_deliver(from, to) && !is_refused;
        if is_accepted && let Some(local) = self.local_replica(to, group) {
            if !is_needless {
                local.snapshots.receive(snapshot);
            }
            self.notify_raft(to, [Input::Message(message)]);
        }
        // Occasionally cut the reverse direction now, so that the sender receives neither the acknowledgment
        // nor Raft's response.
        let cuts = self.faults.is_enabled(FaultKind::LostSnapshot)
            && self.random.network.chance(CUT_AFTER_SNAPSHOT_PER_MILLE);
        if cuts && !is_needless {
            self.network.cut(to, from);
            self.last_disruption = self.now;
        }
        // The acknowledgment may be lost even though the snapshot arrived.
        let is_acknowledged = is_accepted
            && self.can_deliver(to, from)
            && !self.random.network.chance(self.faults.drop_per_mille);
        if !is_acknowledged {
            self.coverage.snapshots_lost += 1;
        }
        self.end_transfer(transfer, is_acknowledged);
    }
}
