//! Handles messages from peers, and the host's reports of applied and fetched entries.

use super::{
    Replica, ReplicaFault,
    snapshots::{attached_snapshot, snapshot_point},
};
use crate::{Effect, LogEntry, RaftMessage, RaftMessageType, message::from_wire};
use quorate_types::{NodeId, ReplicaId};
use raft::{
    StateRole,
    eraftpb::{Message, MessageType},
};
use std::fmt::Display;

/// The maximum number of addresses stored for non-members. Only replicas that are being added or removed need
/// one.
const ADDRESSES_MAX: usize = 32;

impl Replica {
    /// Processes a message from a peer, and reports a snapshot that came with it if it is not needed.
    pub(crate) fn receive(
        &mut self,
        message: RaftMessage,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        let snapshot = attached_snapshot(&message);
        self.handle_message(message, effects)?;
        if let Some(point) = snapshot {
            self.report_if_snapshot_unused(point, effects);
        }
        Ok(())
    }

    fn handle_message(
        &mut self,
        message: RaftMessage,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        // Ignore messages for an earlier or later replica of this group on this node, and messages from
        // members that a recovery has excluded.
        if message.to_replica != self.replica.0 || !self.check_epoch(&message, effects)? {
            return Ok(());
        }
        let (from, node) = (ReplicaId(message.from_replica), NodeId(message.from_node));
        if message.r#type() == RaftMessageType::Wake {
            // The message has already woken this leader if it was hibernating.
            self.record_activity();
            return Ok(());
        }
        let (timestamp, promise_ms, group_ms) = (message.sent_stamp, message.promise_ms, message.group_ms);
        let (wire_kind, hibernation_fields) = (message.r#type(), (message.sleep, message.index));
        let applied = message.applied;
        match from_wire(message) {
            Ok(message) if !self.may_vote(&message) => {}
            Ok(mut message) => {
                if let Err(cause) = self.strip_or_check_entries(&mut message) {
                    self.warn_ignored(from, node, &cause);
                    return Ok(());
                }
                self.learn_address(from, node);
                let (kind, term) = (message.get_msg_type(), message.term);
                for message in self.collect_recovery_votes(message).unwrap_or_default() {
                    self.step(message, effects);
                }
                self.update_lease(kind, from.0, term, (timestamp, promise_ms));
                self.record_leader_last_index(wire_kind, term, hibernation_fields.1);
                self.record_time(kind, from.0, term, group_ms);
                self.record_applied(kind, from, term, applied);
                self.record_hibernation_fields(wire_kind, from.0, term, hibernation_fields);
            }
            Err(error) => {
                self.warn_ignored(from, node, &error);
            }
        }
        Ok(())
    }

    fn warn_ignored(&self, from: ReplicaId, node: NodeId, cause: &dyn Display) {
        let group = self.group;
        tracing::warn!(%group, %from, %node, "ignoring a message from a peer: {cause}");
    }

    fn learn_address(&mut self, replica: ReplicaId, node: NodeId) {
        if self.configuration.member(replica).is_some() {
            return;
        }
        if self.addresses.len() >= ADDRESSES_MAX && !self.addresses.contains_key(&replica) {
            self.addresses.pop_first();
        }
        self.addresses.insert(replica, node);
    }

    pub(super) fn address(&self, replica: ReplicaId) -> Option<NodeId> {
        let member = self.configuration.member(replica).map(|member| member.node);
        member.or_else(|| self.addresses.get(&replica).copied())
    }

    /// Records that the state machine has applied the log up to `index`, and resumes a deferred snapshot.
    pub(super) fn on_applied(&mut self, index: u64, effects: &mut Vec<Effect>) {
        self.apply_progress.applied(index);
        self.proposals.backlog.on_applied(index);
        if self.apply_progress.applied >= self.apply_progress.dispatched
            && let Some(snapshot) = self.deferred_snapshot.take()
        {
            let point = snapshot_point(&snapshot);
            self.step(*snapshot, effects);
            self.report_if_snapshot_unused(point, effects);
        }
    }

    fn step(&mut self, message: Message, effects: &mut Vec<Effect>) {
        if message.get_msg_type() == MessageType::MsgReadIndex {
            self.commit_notices.record_follower_read();
        }
        match message.get_msg_type() {
            MessageType::MsgSnapshot if self.pending_restore.is_some() => return,
            // Defer the snapshot, because applying may still need the entries that it replaces: after a trap,
            // a plugin's in-memory state is rebuilt from the log.
            MessageType::MsgSnapshot if self.apply_progress.applied < self.apply_progress.dispatched => {
                // A newer snapshot replaces a deferred one.
                let point = self.deferred_snapshot.replace(Box::new(message)).as_deref().map(snapshot_point);
                effects.extend(point.map(|point| Effect::SnapshotUnused { group: self.group, point }));
                return;
            }
            MessageType::MsgTimeoutNow
                if self.is_campaign_blocked() || self.is_witness || self.has_priority_zero() =>
            {
                return;
            }
            // raft-rs silently drops read requests until the leader has committed an entry in its term.
            MessageType::MsgReadIndex if self.is_leader() && !self.may_confirm_reads() => {
                self.reads.hold(message);
                return;
            }
            _ => {}
        }
        self.learn_commit(&message);
        // This fails for a message from a non-member, or for a read while there is no leader. Neither is a
        // local fault.
        let _ = self.raw_node.step(message);
    }

    /// Adopts the commit index from a vote request or response of an earlier term, which raft-rs ignores
    /// although it is still valid. Otherwise a voter that missed the commit of a membership change could wait
    /// forever for votes of the former members, which have longer logs and keep rejecting it in their earlier
    /// term.
    fn learn_commit(&mut self, message: &Message) {
        let raft = &mut self.raw_node.raft;
        let is_vote_message = matches!(
            message.get_msg_type(),
            MessageType::MsgRequestVote
                | MessageType::MsgRequestVoteResponse
                | MessageType::MsgRequestPreVote
                | MessageType::MsgRequestPreVoteResponse
        );
        if !is_vote_message || message.term >= raft.term || raft.state == StateRole::Leader {
            return;
        }
        let learned =
            message.commit_term > 0 && raft.raft_log.maybe_commit(message.commit, message.commit_term);
        if learned && raft.state != StateRole::Follower {
            // The voters may have changed, so abandon the current campaign.
            let term = raft.term;
            raft.become_follower(term, raft::INVALID_ID);
        }
    }

    /// Passes entries that were read from disk to the state machine, and to the append messages that were
    /// waiting for them.
    pub(super) fn on_fetched(&mut self, first: u64, entries: Vec<LogEntry>) -> Result<(), ReplicaFault> {
        let found = !entries.is_empty();
        let entries = self.raw_node.store().matching_prefix(first, entries);
        if self.apply_progress.fetching == Some(first) {
            self.apply_progress.fetching = None;
            if !found {
                return Err(ReplicaFault(format!(
                    "failed to read committed entry {first} from the log to apply it"
                )));
            }
            if first == self.apply_progress.dispatched + 1 {
                self.apply_progress.fetched = entries.iter().cloned().collect();
            }
        }
        for send in self.raw_node.mut_store().fetched(first, entries) {
            self.raw_node.on_entries_fetched(send);
        }
        self.raw_node.mut_store().finish_fetch();
        Ok(())
    }
}
