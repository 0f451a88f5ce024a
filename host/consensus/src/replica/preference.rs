//! Transfers leadership to voters with a higher priority.
//!
//! A voter whose node has a wrong wall clock or a stalled disk has the lowest effective priority. It leads
//! only if no other voter can, or temporarily after an explicit transfer.

use super::{Replica, election_ticks};
use quorate_types::ReplicaId;

/// The delay before a leader transfers leadership to a preferred voter. It grows with each failed attempt.
#[derive(Default)]
pub(super) struct Preference {
    ticks_left: usize,
    attempts: u32,
}

/// The backoff after a failed transfer doubles at most this many times, starting from one election timeout.
const DOUBLINGS_MAX: u32 = 6;

impl Preference {
    /// Resets the backoff, such as after a change of term or leader.
    pub(super) fn restart(&mut self, election_ticks: usize) {
        *self = Self { ticks_left: election_ticks, attempts: 0 };
    }

    /// Advances by one tick, and returns whether to look for a preferred leader now.
    fn is_due(&mut self) -> bool {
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
        self.priority_now(self.replica)
    }

    pub(super) fn must_never_lead(&self) -> bool {
        self.configuration.priority(self.replica) == 0
    }

    /// Returns a member's priority, or 0 if its clock is wrong or it is this replica and the disk has
    /// stalled.
    pub(super) fn priority_now(&self, replica: ReplicaId) -> u32 {
        let member = self.configuration.member(replica);
        let is_wrong = member.is_some_and(|member| self.clocks.is_wrong(member.node));
        let is_stalled = self.is_disk_stalled && replica == self.replica;
        if is_wrong || is_stalled { 0 } else { self.configuration.priority(replica) }
    }

    /// Returns a voter that should lead instead of this replica and could do so immediately: it is
    /// responsive, has the whole log, and its state machine is not lagging.
    pub(super) fn better_leader(&self) -> Option<ReplicaId> {
        if self.is_disk_stalled {
            // Clients are blocked, so accept the best available voter. The transfer catches it up first.
            return self.successor().filter(|voter| self.answers(*voter));
        }
        let are_equal = self.configuration.priorities.is_empty() && self.clocks.offsets_ms.is_empty();
        if are_equal || self.configuration.is_joint() {
            return None;
        }
        let last = self.raw.raft.raft_log.last_index();
        let able = self.configuration.voters().filter(|voter| {
            self.follows(*voter).is_some_and(|progress| progress.matched == last)
                && self.answers(*voter)
                && !self.apply_lag.is_lagging(*voter)
        });
        let best = able.max_by_key(|voter| (self.priority_now(*voter), std::cmp::Reverse(*voter)))?;
        (self.priority_now(best) > self.own_priority()).then_some(best)
    }

    /// Whether `member` has acknowledged a heartbeat that was sent within the last election timeout.
    pub(super) fn answers(&self, member: ReplicaId) -> bool {
        self.lease.answers(member, self.now, self.config.election_timeout)
    }

    /// Starts a transfer if a preferred voter is available: immediately if this replica must not lead, and
    /// otherwise after a delay.
    pub(super) fn prefer_better(&mut self) {
        let is_due = self.preference.is_due();
        let must_not_lead = self.must_never_lead() || self.is_disk_stalled;
        if !self.is_leader()
            || self.transfer.is_some()
            || !(is_due || (must_not_lead && self.preference.attempts == 0))
            || !self.raw.raft.commit_to_current_term()
            // A leader with a stalled disk never sees a pending membership change complete.
            || (self.raw.raft.has_pending_conf() && !self.is_disk_stalled)
        {
            return;
        }
        let ticks = election_ticks(&self.config);
        match self.better_leader() {
            Some(better) => {
                self.preference.back_off(ticks);
                self.begin_transfer(better, None, false);
            }
            None if is_due => self.preference.ticks_left = ticks,
            None => {}
        }
    }
}
