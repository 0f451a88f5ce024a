//! Reports the replication progress of a group's members.

use super::Replica;
use crate::{MemberProgress, ReplicaLag};
use quorate_types::ReplicaId;
use raft::{Progress, ProgressState};

impl Replica {
    /// Returns the progress of a member that is in the `Replicate` state or has the whole log. The latter
    /// case is needed because raft-rs keeps a once unreachable member in `Probe` until there is a new entry
    /// to send.
    pub(super) fn replicating_progress(&self, replica: ReplicaId) -> Option<&Progress> {
        let raft = &self.raw_node.raft;
        raft.prs().get(replica.0).filter(|progress| match progress.state {
            ProgressState::Replicate => true,
            ProgressState::Probe => progress.matched == raft.raft_log.last_index(),
            ProgressState::Snapshot => false,
        })
    }

    /// Returns the last index sent to every member in the `Replicate` state, or `u64::MAX` if there is none
    /// or this replica is not the leader.
    pub(super) fn sent_to_all_replicating(&self) -> u64 {
        if !self.is_leader() {
            return u64::MAX;
        }
        let others = self.raw_node.raft.prs().iter().filter(|(id, _)| **id != self.replica.0);
        let replicating = others.filter(|(_, progress)| progress.state == ProgressState::Replicate);
        replicating.map(|(_, progress)| progress.next_idx - 1).min().unwrap_or(u64::MAX)
    }

    /// Returns the last index that every member is known to have, or `u64::MAX` if this replica is not the
    /// leader.
    pub(super) fn matched_by_all(&self) -> u64 {
        let matched = self.raw_node.raft.prs().iter().map(|(_, progress)| progress.matched);
        if self.is_leader() { matched.min().unwrap_or(u64::MAX) } else { u64::MAX }
    }

    /// Returns this replica's apply lag and, on the leader, the largest follower lag.
    pub(crate) fn lags(&self) -> ReplicaLag {
        let raft = &self.raw_node.raft;
        let last = raft.raft_log.last_index();
        let followers = self.configuration.members.iter().filter(|member| member.replica != self.replica);
        let matched =
            followers.filter_map(|member| raft.prs().get(member.replica.0)).map(|progress| progress.matched);
        let follower_max = matched.map(|matched| last.saturating_sub(matched)).max().unwrap_or_default();
        ReplicaLag {
            group: self.group,
            has_leader: raft.leader_id != raft::INVALID_ID,
            unapplied: raft.raft_log.committed.saturating_sub(self.apply_progress.applied),
            follower_lag_max: if self.is_leader() { follower_max } else { 0 },
        }
    }

    /// Returns the commit index to report: `commit`, capped at the durable commit index while the commit of
    /// the newest configuration is not durable. After a crash, the replica would forget that change and
    /// request votes from the former members.
    pub(super) fn reportable_commit(&self, commit: u64) -> u64 {
        let durable = self.disk.commit();
        let newest_configuration = self.raw_node.store().newest_configuration_entry();
        if newest_configuration.is_some_and(|(index, _)| index > durable) {
            commit.min(durable)
        } else {
            commit
        }
    }

    /// Returns the progress of each member, or an empty list if this replica is not the leader.
    pub(super) fn progress(&self) -> Vec<MemberProgress> {
        if !self.is_leader() {
            return Vec::new();
        }
        let members = self.configuration.members.iter();
        let leaving = self.configuration.outgoing.iter().filter(|member| {
            !self.configuration.members.iter().any(|staying| staying.replica == member.replica)
        });
        let progress = members.chain(leaving).filter_map(|member| {
            let progress = self.raw_node.raft.prs().get(member.replica.0)?;
            Some(MemberProgress {
                member: *member,
                matched: progress.matched,
                committed: if member.replica == self.replica {
                    self.reportable_commit(self.raw_node.raft.raft_log.committed)
                } else {
                    progress.committed_index
                },
                // raft-rs clears this flag once per election timeout, until the member's next response.
                recently_active: progress.recent_active
                    || self.is_responsive(member.replica)
                    || member.replica == self.replica
                    || self.hibernates_with(member.replica),
                awaits_snapshot: progress.state == ProgressState::Snapshot,
                is_apply_lagging: self.apply_lag.is_lagging(member.replica),
            })
        });
        progress.collect()
    }
}
