//! Priorities: a leader hands over to a voter that the group prefers. A voter on a node whose wall clock is
//! wrong is preferred least, and leads where nobody else can, or for a while when it is asked to. So is one
//! whose own disk has stalled.

use super::{Replica, election_ticks};
use quorate_types::ReplicaId;

/// The time that a leader waits before it hands over to a better one, and longer after every time in vain.
#[derive(Default)]
pub(super) struct Preference {
    ticks_left: usize,
    attempts: u32,
}

/// A handover in vain is followed by a pause of twice as many election timeouts, up to two to the power of
/// this.
const DOUBLINGS_MAX: u32 = 6;

impl Preference {
    /// The leader is another, or the term.
    pub(super) fn restart(&mut self, election_ticks: usize) {
        *self = Self { ticks_left: election_ticks, attempts: 0 };
    }

    /// Whether this is the tick to look for a better leader.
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

    /// How much the group prefers a member as its leader now.
    pub(super) fn priority_now(&self, replica: ReplicaId) -> u32 {
        let member = self.configuration.member(replica);
        let is_wrong = member.is_some_and(|member| self.clocks.is_wrong(member.node));
        let is_stalled = self.is_disk_stalled && replica == self.replica;
        if is_wrong || is_stalled { 0 } else { self.configuration.priority(replica) }
    }

    /// The voter that should lead instead of this one, and could at once: it answers, has the whole log, and
    /// its state machine is not lagging.
    pub(super) fn better_leader(&self) -> Option<ReplicaId> {
        if self.is_disk_stalled {
            // Clients wait, so the best must do, and gets what it lacks before it takes over.
            return self.successor().filter(|voter| self.answers(*voter));
        }
        let are_equal = self.configuration.priorities.is_empty() && self.clocks.off_ms.is_empty();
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

    /// Whether this leader has an answer of a member to a heartbeat of the last election timeout.
    pub(super) fn answers(&self, member: ReplicaId) -> bool {
        self.lease.answers(member, self.now, self.config.election_timeout)
    }

    /// A leader that is not the best hands over to who is: one that must not lead at once, others after a
    /// while.
    pub(super) fn prefer_better(&mut self) {
        let is_due = self.preference.is_due();
        let must_not_lead = self.must_never_lead() || self.is_disk_stalled;
        if !self.is_leader()
            || self.transfer.is_some()
            || !(is_due || (must_not_lead && self.preference.attempts == 0))
            || !self.raw.raft.commit_to_current_term()
            // Without its disk a leader never learns that a change of members is done.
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
