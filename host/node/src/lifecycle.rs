//! Derives a plugin's lifecycle callbacks from its replica's Raft role changes.

use quorate_consensus::Role;
use quorate_replica::ports::LifecycleEvent;
use quorate_types::{Member, NodeId, ReplicaId};
use std::collections::VecDeque;

/// The number of leader changes that are retained per replica.
const LEADERS_SEEN_MAX: usize = 32;

/// A replica's new role, as reported by Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleChange {
    pub role: Role,
    pub term: u64,
    /// The leader of `term`, if the replica knows it.
    pub leader: Option<Member>,
}

/// A term and the node that was its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermOfLeader {
    pub term: u64,
    pub node: NodeId,
}

/// Tracks a replica's role, and derives its lifecycle events. Every start event gets a matching stop event,
/// and `LeaderStart` is emitted only once all entries of earlier terms are applied.
#[derive(Debug, Default)]
pub struct LifecycleTracker {
    /// The leader that Raft last reported.
    leader: Option<Member>,
    leading: Option<u64>,
    following: Option<(ReplicaId, u64)>,
    leaders_seen: VecDeque<TermOfLeader>,
}

impl LifecycleTracker {
    /// Returns whether `LeaderStart` has been emitted without a matching `LeaderStop`.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.leading.is_some()
    }

    /// Returns the term of the `LeaderStart` that is in effect, if any.
    #[must_use]
    pub fn leading(&self) -> Option<u64> {
        self.leading
    }

    /// Returns the leader that Raft last reported.
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        self.leader
    }

    /// Returns the recent leader changes that the plugin was notified of, oldest first.
    #[must_use]
    pub fn leaders_seen(&self) -> Vec<TermOfLeader> {
        self.leaders_seen.iter().copied().collect()
    }

    /// Records a change of the role, term or leader, and returns the resulting events.
    pub fn role_changed(&mut self, change: RoleChange) -> Vec<LifecycleEvent> {
        let mut events = Vec::new();
        let RoleChange { role, term, leader } = change;
        self.leader = leader;
        if let Some(led) = self.leading
            && (role != Role::Leader || term != led)
        {
            self.leading = None;
            events.push(LifecycleEvent::LeaderStop { term: led });
        }
        let follows = match (role, leader) {
            (Role::Follower, Some(leader)) => Some((leader, term)),
            _ => None,
        };
        let now = follows.map(|(leader, term)| (leader.replica, term));
        if self.following != now {
            if let Some((leader, term)) = self.following.take() {
                events.push(LifecycleEvent::StopFollowing { leader, term });
            }
            if let Some((leader, term)) = follows {
                self.following = now;
                self.remember(TermOfLeader { term, node: leader.node });
                events.push(LifecycleEvent::StartFollowing { leader: leader.replica, term });
            }
        }
        events
    }

    /// Records that this replica is the leader, and has applied all entries of earlier terms. Returns
    /// `LeaderStart` once per term.
    pub fn established(&mut self, term: u64, own: Member) -> Option<LifecycleEvent> {
        if self.leading == Some(term) {
            return None;
        }
        self.leading = Some(term);
        self.remember(TermOfLeader { term, node: own.node });
        Some(LifecycleEvent::LeaderStart { term })
    }

    fn remember(&mut self, seen: TermOfLeader) {
        if self.leaders_seen.len() == LEADERS_SEEN_MAX {
            self.leaders_seen.pop_front();
        }
        self.leaders_seen.push_back(seen);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::MemberRole;

    fn member(number: u64) -> Member {
        Member { replica: ReplicaId(number), node: NodeId(number * 10), role: MemberRole::Voter }
    }

    fn follows(leader: Option<u64>, term: u64) -> RoleChange {
        RoleChange { role: Role::Follower, term, leader: leader.map(member) }
    }

    #[test]
    fn a_new_leader_ends_following_the_old_one_first() {
        let mut life = LifecycleTracker::default();
        assert_eq!(
            life.role_changed(follows(Some(2), 3)),
            [LifecycleEvent::StartFollowing { leader: ReplicaId(2), term: 3 }]
        );
        assert_eq!(life.role_changed(follows(Some(2), 3)), [], "nothing changed");
        assert_eq!(
            life.role_changed(follows(None, 4)),
            [LifecycleEvent::StopFollowing { leader: ReplicaId(2), term: 3 }]
        );
        assert_eq!(
            life.role_changed(follows(Some(3), 4)),
            [LifecycleEvent::StartFollowing { leader: ReplicaId(3), term: 4 }]
        );
        let seen = life.leaders_seen();
        assert_eq!(
            seen,
            [TermOfLeader { term: 3, node: NodeId(20) }, TermOfLeader { term: 4, node: NodeId(30) }]
        );
    }

    #[test]
    fn a_leader_starts_when_it_is_established_and_stops_when_it_no_longer_leads() {
        let mut life = LifecycleTracker::default();
        let elected = RoleChange { role: Role::Leader, term: 5, leader: Some(member(1)) };
        assert_eq!(life.role_changed(elected), []);
        assert_eq!(life.established(5, member(1)), Some(LifecycleEvent::LeaderStart { term: 5 }));
        assert_eq!(life.established(5, member(1)), None, "the event is emitted only once");
        assert_eq!(life.leading(), Some(5));
        assert_eq!(
            life.role_changed(follows(Some(2), 6)),
            [
                LifecycleEvent::LeaderStop { term: 5 },
                LifecycleEvent::StartFollowing { leader: ReplicaId(2), term: 6 }
            ]
        );
        assert_eq!(life.leading(), None);
    }

    #[test]
    fn a_leader_that_lost_the_term_before_it_was_established_was_never_told() {
        let mut life = LifecycleTracker::default();
        life.role_changed(RoleChange { role: Role::Leader, term: 5, leader: Some(member(1)) });
        assert_eq!(life.role_changed(follows(None, 6)), []);
    }

    #[test]
    fn only_the_last_leaders_are_remembered() {
        let mut life = LifecycleTracker::default();
        for term in 1..=100 {
            life.role_changed(follows(Some(1 + term % 2), term));
        }
        assert_eq!(life.leaders_seen().len(), LEADERS_SEEN_MAX);
        assert_eq!(life.leaders_seen().last().map(|seen| seen.term), Some(100));
    }
}
