//! Tracks members whose state machine lags behind the leader's.
//!
//! A member can hold the whole log and still be unable to serve requests, because it is restoring a snapshot or
//! applying a backlog. Lag is measured in time, since the cost of an entry varies widely, and relative to the leader, so
//! that a group under heavy load can still change its members.

use super::{Replica, replica_map::ReplicaMap};
use quorate_types::ReplicaId;
use raft::eraftpb::MessageType;

#[derive(Default)]
pub(super) struct ApplyLag {
    /// This replica's applied index one to two election timeouts ago. A member below it is lagging.
    required_index: u64,
    /// The next value of `required_index`. `sampled_ticks_ago` is its age.
    sampled_index: u64,
    sampled_ticks_ago: usize,
    lagging: ReplicaMap<()>,
}

impl ApplyLag {
    pub(super) fn tick(&mut self, ticks: usize, election_ticks: usize, applied: u64) {
        self.sampled_ticks_ago = self.sampled_ticks_ago.saturating_add(ticks);
        if self.sampled_ticks_ago >= election_ticks {
            (self.required_index, self.sampled_index, self.sampled_ticks_ago) =
                (self.sampled_index, applied, 0);
        }
    }

    /// Discards the applied indexes that members reported in an earlier term.
    pub(super) fn reset(&mut self) {
        self.lagging.clear();
    }

    /// Whether the applied index that the member last reported showed lag. A member that reports no applied
    /// index is judged by its log alone.
    pub(super) fn is_lagging(&self, member: ReplicaId) -> bool {
        self.lagging.contains(member)
    }
}

fn carries_report(kind: MessageType) -> bool {
    matches!(kind, MessageType::MsgHeartbeatResponse | MessageType::MsgAppendResponse)
}

impl Replica {
    /// Returns the applied index to attach to an outgoing message of this kind, if any. It is 0 while a
    /// snapshot is being restored.
    pub(super) fn applied_to_report(&self, kind: MessageType) -> Option<u64> {
        let applied = if self.pending_restore.is_some() { 0 } else { self.apply_progress.applied };
        (carries_report(kind) && !self.is_witness).then_some(applied)
    }

    /// On the leader, records whether the sender of a response is lagging, given the applied index that it
    /// reported.
    pub(super) fn record_applied(
        &mut self,
        kind: MessageType,
        from: ReplicaId,
        term: u64,
        applied: Option<u64>,
    ) {
        if !carries_report(kind) || !self.is_leader() || term != self.raw_node.raft.term {
            return;
        }
        let is_lagging =
            applied.is_some_and(|applied| applied == 0 || applied < self.apply_lag.required_index);
        if is_lagging && self.configuration.member(from).is_some() {
            self.apply_lag.lagging.insert(from, ());
        } else {
            self.apply_lag.lagging.remove(from);
        }
    }

    /// Whether a voter with a higher priority is still applying its log. The leader must then stay awake, or
    /// it would not see that voter catch up.
    pub(super) fn awaits_preferred_voter(&self) -> bool {
        self.configuration.voters().any(|voter| {
            self.apply_lag.is_lagging(voter)
                && self.effective_priority(voter) > self.own_priority()
                && self.is_responsive(voter)
        })
    }
}
