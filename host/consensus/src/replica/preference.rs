//! Transfers leadership to voters with a higher priority.
//!
//! A voter whose node has a wrong wall clock or a stalled disk has the lowest effective priority. It leads
//! only if no other voter can, or temporarily after an explicit transfer.

use super::{Replica, election_ticks};
use quorate_types::ReplicaId;

/// The delay before a leader transfers leadership to a preferred voter. It grows with each failed attempt.
#[derive(Default)]
pub(super) struct LeaderPreference {
    ticks_left: usize,
    attempts: u32,
}

/// The backoff after a failed transfer doubles at most this many times, starting from one election timeout.
const DOUBLINGS_MAX: u32 = 6;

impl LeaderPreference {
    /// Resets the backoff, such as after a change of term or leader.
    pub(super) fn reset(&mut self, election_ticks: usize) {
        *self = Self { ticks_left: election_ticks, attempts: 0 };
    }

    /// Advances the delay by one tick, and returns whether to look for a preferred leader now.
    fn tick(&mut self) -> bool {
        self.ticks_left = self.ticks_left.saturating_sub(1);
        self.ticks_left == 0
    }

    fn back_off(&mut self, election_ticks: usize) {
        self.attempts = (self.attempts + 1).min(DOUBLINGS_MAX);
        self.ticks_left = election_ticks.saturating_mul(1 << self.attempts);
    }
}

impl Replica {
    pub(super) fn own_priority(&self) -> u32 {
        self.effective_priority(self.replica)
    }

    pub(super) fn has_priority_zero(&self) -> bool {
        self.configuration.priority(self.replica) == 0
    }

    /// Returns a member's priority, or 0 if its clock is wrong or it is this replica and the disk has
    /// stalled.
    pub(super) fn effective_priority(&self, replica: ReplicaId) -> u32 {
        let member = self.configuration.member(replica);
        let is_wrong = member.is_some_and(|member| self.clocks.is_wrong(member.node));
        let is_stalled = self.is_disk_stalled && replica == self.replica;
        if is_wrong || is_stalled { 0 } else { self.configuration.priority(replica) }
    }

    /// Returns a voter that should lead instead of this replica and could do so immediately: it is
    /// responsive, has the whole log, and its state machine is not lagging.
    pub(super) fn preferred_leader(&self) -> Option<ReplicaId> {
        if self.is_disk_stalled {
            // The stalled disk blocks all clients, so accept the best available voter even if it lags. The
            // leadership transfer first sends it the entries that it lacks.
            return self.successor().filter(|voter| self.is_responsive(*voter));
        }
        let has_equal_priorities =
            self.configuration.priorities.is_empty() && self.clocks.offsets_ms.is_empty();
        if has_equal_priorities || self.configuration.is_joint() {
            return None;
        }
        let last = self.raw_node.raft.raft_log.last_index();
        let eligible = self.configuration.voters().filter(|voter| {
            self.replicating_progress(*voter).is_some_and(|progress| progress.matched == last)
                && self.is_responsive(*voter)
                && !self.apply_lag.is_lagging(*voter)
        });
        let best =
            eligible.max_by_key(|voter| (self.effective_priority(*voter), std::cmp::Reverse(*voter)))?;
        (self.effective_priority(best) > self.own_priority()).then_some(best)
    }

    /// Whether `member` has acknowledged a heartbeat that was sent within the last election timeout.
    pub(super) fn is_responsive(&self, member: ReplicaId) -> bool {
        self.lease.has_acked_within(member, self.now, self.config.election_timeout)
    }

    /// Starts a leadership transfer if a preferred voter is available: immediately if this replica must not
    /// lead, and otherwise after a delay.
    pub(super) fn tick_leader_preference(&mut self) {
        let is_due = self.preference.tick();
        let must_not_lead = self.has_priority_zero() || self.is_disk_stalled;
        if !self.is_leader()
            || self.transfer.is_some()
            || !(is_due || (must_not_lead && self.preference.attempts == 0))
            || !self.raw_node.raft.commit_to_current_term()
            // A pending membership change delays the leadership transfer, unless the disk has stalled: this
            // leader would then never see the change complete.
            || (self.raw_node.raft.has_pending_conf() && !self.is_disk_stalled)
        {
            return;
        }
        let ticks = election_ticks(&self.config);
        match self.preferred_leader() {
            Some(preferred) => {
                self.preference.back_off(ticks);
                self.begin_transfer(preferred, None, false);
            }
            None if is_due => self.preference.ticks_left = ticks,
            None => {}
        }
    }
}
