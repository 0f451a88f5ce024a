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
pub struct LeaderTerm {
    pub term: u64,
    pub node: NodeId,
}

/// Tracks a replica's role, and derives its lifecycle events. Every start event gets a matching stop event,
/// and `LeaderStart` is emitted only once all entries of earlier terms are applied.
#[derive(Debug, Default)]
pub struct LifecycleTracker {
    /// The leader that Raft last reported.
    leader: Option<Member>,
    leader_term: Option<u64>,
    following: Option<(ReplicaId, u64)>,
    leaders_seen: VecDeque<LeaderTerm>,
}

impl LifecycleTracker {
    /// Returns whether `LeaderStart` has been emitted without a matching `LeaderStop`.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leader_term.is_some()
    }

    /// Returns the term of the `LeaderStart` that is in effect, if any.
    #[must_use]
    pub fn leader_term(&self) -> Option<u64> {
        self.leader_term
    }

    /// Returns the leader that Raft last reported.
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        self.leader
    }

    /// Returns the recent leader changes that the plugin was notified of, oldest first.
    #[must_use]
    pub fn leaders_seen(&self) -> Vec<LeaderTerm> {
        self.leaders_seen.iter().copied().collect()
    }

    /// Records a change of the role, term or leader, and returns the resulting events.
    pub fn on_role_changed(&mut self, change: RoleChange) -> Vec<LifecycleEvent> {
        let mut events = Vec::new();
        let RoleChange { role, term, leader } = change;
        self.leader = leader;
        if let Some(previous_term) = self.leader_term
            && (role != Role::Leader || term != previous_term)
        {
            self.leader_term = None;
            events.push(LifecycleEvent::LeaderStop { term: previous_term });
        }
        let followed = match (role, leader) {
            (Role::Follower, Some(leader)) => Some((leader, term)),
            _ => None,
        };
        let current = followed.map(|(leader, term)| (leader.replica, term));
        if self.following != current {
            if let Some((leader, term)) = self.following.take() {
                events.push(LifecycleEvent::StopFollowing { leader, term });
            }
            if let Some((leader, term)) = followed {
                self.following = current;
                self.record_leader(LeaderTerm { term, node: leader.node });
                events.push(LifecycleEvent::StartFollowing { leader: leader.replica, term });
            }
        }
        events
    }

    /// Records that this replica is the leader, and has applied all entries of earlier terms. Returns
    /// `LeaderStart` once per term.
    pub fn on_leader_established(&mut self, term: u64, local_member: Member) -> Option<LifecycleEvent> {
        if self.leader_term == Some(term) {
            return None;
        }
        self.leader_term = Some(term);
        self.record_leader(LeaderTerm { term, node: local_member.node });
        Some(LifecycleEvent::LeaderStart { term })
    }

    fn record_leader(&mut self, seen: LeaderTerm) {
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

    fn member(id: u64) -> Member {
        Member { replica: ReplicaId(id), node: NodeId(id * 10), role: MemberRole::Voter }
    }

    fn follower(leader: Option<u64>, term: u64) -> RoleChange {
        RoleChange { role: Role::Follower, term, leader: leader.map(member) }
    }

    #[test]
    fn leader_change_emits_stop_following_before_start_following() {
        let mut tracker = LifecycleTracker::default();
        assert_eq!(
            tracker.on_role_changed(follower(Some(2), 3)),
            [LifecycleEvent::StartFollowing { leader: ReplicaId(2), term: 3 }]
        );
        assert_eq!(tracker.on_role_changed(follower(Some(2), 3)), [], "nothing changed");
        assert_eq!(
            tracker.on_role_changed(follower(None, 4)),
            [LifecycleEvent::StopFollowing { leader: ReplicaId(2), term: 3 }]
        );
        assert_eq!(
            tracker.on_role_changed(follower(Some(3), 4)),
            [LifecycleEvent::StartFollowing { leader: ReplicaId(3), term: 4 }]
        );
        let seen = tracker.leaders_seen();
        assert_eq!(
            seen,
            [LeaderTerm { term: 3, node: NodeId(20) }, LeaderTerm { term: 4, node: NodeId(30) }]
        );
    }

    #[test]
    fn leader_start_is_emitted_once_leadership_is_established_and_leader_stop_when_lost() {
        let mut tracker = LifecycleTracker::default();
        let elected = RoleChange { role: Role::Leader, term: 5, leader: Some(member(1)) };
        assert_eq!(tracker.on_role_changed(elected), []);
        assert_eq!(
            tracker.on_leader_established(5, member(1)),
            Some(LifecycleEvent::LeaderStart { term: 5 })
        );
        assert_eq!(tracker.on_leader_established(5, member(1)), None, "the event is emitted only once");
        assert_eq!(tracker.leader_term(), Some(5));
        assert_eq!(
            tracker.on_role_changed(follower(Some(2), 6)),
            [
                LifecycleEvent::LeaderStop { term: 5 },
                LifecycleEvent::StartFollowing { leader: ReplicaId(2), term: 6 }
            ]
        );
        assert_eq!(tracker.leader_term(), None);
    }

    #[test]
    fn leader_deposed_before_it_is_established_emits_no_events() {
        let mut tracker = LifecycleTracker::default();
        tracker.on_role_changed(RoleChange { role: Role::Leader, term: 5, leader: Some(member(1)) });
        assert_eq!(tracker.on_role_changed(follower(None, 6)), []);
    }

    #[test]
    fn leader_history_keeps_only_the_most_recent_leaders() {
        let mut tracker = LifecycleTracker::default();
        for term in 1..=100 {
            tracker.on_role_changed(follower(Some(1 + term % 2), term));
        }
        assert_eq!(tracker.leaders_seen().len(), LEADERS_SEEN_MAX);
        assert_eq!(tracker.leaders_seen().last().map(|seen| seen.term), Some(100));
    }
}
