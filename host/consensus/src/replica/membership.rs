//! Proposes and applies membership changes.

use super::{Replica, ReplicaFault};
use crate::{Configuration, Effect, EntryBody, Refusal, RequestId, configuration};
use quorate_types::{Member, NodeId, ReplicaId};
use std::collections::BTreeMap;

impl Replica {
    /// Checks that a new request may change the configuration. Unlike `check_can_reconfigure`, this also
    /// fails while a membership change is waiting for learners to catch up.
    pub(super) fn check_change_request(&self) -> Result<(), Refusal> {
        if self.promotion.is_some() {
            return Err(Refusal::Unavailable {
                cause: "another membership change is waiting for replicas to catch up",
            });
        }
        self.check_can_reconfigure()
    }

    /// Checks that a configuration entry may be appended now.
    pub(super) fn check_can_reconfigure(&self) -> Result<(), Refusal> {
        let unavailable = |cause| Err(Refusal::Unavailable { cause });
        let raft = &self.raw_node.raft;
        if !raft.commit_to_current_term() {
            return unavailable("its leader is new and has not committed anything yet");
        }
        if raft.has_pending_conf()
            || self.configuration.is_joint()
            || self.proposals.joint_change_request.is_some()
        {
            return unavailable("another membership change is in progress");
        }
        if raft.lead_transferee.is_some() {
            return unavailable("a leadership transfer is in progress");
        }
        Ok(())
    }

    pub(super) fn propose_priorities(
        &mut self,
        request: RequestId,
        priorities: &BTreeMap<ReplicaId, u32>,
    ) -> Result<(), Refusal> {
        self.check_change_request()?;
        let next = configuration::with_priorities(&self.configuration, priorities)
            .map_err(|cause| Refusal::Configuration { cause })?;
        self.append_configuration(&next, Some(request))
    }

    pub(super) fn next_configuration(
        &self,
        members: &[Member],
        replacing: Option<NodeId>,
    ) -> Result<Configuration, Refusal> {
        configuration::next(&self.configuration, members, replacing)
            .map_err(|cause| Refusal::Configuration { cause })
    }

    pub(super) fn propose_configuration(
        &mut self,
        request: RequestId,
        next: &Configuration,
    ) -> Result<(), Refusal> {
        if next.is_joint() {
            // The request completes only when the group has left the joint configuration.
            self.append_configuration(next, None)?;
            self.proposals.joint_change_request = Some(request);
            return Ok(());
        }
        self.append_configuration(next, Some(request))
    }

    pub(super) fn append_configuration(
        &mut self,
        next: &Configuration,
        request: Option<RequestId>,
    ) -> Result<(), Refusal> {
        let change = configuration::change(&self.configuration, next);
        let body = EntryBody::Configuration(next.clone()).encode();
        self.raw_node
            .propose_conf_change(body.to_vec(), change)
            .map_err(|_| Refusal::Unavailable { cause: "its leader cannot append now" })?;
        if let Some(request) = request {
            let raft = &self.raw_node.raft;
            self.proposals.record_configuration_append(raft.raft_log.last_index(), raft.term, request);
        }
        Ok(())
    }

    /// Proposes to leave a joint configuration if this replica is the leader. Returns whether it appended an
    /// entry.
    pub(super) fn leave_joint(&mut self) -> bool {
        let raft = &self.raw_node.raft;
        if !self.configuration.is_joint()
            || !self.is_leader()
            || raft.has_pending_conf()
            || raft.lead_transferee.is_some()
            || !raft.commit_to_current_term()
        {
            return false;
        }
        let next = Configuration { outgoing: Vec::new(), ..self.configuration.clone() };
        let request = self.proposals.joint_change_request.take();
        if self.append_configuration(&next, request).is_err() {
            self.proposals.joint_change_request = request;
            return false;
        }
        true
    }

    /// Puts a committed configuration into effect, at the time that its entry is dispatched to apply.
    pub(super) fn apply_configuration(
        &mut self,
        next: &Configuration,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        self.check_commit();
        self.on_epoch_committed(next.epoch, effects);
        if next.epoch != self.configuration.epoch {
            // This is either a recovery (a later epoch), or an obsolete change from before a recovery.
            if next.epoch > self.configuration.epoch {
                self.force_configuration(next)?;
            }
            return Ok(());
        }
        self.contacts.retain(|replica| next.member(replica).is_some());
        self.check_own_role(next)?;
        let change = configuration::change(&self.configuration, next);
        let state = self.raw_node.apply_conf_change(&change).map_err(|error| {
            ReplicaFault(format!("failed to apply a committed membership change: {error}"))
        })?;
        if !configuration::matches_conf_state(&state, next) {
            return Err(ReplicaFault(format!(
                "a committed membership change resulted in {state:?} instead of {next:?}"
            )));
        }
        self.configuration = next.clone();
        self.addresses.retain(|replica, _| next.member(*replica).is_none());
        // raft-rs panics if a leader that is no longer a voter continues to lead.
        if self.is_leader() && !self.raw_node.raft.promotable() {
            self.step_down();
        }
        Ok(())
    }

    /// Steps down, and asks the most up-to-date voter to campaign immediately.
    fn step_down(&mut self) {
        let matched =
            |replica: &ReplicaId| self.raw_node.raft.prs().get(replica.0).map(|progress| progress.matched);
        let may_lead = |replica: &ReplicaId| self.effective_priority(*replica) > 0;
        let voters = self.configuration.voters();
        let successor =
            voters.max_by_key(|voter| (may_lead(voter), !self.apply_lag.is_lagging(*voter), matched(voter)));
        let raft = &mut self.raw_node.raft;
        if let Some(successor) = successor {
            raft.send_timeout_now(successor.0);
        }
        let term = raft.term;
        raft.become_follower(term, raft::INVALID_ID);
    }
}
