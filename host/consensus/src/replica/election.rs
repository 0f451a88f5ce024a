//! Decides when a replica campaigns.

use crate::random::mix;

/// How many times the preferred voter of a new group campaigns before its election timeout.
const EARLY_ATTEMPTS: u32 = 4;

/// A replica's election timer. Timeouts are derived from the seed, the replica ID, the term and the number of
/// attempts.
pub(crate) struct ElectionTimer {
    seed: u64,
    replica: u64,
    timeout_ticks_min: usize,
    /// The number of failed campaigns since there was last a leader. Each one changes the random timeout;
    /// otherwise two replicas could split the vote forever.
    attempts: u64,
    early_campaign: Option<EarlyCampaign>,
    /// The minimum leader priority that a replica needs in order to campaign.
    priority_threshold: u32,
    /// The ticks for which this replica has deferred its campaign since `priority_threshold` was last
    /// lowered.
    deferred_ticks: usize,
}

/// The schedule of a new group's campaigns before the election timeout.
struct EarlyCampaign {
    /// The term in which to campaign early. A later term means that an election has already begun.
    term: u64,
    ticks_left: u32,
    attempts_left: u32,
}

impl ElectionTimer {
    pub(crate) fn new(seed: u64, replica: u64, timeout_ticks_min: usize, priority_threshold: u32) -> Self {
        Self {
            seed,
            replica,
            timeout_ticks_min,
            attempts: 0,
            early_campaign: None,
            priority_threshold,
            deferred_ticks: 0,
        }
    }

    /// Resets the timer while there is a leader. If that leader is lost, only voters with the `highest`
    /// priority campaign at first.
    pub(crate) fn reset(&mut self, highest: u32) {
        (self.priority_threshold, self.deferred_ticks, self.attempts) = (highest, 0, 0);
    }

    /// Whether a replica of this priority should campaign after its election timeout, or defer to preferred
    /// voters.
    ///
    /// As in SOFAJRaft, the threshold falls by a fifth, and by at least ten, for each minimum timeout without
    /// a leader, so that the group does not wait for dead voters. A voter with priority 0 campaigns last. It
    /// may hold the only copy of entries that the others need, and transfers leadership once they have caught
    /// up.
    pub(crate) fn may_campaign(&mut self, priority: u32) -> bool {
        const DECAY_MIN: u32 = 10;
        if priority >= self.priority_threshold {
            return true;
        }
        self.deferred_ticks += 1;
        if self.deferred_ticks >= self.timeout_ticks_min {
            self.deferred_ticks = 0;
            let lowered = self.priority_threshold.saturating_sub(DECAY_MIN.max(self.priority_threshold / 5));
            self.priority_threshold = if self.priority_threshold > 1 { lowered.max(1) } else { 0 };
        }
        priority >= self.priority_threshold
    }

    /// Returns the randomized election timeout in ticks: 1 to 1.5 times the minimum, or up to twice the
    /// minimum after a failed campaign.
    ///
    /// A wide range avoids split votes, but delays failover. A narrow range usually suffices, because a
    /// pre-vote round takes a fraction of a tick and the ticks of different nodes are not aligned. Only
    /// voters whose campaign has failed use the wide range.
    pub(crate) fn timeout_ticks(&self, term: u64) -> usize {
        let span =
            if self.attempts == 0 { self.timeout_ticks_min.div_ceil(2) } else { self.timeout_ticks_min };
        let span = u64::try_from(span).unwrap_or(u64::MAX).max(1);
        let jitter = mix(&[self.seed, self.replica, term, self.attempts]) % span;
        self.timeout_ticks_min + usize::try_from(jitter).unwrap_or(0)
    }

    pub(crate) fn record_campaign(&mut self) {
        self.attempts += 1;
    }

    /// Whether to start a new group's first campaign, which waits for neither the election timeout nor a
    /// tick. A replica that has seen a later term skips it, because it may have granted a lease to that
    /// term's leader.
    pub(crate) fn is_first_attempt_due(&mut self, term: u64, has_leader: bool) -> bool {
        self.early_campaign.as_ref().is_some_and(|early| early.attempts_left == EARLY_ATTEMPTS)
            && self.tick_early_campaign(term, has_leader)
    }

