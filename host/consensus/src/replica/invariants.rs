//! Assertions about what must never happen, in release builds too: each costs a few comparisons.
//!
//! raft keeps these rules, and the code around it must not break them. Where one is broken, going on could
//! lose what was acknowledged. So the replica stops before anything of the step is written or sent, and its
//! group goes on without it: see `slot.rs`. The assertions about one part of a replica stand in that part:
//! `disk.rs`, `reads.rs`, `log_window.rs`.

use super::Replica;
use crate::{LogEntry, log_window::hard_state};
use quorate_types::Member;
use raft::eraftpb::{Message, MessageType};

impl Replica {
    /// Nothing is committed before a majority has it on disk, and nothing committed is taken back. Counted
    /// anew from the configuration in force, and therefore before the next one is.
    pub(super) fn check_commit(&mut self) {
        let committed = self.raw.raft.raft_log.committed;
        let before = self.checked_commit;
        assert!(committed >= before, "the commit index moved back from {before} to {committed}");
        // Entries of earlier terms may have been learned to be committed before this replica was elected.
        let is_own = || self.raw.raft.raft_log.term(committed).is_ok_and(|term| term == self.raw.raft.term);
        if committed > before && self.is_leader() && is_own() {
            let incoming = self.configuration.members.iter().filter(|member| member.role.votes());
            let is_held = self.has_majority(incoming, committed)
                && self.has_majority(self.configuration.outgoing.iter(), committed);
            assert!(is_held, "entry {committed} is committed, and no majority has it on disk");
        }
        self.checked_commit = committed;
    }

    /// Whether most of these voters have the log on disk up to this entry, as far as the leader knows.
    fn has_majority<'a>(&self, voters: impl Iterator<Item = &'a Member>, index: u64) -> bool {
        let (mut holders, mut all) = (0, 0);
        for voter in voters {
            all += 1;
            holders += usize::from(self.held_by(voter.replica) >= index);
        }
        all == 0 || holders > all / 2
    }

    /// Entries are handed to apply one behind the other, and are those of the log.
    pub(super) fn check_handed(&self, entry: &LogEntry) {
        let next = self.applying.handed + 1;
        assert!(entry.index == next, "entry {} is about to be applied, and {next} is next", entry.index);
        let term = self.raw.store().term_at(next);
        assert!(
            term == Some(entry.term),
            "entry {next} is of term {}, and in the log of {term:?}",
            entry.term
        );
    }

    /// What a message promises is on disk before the message leaves: entries before they are acknowledged,
    /// the term and the vote before anybody is asked for a vote, given one, or told who leads. Messages of an
    /// earlier term are not checked: what they promised may have been replaced since, as raft allows.
    pub(super) fn check_promise(&self, message: &Message) {
        let raft = &self.raw.raft;
        if message.term != raft.term || message.reject {
            return;
        }
        match message.get_msg_type() {
            MessageType::MsgAppendResponse => {
                let index = message.index;
                assert!(self.disk.keeps_log(index), "entry {index} is acknowledged and not yet on disk");
            }
            MessageType::MsgRequestVote
            | MessageType::MsgRequestVoteResponse
            | MessageType::MsgHeartbeat
            | MessageType::MsgAppend
            | MessageType::MsgSnapshot
            | MessageType::MsgTimeoutNow => {
                let is_kept = self.disk.keeps_vote(hard_state(&raft.hard_state()));
                assert!(is_kept, "its vote in term {} counts, and is not on its disk", raft.term);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{HardState, LogPoint, Now, RaftState, ShardConfig};
    use quorate_types::{GroupId, MemberRole, NodeId, ReplicaId};
    use std::{
        panic::{AssertUnwindSafe, catch_unwind},
        sync::Arc,
    };

    /// One of three voters that has just been elected: neither its vote nor its first entry is on disk.
    fn leader() -> Replica {
        let member = |id| Member { replica: ReplicaId(id), node: NodeId(id), role: MemberRole::Voter };
        let start = RaftState::bootstrap(GroupId(1), ReplicaId(1), (1..=3).map(member).collect());
        let config = Arc::new(ShardConfig::new(NodeId(1), 1));
        let mut replica = Replica::open(&config, start, Now::default()).expect("a new group");
        replica.raw.raft.become_candidate();
        replica.raw.raft.become_leader();
        replica
    }

    fn stops(replica: &mut Replica, check: impl FnOnce(&mut Replica)) -> bool {
        catch_unwind(AssertUnwindSafe(|| check(replica))).is_err()
    }

    #[test]
    fn an_entry_that_is_committed_without_a_majority_stops_its_leader() {
        let mut replica = leader();
        assert!(!stops(&mut replica, Replica::check_commit));
        replica.raw.raft.raft_log.committed += 1;
        assert!(stops(&mut replica, Replica::check_commit));
    }

    #[test]
    fn a_commit_that_is_taken_back_stops_a_replica() {
        let mut replica = leader();
        replica.raw.raft.raft_log.committed -= 1;
        assert!(stops(&mut replica, Replica::check_commit));
    }

    #[test]
    fn an_entry_out_of_turn_is_not_applied() {
        let mut replica = leader();
        for LogPoint { index, term } in
            [RaftState::BOOTSTRAP, LogPoint { index: 3, term: 2 }, LogPoint { index: 2, term: 7 }]
        {
            let entry = LogEntry { index, term, ..LogEntry::default() };
            assert!(stops(&mut replica, |replica| replica.check_handed(&entry)), "{entry:?}");
        }
    }

    #[test]
    fn nothing_is_promised_before_it_is_on_disk() {
        let mut replica = leader();
        let message = |kind, index| {
            let mut message = Message { term: 2, index, ..Message::default() };
            message.set_msg_type(kind);
            message
        };
        let heartbeat = message(MessageType::MsgHeartbeat, 0);
        assert!(stops(&mut replica, |replica| replica.check_promise(&heartbeat)), "its vote is not on disk");
        let vote = HardState { term: 2, vote: Some(ReplicaId(1)), commit: 1 };
        replica.disk.write(1, Some(2), vote);
        replica.disk.made(1);
        assert!(stops(&mut replica, |replica| replica.check_promise(&heartbeat)), "it is being written");
        let acknowledged = |index| message(MessageType::MsgAppendResponse, index);
        assert!(!stops(&mut replica, |replica| replica.check_promise(&acknowledged(1))));
        assert!(stops(&mut replica, |replica| replica.check_promise(&acknowledged(2))), "so is its entry");
        replica.disk.persisted(1);
        assert!(!stops(&mut replica, |replica| replica.check_promise(&heartbeat)));
        assert!(!stops(&mut replica, |replica| replica.check_promise(&acknowledged(2))));
    }
}
