//! The leader's lease, by which it answers reads without asking anybody (Raft thesis, section 6.4.1).
//!
//! A follower that answers a heartbeat promises by it to vote for nobody, itself included, until one election
//! timeout has passed since the heartbeat came. So a leader knows that there is no other until one election
//! timeout, less a margin for clocks that do not run alike, after it **sent** the heartbeats that a majority
//! has answered. Each follower goes by its own election timeout, and says how long that is: while an operator
//! gives the nodes another one, they differ.
//!
//! Promises are kept by the clock and not by counting ticks, for a shard that was kept from running makes up
//! for ticks. A replica that is opened anew may have promised something before: it votes for nobody in its
//! first election timeout. A voter that its leader has told to campaign breaks no promise, so that leader has
//! no lease in that term any more.

use super::{Replica, by_replica::ByReplica};
use quorate_types::ReplicaId;
use raft::{
    StateRole,
    eraftpb::{Message, MessageType},
};
use std::time::Duration;

/// The mark of a campaign that the leader has asked for.
const CAMPAIGN_TRANSFER: &[u8] = b"CampaignTransfer";

#[derive(Default)]
pub(super) struct Lease {
    /// The time before which this replica votes for nobody.
    promised_until: Duration,
    /// The stamp of the newest heartbeat, and its term.
    heard: (u64, u64),
    /// As leader: the newest heartbeat that each member has answered.
    answered: ByReplica<Answered>,
    /// The term in which a successor was called to campaign.
    forfeited_in: u64,
}

/// The newest heartbeat that a member has answered, by the clock of its leader.
#[derive(Default)]
struct Answered {
    /// When it was sent.
    sent: Duration,
    /// Until when the member votes for nobody.
    until: Duration,
}

impl Lease {
    /// The lease of a replica that may have promised not to vote before then.
    pub(super) fn promised(promised_until: Duration) -> Self {
        Self { promised_until, ..Self::default() }
    }

    /// The term is another, or who leads in it.
    pub(super) fn restart(&mut self) {
        self.answered.clear();
    }

    pub(super) fn forfeit(&mut self, term: u64) {
        self.forfeited_in = term;
    }

    /// Whether a vote now would break a promise.
    pub(super) fn forbids_vote(&self, now: Duration) -> bool {
        now < self.promised_until
    }

    /// For how long this replica has not heard its leader; none once its promise, of this length, is over.
    pub(super) fn silence(&self, now: Duration, promise: Duration) -> Option<Duration> {
        self.promised_until.checked_sub(now).map(|left| promise.saturating_sub(left))
    }

    /// Whether this voter has answered a heartbeat that was sent less than so long ago.
    pub(super) fn answers(&self, voter: ReplicaId, now: Duration, within: Duration) -> bool {
        self.answered.get(voter).is_some_and(|answered| now < answered.sent + within)
    }

    /// Whether all members that have answered this leader vote for nobody for so long after a heartbeat.
    pub(super) fn all_promise(&self, promise_ms: u64) -> bool {
        self.answered
            .values()
            .all(|answered| answered.until >= answered.sent + Duration::from_millis(promise_ms))
    }

    /// What to put on a heartbeat that leaves now. 0 stands for none.
    pub(super) fn stamp(now: Duration) -> u64 {
        u64::try_from(now.as_micros()).unwrap_or(u64::MAX - 1) + 1
    }

    /// What to put on the answer to a heartbeat of this term.
    pub(super) fn stamp_heard(&self, term: u64) -> u64 {
        if self.heard.0 == term { self.heard.1 } else { 0 }
    }

    /// The time until which a majority of these voters votes for nobody. The leader itself does not as long as it
    /// leads.
    fn until(&self, voters: impl Iterator<Item = ReplicaId>, leader: ReplicaId) -> Option<Duration> {
        let promised = |voter: ReplicaId| match voter == leader {
            true => Some(Duration::MAX),
            false => self.answered.get(voter).map(|answered| answered.until),
        };
        let mut until: Vec<Option<Duration>> = voters.map(promised).collect();
        until.sort_unstable_by(|one, other| other.cmp(one));
        // One voter less than a majority has promised it for longer.
        *until.get(until.len() / 2)?
    }
}