    /// Schedules campaigns that do not wait for the election timeout.
    ///
    /// A new group has no previous leader whose timeout must expire. Only its preferred voter campaigns
    /// early, to avoid a split vote. That voter retries, because the other replicas may be created slightly
    /// later.
    pub(crate) fn schedule_early_campaign(&mut self, term: u64) {
        self.early_campaign = Some(EarlyCampaign { term, ticks_left: 1, attempts_left: EARLY_ATTEMPTS });
    }

    /// Advances by one tick the schedule on which a new group campaigns before its election timeout, and
    /// returns whether to campaign now.
    pub(crate) fn tick_early_campaign(&mut self, term: u64, has_leader: bool) -> bool {
        const RETRY_TICKS: u32 = 2;
        let Some(early) = &mut self.early_campaign else { return false };
        if early.term != term || has_leader || early.attempts_left == 0 {
            self.early_campaign = None;
            return false;
        }
        early.ticks_left -= 1;
        if early.ticks_left > 0 {
            return false;
        }
        early.ticks_left = RETRY_TICKS;
        early.attempts_left -= 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn priority_threshold_decays_until_every_voter_may_campaign() {
        let ticks_until = |priority| {
            let mut election = ElectionTimer::new(1, 1, 10, 100);
            (0..1_000).find(|_| election.may_campaign(priority)).expect("the voter eventually campaigns")
        };
        assert_eq!(ticks_until(100), 0);
        // The threshold decays as follows: 100, 80, 64, 52, 42, 32, 22, 12, 2, 1, 0.
        assert_eq!(ticks_until(80), 9);
        assert_eq!(ticks_until(50), 39);
        assert_eq!(ticks_until(1), 89);
        assert_eq!(ticks_until(0), 99);
    }

    #[test]
    fn resetting_the_election_timer_restores_the_priority_needed_to_campaign() {
        let mut election = ElectionTimer::new(1, 1, 10, 100);
        assert!(!(0..35).any(|_| election.may_campaign(50)));
        election.reset(100);
        assert!(!(0..35).any(|_| election.may_campaign(50)));
    }

    fn possible_timeouts(attempts: u64) -> BTreeSet<usize> {
        let draw = |replica, term| {
            let mut election = ElectionTimer::new(7, replica, 10, 0);
            (0..attempts).for_each(|_| election.record_campaign());
            election.timeout_ticks(term)
        };
        (1..=5).flat_map(|replica| (1..50).map(move |term| draw(replica, term))).collect()
    }

    #[test]
    fn timeout_range_widens_after_a_failed_campaign() {
        assert_eq!(possible_timeouts(0), (10..15).collect());
        assert_eq!(possible_timeouts(1), (10..20).collect());
        assert_eq!(possible_timeouts(7), (10..20).collect());
    }

    #[test]
    fn resetting_the_election_timer_undoes_timeout_changes_from_failed_campaigns() {
        let mut election = ElectionTimer::new(7, 1, 1_000, 0);
        let first = election.timeout_ticks(1);
        (0..100).for_each(|_| election.record_campaign());
        assert_ne!(election.timeout_ticks(1), first);
        election.reset(0);
        assert_eq!(election.timeout_ticks(1), first);
    }

    #[test]
    fn same_seed_yields_same_timeouts() {
        let draw = |seed| {
            (0..20).map(|term| ElectionTimer::new(seed, 1, 10, 0).timeout_ticks(term)).collect::<Vec<_>>()
        };
        assert_eq!(draw(3), draw(3));
        assert_ne!(draw(3), draw(4));
    }

    #[test]
    fn failed_campaign_changes_the_timeout() {
        let mut election = ElectionTimer::new(1, 1, 1_000, 0);
        let before = election.timeout_ticks(1);
        election.record_campaign();
        assert_ne!(before, election.timeout_ticks(1));
    }

    #[test]
    fn early_campaigns_stop_once_a_leader_is_known_or_attempts_run_out() {
        let early = |has_leader: bool| {
            let mut election = ElectionTimer::new(1, 1, 10, 0);
            election.schedule_early_campaign(1);
            (0..20).filter(|_| election.tick_early_campaign(1, has_leader)).count()
        };
        assert_eq!(early(false), 4);
        assert_eq!(early(true), 0);
    }
}
