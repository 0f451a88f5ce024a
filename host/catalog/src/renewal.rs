//! Decides whether and when a broken replica can be replaced.

use crate::Group;
use quorate_types::{Member, MemberRole, ReplicaId};

/// The way to replace a broken replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// Remove the member, and then add a new replica on the same node. A pending membership change that
    /// cannot complete without the member is reverted.
    Member,
    /// The replica is still joining, and a membership change is waiting for it. Substitute a new replica in
    /// that change.
    Newcomer,
    /// Wait for the pending membership change, which can complete without the replica.
    Later,
    /// Without the replica, the group has no quorum or no copy of the data. An operator must intervene.
    Never,
}

/// Whether the healthy voters form a majority, and at least one of them stores data.
fn can_spare(members: &[Member], is_broken: impl Fn(ReplicaId) -> bool) -> bool {
    let voters = || members.iter().filter(|member| member.role.votes());
    let sound = || voters().filter(|voter| !is_broken(voter.replica));
    sound().count() * 2 > voters().count() && sound().any(|voter| voter.role == MemberRole::Voter)
}

impl Group {
    /// Whether this replica has an active alarm: it is known to be broken, and has not been replaced yet.
    #[must_use]
    pub fn has_alarm(&self, replica: ReplicaId) -> bool {
        self.alarms.iter().any(|alarm| (alarm.replica, alarm.ended_ms) == (replica, 0))
    }

    /// Decides how to replace this broken replica.
    #[must_use]
    pub fn renewal(&self, replica: ReplicaId) -> Renewal {
        let is_broken = |other| other == replica || self.has_alarm(other);
        let has = |members: &[Member]| members.iter().any(|member| member.replica == replica);
        let may_go = can_spare(&self.members, is_broken);
        let votes = |members: &[Member]| {
            members.iter().any(|member| member.replica == replica && member.role.votes())
        };
        match &self.pending_change {
            None if may_go => Renewal::Member,
            None => Renewal::Never,
            Some(change) => match (has(&self.members), has(&change.desired)) {
                (false, true) => Renewal::Newcomer,
                // The pending change removes the replica anyway.
                (_, false) => Renewal::Later,
                // The change promotes the broken learner, so it would wait forever for it to catch up.
                (true, true) if votes(&change.desired) && !votes(&self.members) => Renewal::Member,
                (true, true) if can_spare(&change.desired, is_broken) => Renewal::Later,
                (true, true) if may_go => Renewal::Member,
                (true, true) => Renewal::Never,
            },
        }
    }
}