impl Replica {
    /// Whether this leader can be sure that there is no other.
    pub(super) fn holds_lease(&self) -> bool {
        let raft = &self.raw.raft;
        if !self.is_leader()
            || self.lease.forfeited_in == raft.term
            || !self.may_confirm_reads()
            // Others may vote next than those who promised not to.
            || raft.has_pending_conf()
            || self.configuration.is_joint()
        {
            return false;
        }
        let until = self.lease.until(self.configuration.voters(), self.replica);
        until.is_some_and(|until| self.now + self.config.lease_margin < until)
    }

    /// For how long this replica votes for nobody once it has heard its leader, in milliseconds.
    pub(super) fn promise_ms(&self) -> u64 {
        u64::try_from(self.config.election_timeout.as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether to listen to this message: not if it asks for a vote that has been promised away.
    pub(super) fn may_vote(&self, message: &Message) -> bool {
        let is_request =
            matches!(message.get_msg_type(), MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        // A request of an earlier term is refused anyway, and whoever asks learns the term from that.
        !is_request
            || message.term < self.raw.raft.term
            || message.context == CAMPAIGN_TRANSFER
            || !self.lease.forbids_vote(self.now)
    }

    /// raft has taken in a message of this kind, sender and term, with this stamp and promise.
    pub(super) fn note_contact(
        &mut self,
        kind: MessageType,
        from: u64,
        term: u64,
        (stamp, promise_ms): (u64, u64),
    ) {
        let raft = &self.raw.raft;
        if term != raft.term {
            return;
        }
        match kind {
            MessageType::MsgHeartbeat | MessageType::MsgAppend | MessageType::MsgSnapshot
                if raft.leader_id == from && raft.state == StateRole::Follower =>
            {
                self.lease.promised_until = self.now + self.config.election_timeout;
                if kind == MessageType::MsgHeartbeat {
                    self.lease.heard = (term, stamp);
                }
            }
            MessageType::MsgHeartbeatResponse if raft.state == StateRole::Leader && stamp > 0 => {
                let sent = Duration::from_micros(stamp - 1);
                // A stamp from the future is none of this clock.
                if sent <= self.now {
                    let from = ReplicaId(from);
                    // Earlier releases do not say how long it is.
                    let own = self.config.election_timeout;
                    let promise =
                        if promise_ms == 0 { own } else { own.min(Duration::from_millis(promise_ms)) };
                    let newest = self.lease.answered.get(from).map_or(Duration::ZERO, |newest| newest.sent);
                    if sent >= newest {
                        self.lease.answered.insert(from, Answered { sent, until: sent + promise });
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn until(promised: &[(u64, u64)], voters: u64) -> Option<Duration> {
        let mut lease = Lease::default();
        for (voter, until) in promised {
            lease.answered.insert(ReplicaId(*voter), Answered { until: ms(*until), ..Answered::default() });
        }
        lease.until((1..=voters).map(ReplicaId), ReplicaId(1))
    }

    #[test]
    fn a_lease_ends_with_what_a_majority_has_promised() {
        assert_eq!(until(&[], 1), Some(Duration::MAX), "nobody else could lead");
        assert_eq!(until(&[], 2), None);
        assert_eq!(until(&[(2, 70)], 2), Some(ms(70)));
        assert_eq!(until(&[(2, 70)], 3), Some(ms(70)));
        assert_eq!(until(&[(2, 70), (3, 90)], 3), Some(ms(90)));
        assert_eq!(until(&[(2, 70)], 4), None);
        assert_eq!(until(&[(2, 70), (3, 90)], 4), Some(ms(70)));
        assert_eq!(until(&[(2, 70), (5, 20), (3, 90)], 5), Some(ms(70)));
        assert_eq!(until(&[(9, 500), (2, 70)], 3), Some(ms(70)), "no voter");
    }

    #[test]
    fn the_stamp_of_a_heartbeat_is_never_none() {
        assert_eq!(Lease::stamp(Duration::ZERO), 1);
        assert_eq!(Lease::stamp(ms(5)), 5_001);
    }
}
