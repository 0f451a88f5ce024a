//! Checks Raft's election invariants: one leader per term, one vote per term, and leader completeness.

use super::{Checks, Invariant};
use quorate_consensus::{RaftMessage, RaftMessageType};
use quorate_types::{GroupId, ReplicaId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Leaders {
    by_term: BTreeMap<u64, ReplicaId>,
    /// The candidate that each replica voted for in each term.
    votes: BTreeMap<(ReplicaId, u64), u64>,
}

impl Checks {
    /// Checks a newly elected leader. `term_at` returns the term of an entry in its log.
    pub(crate) fn check_new_leader(
        &mut self,
        group: GroupId,
        replica: ReplicaId,
        term: u64,
        term_at: impl Fn(u64) -> Option<u64>,
    ) {
        self.check(group, |checks| {
            let leader = *checks.leaders.by_term.entry(term).or_insert(replica);
            if leader != replica {
                let description = format!("replicas {leader} and {replica} both lead in term {term}");
                return Err((Invariant::OneLeader, description));
            }
            let Some((index, committed)) = checks.committed.last_committed_before(term) else {
                return Ok(());
            };
            match term_at(index) {
                Some(found) if found == committed => Ok(()),
                found => {
                    let description = format!(
                        "replica {replica} leads in term {term}, but its log has term {found:?} at entry \
                         {index}, which was committed with term {committed}"
                    );
                    Err((Invariant::LeaderComplete, description))
                }
            }
        });
    }

    /// Checks, for each message that a node sends, that no replica votes for two candidates in one term.
    pub(crate) fn check_vote(&mut self, message: &RaftMessage) {
        if message.r#type() != RaftMessageType::RequestVoteResponse || message.reject {
            return;
        }
        let (voter, term, candidate) = (ReplicaId(message.from_replica), message.term, message.to_replica);
        self.check(GroupId(message.group), |checks| {
            let first = *checks.leaders.votes.entry((voter, term)).or_insert(candidate);
            if first == candidate {
                return Ok(());
            }
            let description = format!("replica {voter} votes for {first} and for {candidate} in term {term}");
            Err((Invariant::OneVote, description))
        });
    }
}
