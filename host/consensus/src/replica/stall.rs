//! Detects when replication to the local replica has stalled.
//!
//! The Raft role does not show this. A learner or a low-priority voter still names its leader after that
//! leader falls silent, and a follower whose responses are lost receives heartbeats but no entries.

use super::{Replica, election_ticks};
use crate::{Effect, RaftMessageType};

/// Replication has stalled after this many election timeouts without progress. An ordinary failover takes fewer.
pub const STALL_ELECTION_TIMEOUTS: u32 = 4;

#[derive(Default)]
pub(super) struct StallDetector {
    /// The ticks since the replica last led, advanced its commit index, or learned that it has the whole log.
    ticks: usize,
    commit: u64,
    is_reported: bool,
}

impl StallDetector {
    pub(super) fn tick(&mut self) {
        self.ticks = self.ticks.saturating_add(1);
    }
}

impl Replica {
    /// Resets the stall timer if a heartbeat shows that this replica has committed the leader's whole log. A
    /// heartbeat carries its sender's last index.
    pub(super) fn record_leader_last_index(&mut self, kind: RaftMessageType, term: u64, last_index: u64) {
        let raft = &self.raw_node.raft;
        if kind == RaftMessageType::Heartbeat && term == raft.term && last_index <= raft.raft_log.committed {
            self.stall.ticks = 0;
        }
    }

    pub(super) fn report_stall(&mut self, effects: &mut Vec<Effect>) {
        let commit = self.raw_node.raft.raft_log.committed;
        // A leader without a quorum steps down by itself.
        if std::mem::replace(&mut self.stall.commit, commit) != commit || self.is_leader() {
            self.stall.ticks = 0;
        }
        let is_stalled = self.stall.ticks / election_ticks(&self.config) >= STALL_ELECTION_TIMEOUTS as usize;
        if std::mem::replace(&mut self.stall.is_reported, is_stalled) != is_stalled {
            effects.push(Effect::ReplicationStalled { group: self.group, is_stalled });
        }
    }
}
