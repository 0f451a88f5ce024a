//! Promotes learners to voters only once they have nearly caught up, so that they do not delay commits (Raft
//! thesis, section 4.2.1).

use super::{Replica, election_ticks, proposals::refuse};
use crate::{Configuration, Effect, Refusal, RequestId};
use quorate_types::{Member, NodeId, ReplicaId};
use raft::ProgressState;

/// A membership change that is deferred until its new voters have caught up.
pub(super) struct Promotion {
    request: RequestId,
    members: Vec<Member>,
    replacing: Option<NodeId>,
    /// The sum of the lagging members' matched indexes. `stalled_ticks` counts the ticks since it last
    /// changed.
    matched_sum: u64,
    stalled_ticks: usize,
}

/// A deferred change is abandoned if the lagging members make no progress for this many election timeouts.
const STALLED_ELECTIONS_MAX: usize = 30;

impl Replica {
    /// Changes the members immediately if all learners to be promoted have caught up. Otherwise, defers the
    /// change if `promote_when_caught_up` is set, and refuses it if not.
    pub(super) fn change_members(
        &mut self,
        request: RequestId,
        members: &[Member],
        promote_when_caught_up: bool,
        replacing: Option<NodeId>,
    ) -> Result<(), Refusal> {
        self.check_change_request()?;
        let next = self.next_configuration(members, replacing)?;
        let lagging = self.lagging_new_voters(&next, promote_when_caught_up);
        let Some(first) = lagging.first() else { return self.propose_configuration(request, &next) };
        if !promote_when_caught_up {
            return Err(self.not_caught_up(*first));
        }
        // Replicas that are not members yet become learners first.
        let is_non_member = |member: &&Member| self.configuration.member(member.replica).is_none();
        let learners = next.members.iter().filter(is_non_member);
        let learners = learners.map(|member| Member { role: member.role.as_learner(), ..*member });
        let current = self.configuration.members.iter().copied();
        let interim_members: Vec<Member> = current.chain(learners).collect();
        if interim_members.len() > self.configuration.members.len() {
            let step = self.next_configuration(&interim_members, replacing)?;
            self.append_configuration(&step, None)?;
        }
        let members = members.to_vec();
        self.promotion = Some(Promotion { request, members, replacing, matched_sum: 0, stalled_ticks: 0 });
        Ok(())
    }

    /// Returns the new voters in `next` that lag too far behind. Non-members are considered only if
    /// `include_non_members` is set.
    fn lagging_new_voters(&self, next: &Configuration, include_non_members: bool) -> Vec<ReplicaId> {
        let is_voter = |replica: &ReplicaId| self.configuration.voters().any(|voter| voter == *replica);
        let counts =
            |replica: &ReplicaId| include_non_members || self.configuration.member(*replica).is_some();
        let margin = self.config.promotion_lag_entries_max;
        let joining = next.voters().filter(|replica| !is_voter(replica) && counts(replica));
        joining.filter(|replica| self.lag(*replica).is_none_or(|lag| lag > margin)).collect()
    }

    /// Returns a member's lag in entries. Returns `None` if the lag is unknown, such as before the member's
    /// first response, or if its state machine is lagging.
    fn lag(&self, replica: ReplicaId) -> Option<u64> {
        let progress = self.replicating_progress(replica)?;
        let is_responsive = progress.state == ProgressState::Replicate || progress.recent_active;
        (is_responsive && !self.apply_lag.is_lagging(replica))
            .then(|| self.raw_node.raft.raft_log.last_index().saturating_sub(progress.matched))
    }

    fn not_caught_up(&self, replica: ReplicaId) -> Refusal {
        let lag_entries_max = self.config.promotion_lag_entries_max;
        Refusal::NotCaughtUp { replica, lag_entries: self.lag(replica), lag_entries_max }
    }

    /// Proposes the deferred membership change if its new voters have caught up. Returns whether the change
    /// was proposed or refused.
    pub(super) fn try_promote(&mut self, effects: &mut Vec<Effect>) -> bool {
        if self.promotion.is_none() || !self.is_leader() || self.check_can_reconfigure().is_err() {
            return false;
        }
        let Some(promotion) = &self.promotion else { return false };
        let next = self.next_configuration(&promotion.members, promotion.replacing);
        if next.as_ref().is_ok_and(|next| !self.lagging_new_voters(next, true).is_empty()) {
            return false;
        }
        let Some(Promotion { request, .. }) = self.promotion.take() else { return false };
        let changed = next.and_then(|next| self.propose_configuration(request, &next));
        self.refuse_on_error(request, changed, effects);
        true
    }

    /// Abandons a deferred membership change whose lagging members have stopped making progress.
    pub(super) fn tick_promotion(&mut self, effects: &mut Vec<Effect>) {
        let Some(promotion) = &self.promotion else { return };
        let next = Configuration::new(promotion.members.clone());
        let lagging = self.lagging_new_voters(&next, true);
        let matched = |replica: &ReplicaId| {
            self.raw_node.raft.prs().get(replica.0).map_or(0, |progress| progress.matched.max(1))
        };
        let matched = lagging.iter().map(matched).sum();
        let Some(promotion) = &mut self.promotion else { return };
        promotion.stalled_ticks =
            if matched == promotion.matched_sum { promotion.stalled_ticks + 1 } else { 0 };
        promotion.matched_sum = matched;
        if promotion.stalled_ticks > STALLED_ELECTIONS_MAX * election_ticks(&self.config)
            && let Some(first) = lagging.first()
        {
            let reason = self.not_caught_up(*first);
            self.end_promotion(&reason, effects);
        }
    }

    pub(super) fn end_promotion(&mut self, reason: &Refusal, effects: &mut Vec<Effect>) {
        let promotion = self.promotion.take();
        refuse(self.group, promotion.map(|promotion| promotion.request), reason, effects);
    }
}
