//! Transfers leadership to another voter (Raft thesis, section 3.10).

use super::{Replica, proposals::refuse};
use crate::{Effect, Refusal, RequestId};
use quorate_types::{Member, ReplicaId};
use std::cmp::Reverse;

/// A leadership transfer in progress.
pub(super) struct LeaderTransfer {
    /// The request to answer, or `None` if this replica initiated the transfer itself.
    request: Option<RequestId>,
    to: ReplicaId,
    /// Whether the request named the target. If so, the election of any other voter is a failure.
    is_target_explicit: bool,
    ticks_left: usize,
}

fn refuse_transfer<T>(cause: &'static str) -> Result<T, Refusal> {
    Err(Refusal::NotTransferred { cause })
}

impl Replica {
    /// Starts a leadership transfer to `to`, or by default to the most up-to-date voter.
    pub(super) fn transfer_leader(
        &mut self,
        request: RequestId,
        to: Option<ReplicaId>,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        self.check_leader()?;
        if self.transfer.is_some() {
            return Err(Refusal::Unavailable { cause: "a leadership transfer is in progress" });
        }
        let successor = match to {
            Some(to) if to == self.replica => {
                let Some(leader) = self.visible_leader() else {
                    return Err(Refusal::Unavailable {
                        cause: "the new leader has not yet persisted its term",
                    });
                };
                effects.push(Effect::LeaderTransferred { group: self.group, request, leader });
                return Ok(());
            }
            Some(to) if self.configuration.is_witness(to) => {
                return refuse_transfer("the target replica is a witness, which never leads");
            }
            Some(to) if self.configuration.priority(to) == 0 => {
                return refuse_transfer("the target replica has priority 0, and leads only as a last resort");
            }
            Some(to) if self.configuration.voters().any(|voter| voter == to) => to,
            Some(_) => return refuse_transfer("the target replica is not a voter of the group"),
            None => match self.successor() {
                Some(successor) => successor,
                None => return refuse_transfer("no other voter is eligible to lead"),
            },
        };
        self.begin_transfer(successor, Some(request), to.is_some());
        Ok(())
    }

    pub(super) fn begin_transfer(
        &mut self,
        to: ReplicaId,
        request: Option<RequestId>,
        is_target_explicit: bool,
    ) {
        let ticks_left = super::election_ticks(&self.config);
        self.transfer = Some(LeaderTransfer { request, to, is_target_explicit, ticks_left });
        self.lease.forfeit(self.raw_node.raft.term);
        self.raw_node.transfer_leader(to.0);
    }

    /// Returns the voter that can take over soonest: among those in steady replication, the one with the
    /// longest log, with ties going to the lowest ID. A voter whose state machine lags is the last resort.
    pub(super) fn successor(&self) -> Option<ReplicaId> {
        let others = self
            .configuration
            .voters()
            .filter(|voter| *voter != self.replica && self.effective_priority(*voter) > 0);
        let eligible = others.filter_map(|voter| {
            let progress = self.replicating_progress(voter)?;
            let is_ready = !self.apply_lag.is_lagging(voter);
            Some((is_ready, progress.matched, progress.recent_active, Reverse(voter)))
        });
        eligible.max().map(|(.., Reverse(voter))| voter)
    }

    /// Aborts a transfer that has taken longer than an election timeout, so that the group resumes serving
    /// requests.
    pub(super) fn tick_transfer(&mut self, effects: &mut Vec<Effect>) {
        let Some(transfer) = &mut self.transfer else { return };
        transfer.ticks_left = transfer.ticks_left.saturating_sub(1);
        if transfer.ticks_left > 0 {
            return;
        }
        let cause = if self.is_leader() {
            self.raw_node.raft.abort_leader_transfer();
            "the target replica did not become leader within an election timeout"
        } else {
            "the leader stepped down, and no new leader has been elected yet"
        };
        self.end_transfer(&Refusal::NotTransferred { cause }, effects);
    }

    /// Completes or fails the transfer in progress, depending on which replica is now the leader.
    pub(super) fn resolve_transfer(&mut self, leader: Option<Member>, effects: &mut Vec<Effect>) {
        let Some(LeaderTransfer { request, to, is_target_explicit, .. }) = self.transfer else { return };
        match leader {
            // The transfer is still in progress.
            Some(leader)
                if leader.replica == self.replica && self.raw_node.raft.lead_transferee.is_some() => {}
            None => {}
            Some(leader)
                if leader.replica == to || (leader.replica != self.replica && !is_target_explicit) =>
            {
                self.transfer = None;
                let group = self.group;
                let answer = |request| Effect::LeaderTransferred { group, request, leader };
                effects.extend(request.map(answer));
            }
            Some(leader) => {
                let cause = if leader.replica == self.replica {
                    "the target replica did not become leader"
                } else {
                    "another replica became leader"
                };
                self.end_transfer(&Refusal::NotTransferred { cause }, effects);
            }
        }
    }

    /// Returns the target of the transfer in progress, as a leader hint for clients.
    pub(super) fn transfer_target(&self) -> Option<Member> {
        let transfer = self.transfer.as_ref()?;
        self.configuration.member(transfer.to).copied()
    }

    pub(super) fn end_transfer(&mut self, reason: &Refusal, effects: &mut Vec<Effect>) {
        let transfer = self.transfer.take();
        refuse(self.group, transfer.and_then(|transfer| transfer.request), reason, effects);
    }
}
