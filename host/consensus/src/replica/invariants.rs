//! Asserts Raft's safety invariants. The checks are cheap, and also run in release builds.
//!
//! raft-rs maintains these invariants, and the surrounding code must not break them. Continuing after a
//! violation could lose acknowledged data, so the replica stops before any of the step's output is written or
//! sent, and its group continues without it (see `slot.rs`). Assertions about a single component are in
//! `disk.rs`, `reads.rs` and `log_window.rs`.

use super::Replica;
use crate::{LogEntry, log_window::hard_state};
use quorate_types::Member;
use raft::eraftpb::{Message, MessageType};

impl Replica {
    /// Asserts that the commit index never decreases, and that a majority has a newly committed entry on
    /// disk. The majority is that of the current configuration, so this must run before the next
    /// configuration takes effect.
    pub(super) fn check_commit(&mut self) {
        let committed = self.raw_node.raft.raft_log.committed;
        let before = self.checked_commit;
        assert!(committed >= before, "the commit index moved back from {before} to {committed}");
        // Check only commits in the current term: this replica may have learned of commits in earlier terms
        // before it was elected.
        let is_current_term =
            || self.raw_node.raft.raft_log.term(committed).is_ok_and(|term| term == self.raw_node.raft.term);
        if committed > before && self.is_leader() && is_current_term() {
            let incoming = self.configuration.members.iter().filter(|member| member.role.is_voting());
            let is_replicated = self.has_majority(incoming, committed)
                && self.has_majority(self.configuration.outgoing.iter(), committed);
            assert!(is_replicated, "entry {committed} is committed, but no majority has it on disk");
        }
        self.checked_commit = committed;
    }

    /// Whether a majority of `voters` has the log on disk up to `index`, as far as the leader knows.
    fn has_majority<'a>(&self, voters: impl Iterator<Item = &'a Member>, index: u64) -> bool {
        let (mut holders, mut total) = (0, 0);
        for voter in voters {
            total += 1;
            holders += usize::from(self.durable_index_of(voter.replica) >= index);
        }
        total == 0 || holders > total / 2
    }

    /// Asserts that `entry` is the next entry to dispatch to the state machine, and that it matches the log.
    pub(super) fn check_dispatch(&self, entry: &LogEntry) {
        let next = self.apply_progress.dispatched + 1;
        assert!(
            entry.index == next,
            "entry {} is about to be applied, but entry {next} was expected",
            entry.index
        );
        let term = self.raw_node.store().term_at(next);
        assert!(
            term == Some(entry.term),
            "entry {next} has term {}, but the log has term {term:?} at that index",
            entry.term
        );
    }

    /// Asserts that the state on which a message depends is durable before it is sent: entries before their
    /// acknowledgment, and the term and vote before a vote request, a vote, or a leader's message. Messages
    /// of earlier terms are exempt, because Raft allows their entries to have been overwritten since.
    pub(super) fn check_durable_before_send(&self, message: &Message) {
        let raft = &self.raw_node.raft;
        if message.term != raft.term || message.reject {
            return;
        }
        match message.get_msg_type() {
            MessageType::MsgAppendResponse => {
                let index = message.index;
                assert!(
                    self.disk.is_log_durable(index),
                    "entry {index} is acknowledged before it is on disk"
                );
            }
            MessageType::MsgRequestVote
            | MessageType::MsgRequestVoteResponse
            | MessageType::MsgHeartbeat
            | MessageType::MsgAppend
            | MessageType::MsgSnapshot
            | MessageType::MsgTimeoutNow => {
                let is_durable = self.disk.is_vote_durable(hard_state(&raft.hard_state()));
                assert!(
                    is_durable,
                    "a message relies on the vote in term {}, which is not yet on disk",
                    raft.term
                );
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{HardState, LogPoint, Now, RaftState, RaftWorkerConfig};
    use quorate_types::{GroupId, MemberRole, NodeId, ReplicaId};
    use std::{
        panic::{AssertUnwindSafe, catch_unwind},
        sync::Arc,
    };

    /// Returns a newly elected leader of three voters, whose vote and first entry are not yet on disk.
    fn leader() -> Replica {
        let member = |id| Member { replica: ReplicaId(id), node: NodeId(id), role: MemberRole::Voter };
        let state = RaftState::bootstrap(GroupId(1), ReplicaId(1), (1..=3).map(member).collect());
        let config = Arc::new(RaftWorkerConfig::new(NodeId(1), 1));
        let mut replica = Replica::open(&config, state, Now::default()).expect("a new group");
        replica.raw_node.raft.become_candidate();
        replica.raw_node.raft.become_leader();
        replica
    }

    fn panics(replica: &mut Replica, check: impl FnOnce(&mut Replica)) -> bool {
        catch_unwind(AssertUnwindSafe(|| check(replica))).is_err()
    }

    #[test]
    fn commit_without_a_majority_stops_the_leader() {
        let mut replica = leader();
        assert!(!panics(&mut replica, Replica::check_commit));
        replica.raw_node.raft.raft_log.committed += 1;
        assert!(panics(&mut replica, Replica::check_commit));
    }

    #[test]
    fn decreasing_commit_index_stops_the_replica() {
        let mut replica = leader();
        replica.raw_node.raft.raft_log.committed -= 1;
        assert!(panics(&mut replica, Replica::check_commit));
    }

    #[test]
    fn out_of_order_entry_is_not_applied() {
        let mut replica = leader();
        for LogPoint { index, term } in
            [RaftState::BOOTSTRAP, LogPoint { index: 3, term: 2 }, LogPoint { index: 2, term: 7 }]
        {
            let entry = LogEntry { index, term, ..LogEntry::default() };
            assert!(panics(&mut replica, |replica| replica.check_dispatch(&entry)), "{entry:?}");
        }
    }

    #[test]
    fn sending_a_message_before_its_vote_or_entry_is_durable_panics() {
        let mut replica = leader();
        let message = |kind, index| {
            let mut message = Message { term: 2, index, ..Message::default() };
            message.set_msg_type(kind);
            message
        };
        let heartbeat = message(MessageType::MsgHeartbeat, 0);
        assert!(
            panics(&mut replica, |replica| replica.check_durable_before_send(&heartbeat)),
            "the vote is not on disk"
        );
        let vote = HardState { term: 2, vote: Some(ReplicaId(1)), commit: 1 };
        replica.disk.start_write(1, Some(2), vote);
        replica.disk.record_ready(1);
        assert!(
            panics(&mut replica, |replica| replica.check_durable_before_send(&heartbeat)),
            "the vote is still being written"
        );
        let acknowledged = |index| message(MessageType::MsgAppendResponse, index);
        assert!(!panics(&mut replica, |replica| replica.check_durable_before_send(&acknowledged(1))));
        assert!(
            panics(&mut replica, |replica| replica.check_durable_before_send(&acknowledged(2))),
            "the entry is still being written"
        );
        replica.disk.on_persisted(1);
        assert!(!panics(&mut replica, |replica| replica.check_durable_before_send(&heartbeat)));
        assert!(!panics(&mut replica, |replica| replica.check_durable_before_send(&acknowledged(2))));
    }
}
