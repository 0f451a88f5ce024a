//! Reports changes of role and leader to the host.
//!
//! A sole voter becomes the leader in raft-rs as soon as it campaigns, while its term and vote are still
//! being written. If it crashed then, it would forget the term, and another replica could lead in it. It is
//! therefore reported as a candidate until the write is durable.

use super::{Announced, Replica, election_ticks, role};
use crate::{Effect, Refusal, Role, log_window::hard_state, peers::Peers};
use quorate_types::Member;

impl Replica {
    /// Returns the externally visible role. A leader counts as a candidate until its term and vote are
    /// durable.
    pub(super) fn outward_role(&self) -> Role {
        let raft = &self.raw.raft;
        match role(raft.state) {
            Role::Leader if !self.disk.keeps_vote(hard_state(&raft.hard_state())) => Role::Candidate,
            role => role,
        }
    }

    /// Returns the externally visible leader, which is this replica only once its term and vote are durable.
    pub(super) fn outward_leader(&self) -> Option<Member> {
        self.leader().filter(|_| !self.is_leader() || self.outward_role() == Role::Leader)
    }

    /// Reports changes of role, term and leader, and refuses or restarts the work that depended on the
    /// previous leader.
    pub(super) fn announce(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let raft = &self.raw.raft;
        let before = self.announced;
        let same_term = before.term == raft.term && before.role == role(raft.state);
        let mut now = Announced {
            role: role(raft.state),
            outward_role: self.outward_role(),
            term: raft.term,
            leader: self.outward_leader(),
            established: same_term && before.established,
        };
        if now.role == Role::Leader && !now.established {
            let first = self.raw.store().first_of_term(now.term);
            now.established = first.is_some_and(|first| first <= self.applying.handed);
        }
        self.announced = now;
        if now.role != Role::Leader || !same_term {
            let leader = now.leader.or_else(|| self.transfers_to());
            self.proposals.stop_leading(self.group, leader, effects);
            self.end_promotion(&Refusal::Lost, effects);
            self.lease.restart();
            self.apply_lag.restart();
            self.witnesses.restart();
            self.preference.restart(election_ticks(&self.config));
        }
        if !same_term || before.outward_role != now.outward_role || before.leader != now.leader {
            self.reads.ask_again();
            let Announced { outward_role: role, term, leader, .. } = now;
            effects.push(Effect::RoleChanged { group: self.group, role, term, leader });
        }
        self.transfer_seen(now.leader, effects);
        if now.established && !(same_term && before.established) {
            // A crash must not be able to undo the vote of an established leader.
            assert_eq!(
                now.outward_role,
                Role::Leader,
                "the replica is becoming the leader before its term and vote are on disk"
            );
            self.tell_time(peers, effects);
            effects.push(Effect::LeaderEstablished { group: self.group, term: now.term });
        }
    }
}
