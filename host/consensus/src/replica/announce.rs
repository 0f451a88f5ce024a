//! Reports changes of role and leader to the host.
//!
//! A sole voter becomes the leader in raft-rs as soon as it campaigns, while its term and vote are still
//! being written. If it crashed then, it would forget the term, and another replica could lead in it. It is
//! therefore reported as a candidate until the write is durable.

use super::{AnnouncedRole, Replica, election_ticks, role};
use crate::{Effect, Refusal, Role, log_window::hard_state, peers::Peers};
use quorate_types::Member;

impl Replica {
    /// Returns the externally visible role. A leader counts as a candidate until its term and vote are
    /// durable.
    pub(super) fn visible_role(&self) -> Role {
        let raft = &self.raw_node.raft;
        match role(raft.state) {
            Role::Leader if !self.disk.is_vote_durable(hard_state(&raft.hard_state())) => Role::Candidate,
            role => role,
        }
    }

    /// Returns the externally visible leader, which is this replica only once its term and vote are durable.
    pub(super) fn visible_leader(&self) -> Option<Member> {
        self.leader().filter(|_| !self.is_leader() || self.visible_role() == Role::Leader)
    }

    /// Reports changes of role, term and leader, and refuses or restarts the work that depended on the
    /// previous leader.
    pub(super) fn announce_role(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let raft = &self.raw_node.raft;
        let previous = self.announced_role;
        let same_term = previous.term == raft.term && previous.role == role(raft.state);
        let mut current = AnnouncedRole {
            role: role(raft.state),
            visible_role: self.visible_role(),
            term: raft.term,
            leader: self.visible_leader(),
            established: same_term && previous.established,
        };
        if current.role == Role::Leader && !current.established {
            let first = self.raw_node.store().first_of_term(current.term);
            current.established = first.is_some_and(|first| first <= self.apply_progress.dispatched);
        }
        self.announced_role = current;
        if current.role != Role::Leader || !same_term {
            let leader = current.leader.or_else(|| self.transfer_target());
            self.proposals.on_leadership_lost(self.group, leader, effects);
            self.end_promotion(&Refusal::LeadershipLost, effects);
            self.lease.reset();
            self.apply_lag.reset();
            self.witnesses.reset();
            self.preference.reset(election_ticks(&self.config));
        }
        if !same_term || previous.visible_role != current.visible_role || previous.leader != current.leader {
            self.reads.retry_all();
            let AnnouncedRole { visible_role: role, term, leader, .. } = current;
            effects.push(Effect::RoleChanged { group: self.group, role, term, leader });
        }
        self.resolve_transfer(current.leader, effects);
        if current.established && !(same_term && previous.established) {
            // A leader is reported as established only once its own vote is durable, so that a crash cannot
            // undo the vote.
            assert_eq!(
                current.visible_role,
                Role::Leader,
                "the replica is becoming the leader before its term and vote are on disk"
            );
            self.report_time(peers, effects);
            effects.push(Effect::LeaderEstablished { group: self.group, term: current.term });
        }
    }
}
