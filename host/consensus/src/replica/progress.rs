//! The progress of a group's members.

use super::Replica;
use crate::{MemberProgress, ReplicaLag};
use quorate_types::ReplicaId;
use raft::{Progress, ProgressState};

impl Replica {
    /// What this leader knows of a replica that has all entries, or gets them without a break. raft goes on
    /// probing one that it once did not reach until there is an entry which that one lacks.
    pub(super) fn follows(&self, replica: ReplicaId) -> Option<&Progress> {
        let raft = &self.raw.raft;
        raft.prs().get(replica.0).filter(|progress| match progress.state {
            ProgressState::Replicate => true,
            ProgressState::Probe => progress.matched == raft.raft_log.last_index(),
            ProgressState::Snapshot => false,
        })
    }

    /// The last entry that was sent to every member that gets entries without a break, if this replica leads.
    pub(super) fn sent_to_all_that_follow(&self) -> u64 {
        if !self.is_leader() {
            return u64::MAX;
        }
        let others = self.raw.raft.prs().iter().filter(|(id, _)| **id != self.replica.0);
        let following = others.filter(|(_, progress)| progress.state == ProgressState::Replicate);
        following.map(|(_, progress)| progress.next_idx - 1).min().unwrap_or(u64::MAX)
    }

    /// The last entry that every member is known to have, if this replica leads.
    pub(super) fn matched_by_all(&self) -> u64 {
        let matched = self.raw.raft.prs().iter().map(|(_, progress)| progress.matched);
        if self.is_leader() { matched.min().unwrap_or(u64::MAX) } else { u64::MAX }
    }

    /// How far this replica is behind, and those that it leads.
    pub(crate) fn lags(&self) -> ReplicaLag {
        let raft = &self.raw.raft;
        let last = raft.raft_log.last_index();
        let followers = self.configuration.members.iter().filter(|member| member.replica != self.replica);
        let matched =
            followers.filter_map(|member| raft.prs().get(member.replica.0)).map(|progress| progress.matched);
        let follower_max = matched.map(|matched| last.saturating_sub(matched)).max().unwrap_or_default();
        ReplicaLag {
            group: self.group,
            has_leader: raft.leader_id != raft::INVALID_ID,
            unapplied: raft.raft_log.committed.saturating_sub(self.applying.applied),
            follower_max: if self.is_leader() { follower_max } else { 0 },
        }
    }

    /// How much of what is committed up to here this replica knows to be so for good. It forgets the rest when
    /// it crashes, which matters where members have changed: it then asks others for their votes.
    pub(super) fn lasting_commit(&self, commit: u64) -> u64 {
        let lasting = self.disk.commit();
        let members = self.raw.store().newest_configuration_entry();
        if members.is_some_and(|(index, _)| index > lasting) { commit.min(lasting) } else { commit }
    }

    /// The progress of each member, if this replica leads.
    pub(super) fn progress(&self) -> Vec<MemberProgress> {
        if !self.is_leader() {
            return Vec::new();
        }
        let members = self.configuration.members.iter();
        let leaving = self.configuration.outgoing.iter().filter(|member| {
            !self.configuration.members.iter().any(|staying| staying.replica == member.replica)
        });
        let progress = members.chain(leaving).filter_map(|member| {
            let progress = self.raw.raft.prs().get(member.replica.0)?;
            Some(MemberProgress {
                member: *member,
                matched: progress.matched,
                committed: if member.replica == self.replica {
                    self.lasting_commit(self.raw.raft.raft_log.committed)
                } else {
                    progress.committed_index
                },
                // raft forgets it once in an election timeout, until the next answer.
                recently_active: progress.recent_active
                    || self.answers(member.replica)
                    || member.replica == self.replica
                    || self.hibernates_with(member.replica),
                awaits_snapshot: progress.state == ProgressState::Snapshot,
                is_apply_lagging: self.apply_lag.is_lagging(member.replica),
            })
        });
        progress.collect()
    }
}
