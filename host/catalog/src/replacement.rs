//! Decides whether and when a broken replica can be replaced.

use crate::Group;
use quorate_types::{Member, MemberRole, ReplicaId};

/// The way to replace a broken replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplacementPlan {
    /// Remove the member, and then add a new replica on the same node. A pending membership change that
    /// cannot complete without the member is reverted.
    ReplaceMember,
    /// The replica is still joining, and a membership change is waiting for it. Substitute a new replica in
    /// that change.
    ReplaceJoining,
    /// Wait for the pending membership change, which can complete without the replica.
    Defer,
    /// Without the replica, the group has no quorum or no copy of the data. An operator must intervene.
    Impossible,
}

/// Whether the healthy voters form a majority, and at least one of them stores data.
fn has_healthy_quorum(members: &[Member], is_broken: impl Fn(ReplicaId) -> bool) -> bool {
    let voters = || members.iter().filter(|member| member.role.is_voting());
    let healthy = || voters().filter(|voter| !is_broken(voter.replica));
    healthy().count() * 2 > voters().count() && healthy().any(|voter| voter.role == MemberRole::Voter)
}

impl Group {
    /// Whether this replica has an active alarm: it is known to be broken, and has not been replaced yet.
    #[must_use]
    pub fn has_alarm(&self, replica: ReplicaId) -> bool {
        self.alarms.iter().any(|alarm| (alarm.replica, alarm.ended_ms) == (replica, 0))
    }

    /// Decides how to replace this broken replica.
    #[must_use]
    pub fn replacement_plan(&self, replica: ReplicaId) -> ReplacementPlan {
        let is_broken = |other| other == replica || self.has_alarm(other);
        let is_in = |members: &[Member]| members.iter().any(|member| member.replica == replica);
        let can_remove = has_healthy_quorum(&self.members, is_broken);
        let votes = |members: &[Member]| {
            members.iter().any(|member| member.replica == replica && member.role.is_voting())
        };
        match &self.pending_change {
            None if can_remove => ReplacementPlan::ReplaceMember,
            None => ReplacementPlan::Impossible,
            Some(change) => match (is_in(&self.members), is_in(&change.desired)) {
                (false, true) => ReplacementPlan::ReplaceJoining,
                // The pending change removes the replica anyway.
                (_, false) => ReplacementPlan::Defer,
                // The change promotes the broken learner, so it would wait forever for it to catch up.
                (true, true) if votes(&change.desired) && !votes(&self.members) => {
                    ReplacementPlan::ReplaceMember
                }
                (true, true) if has_healthy_quorum(&change.desired, is_broken) => ReplacementPlan::Defer,
                (true, true) if can_remove => ReplacementPlan::ReplaceMember,
                (true, true) => ReplacementPlan::Impossible,
            },
        }
    }
}
