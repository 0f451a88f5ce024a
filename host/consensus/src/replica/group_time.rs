//! Maintains a group's log time, with which the leader timestamps entries.
//!
//! The leader advances the time with its monotonic clock, and sends it in heartbeats. The next leader
//! continues from that value, which is behind by at most one message delay and never ahead. Log time thus
//! measures elapsed time, regardless of wall clocks.
//!
//! Wall clocks set the time only if a new leader finds no voter that knows it, because all were down. The
//! leader then uses the lower median of its voters' wall clocks, which tolerates one wrong clock in three.
//! Their readings arrive one by one, so the time may be stepped during the first election timeout. After that
//! it is slewed toward the wall clocks, since plugins are promised Unix time, but so slowly that a one-second
//! lease never ends more than a millisecond early.

use super::Replica;
use crate::{Effect, EntryBody, clock_reading::ClockReading, peers::Peers};
use quorate_types::ReplicaId;
use raft::eraftpb::MessageType;
use std::time::Duration;

/// The log time is slewed toward the wall clocks by at most the elapsed time divided by this.
const SLEW_DIVISOR: u32 = 2_000;
/// The minimum interval between two slews.
const SLEW_INTERVAL: Duration = Duration::from_secs(1);
/// The largest single slew. A hibernating leader does not slew, and catching up at once would shorten a lease
/// that was granted by the entry that woke it.
const SLEW_MAX: Duration = Duration::from_millis(1);
/// Smaller deviations from the wall clocks are not corrected, because two clocks are never read at the same
/// instant.
const CORRECTION_MIN: Duration = Duration::from_millis(10);

/// A replica's estimate of its group's log time: the clock with which the leader timestamps entries.
#[derive(Default)]
pub(super) struct GroupTime {
    /// The log time. `None` until the replica learns it from a leader or voter, or initializes it as the
    /// leader.
    current: Option<ClockReading>,
    /// The latest timestamp in the log, extrapolated from when it was first seen.
    last_timestamp: ClockReading,
    /// On the leader, the end of the period in which a log time that was initialized from wall clocks may
    /// still be corrected by a jump instead of gradually.
    provisional_until: Option<Duration>,
    /// On the leader, the log time last reported to the host, which extrapolates it.
    reported: ClockReading,
}

impl GroupTime {
    /// Returns the log time in milliseconds since the Unix epoch, or 0 if it is unknown.
    pub(super) fn time_ms(&self, now: Duration) -> u64 {
        self.current.map_or(0, |current| current.milliseconds_at(now))
    }

    /// Records the latest timestamp in the log.
    fn record_timestamp(&mut self, time_ms: u64, now: Duration) {
        let time = Duration::from_millis(time_ms);
        if self.last_timestamp.value() == time {
            return;
        }
        self.last_timestamp = ClockReading::new(time, now);
        // Leaders that run an earlier release send no log time, and their entries' timestamps may be ahead of
        // this replica's estimate.
        if self.current.is_some_and(|current| current.at(now) < time) {
            self.current = Some(self.last_timestamp);
        }
    }

    /// Adopts the leader's log time, but no less than the latest entry's timestamp. Otherwise, if this
    /// replica became the leader, its timestamps would stand still until the log time had caught up.
    fn adopt_leader_time(&mut self, time_ms: u64, now: Duration) {
        let time = Duration::from_millis(time_ms).max(self.last_timestamp.value());
        self.current = Some(ClockReading::new(time, now));
        self.provisional_until = None;
    }

    /// Adopts the log time from a vote response, if this replica's log time is unknown, or was so recently
    /// initialized from wall clocks that it is still provisional.
    fn adopt_voter_time(&mut self, time_ms: u64, now: Duration) {
        if self.current.is_none() || self.provisional_until.is_some() {
            self.adopt_leader_time(time_ms, now);
        }
    }

    /// Initializes an unknown log time from the wall clocks, but not below the latest entry's timestamp.
    fn initialize(&mut self, wall: Duration, now: Duration, provisional_until: Duration) {
        self.current = Some(ClockReading::new(wall.max(self.last_timestamp.at(now)), now));
        self.provisional_until = Some(provisional_until);
    }

    /// Whether the leader should compare its log time with the wall clocks now.
    fn is_adjustment_due(&self, now: Duration) -> bool {
        let elapsed = self.current.map(|current| now.saturating_sub(current.read_at()));
        self.provisional_until.is_some() || elapsed.is_some_and(|elapsed| elapsed >= SLEW_INTERVAL)
    }

    /// Adjusts the leader's log time toward the wall clock time `wall`: by a jump shortly after it was
    /// initialized from wall clocks, and gradually afterward.
    fn adjust(&mut self, wall: Duration, now: Duration) {
        let Some(current) = self.current else { return };
        let time = current.at(now);
        if let Some(until) = self.provisional_until {
            let corrected = wall.max(self.last_timestamp.at(now));
            if now < until && corrected.abs_diff(time) >= CORRECTION_MIN {
                self.current = Some(ClockReading::new(corrected, now));
            }
            self.provisional_until = Some(until).filter(|until| now < *until);
            return;
        }
        let slew_max = (now.saturating_sub(current.read_at()) / SLEW_DIVISOR).min(SLEW_MAX);
        self.current =
            Some(ClockReading::new(wall.clamp(time.saturating_sub(slew_max), time + slew_max), now));
    }

    /// Whether the log time deviates from what the host extrapolates from the value last reported to it.
    fn deviates_from_reported(&self, now: Duration) -> bool {
        let reported = self.reported.at(now);
        self.current.is_some_and(|current| current.at(now).abs_diff(reported) >= CORRECTION_MIN)
    }
}

impl Replica {
    /// Returns the timestamp for an entry that this leader appends now.
    pub(super) fn next_timestamp_ms(&mut self, peers: &Peers) -> u64 {
        // During resharding, an entry that receives keys from another range can be timestamped ahead of this
        // group's log time, and may still be in the unstable log of raft-rs.
        let unstable = self.raw_node.raft.raft_log.unstable_entries().iter();
        let unstable_ms = unstable.rev().find_map(|entry| EntryBody::peek_time_ms(&entry.data));
        let last_ms = self.raw_node.store().time_ms().max(unstable_ms.unwrap_or(0));
        self.group_time.record_timestamp(last_ms, self.now);
        if self.group_time.current.is_none() {
            let wall = self.median_wall_clock(peers);
            self.group_time.initialize(wall, self.now, self.now + self.config.election_timeout);
        }
        self.group_time.time_ms(self.now).max(last_ms)
    }

    /// Returns the lower median of the known wall clocks of the group's voters.
    fn median_wall_clock(&self, peers: &Peers) -> Duration {
        let own = Duration::from_millis(self.wall_ms);
        let voters = self.configuration.members.iter().filter(|member| member.role.is_voting());
        let readings = voters.filter_map(|voter| match voter.replica == self.replica {
            true => Some(own),
            false => peers.wall_clock(voter.node, self.now),
        });
        let mut readings: Vec<Duration> = readings.collect();
        readings.sort_unstable();
        readings.get(readings.len().saturating_sub(1) / 2).copied().unwrap_or(own)
    }

    /// Adjusts the leader's log time, and reports it again if the host's extrapolation has deviated.
    pub(super) fn tick_time(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        self.group_time.record_timestamp(self.raw_node.store().time_ms(), self.now);
        if !self.is_leader() {
            return;
        }
        if self.group_time.is_adjustment_due(self.now) {
            let wall = self.median_wall_clock(peers);
            self.group_time.adjust(wall, self.now);
        }
        if self.announced_role.established && self.group_time.deviates_from_reported(self.now) {
            self.report_time(peers, effects);
        }
    }

    /// Reports the log time to the host, which uses it to decide when timers fire.
    pub(super) fn report_time(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let time_ms = self.next_timestamp_ms(peers);
        self.group_time.reported = ClockReading::new(Duration::from_millis(time_ms), self.now);
        effects.push(Effect::SetLogTime { group: self.group, time_ms, at: self.now });
    }

    /// Returns the log time and the wall clock to attach to a message of this kind, with 0 for an omitted
    /// value. Vote responses carry both, so that a new leader knows the clocks of the voters that elected it.
    pub(super) fn times_to_send(&self, kind: MessageType) -> (u64, u64) {
        match kind {
            MessageType::MsgHeartbeat => (self.group_time.time_ms(self.now), 0),
            MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse => {
                (self.group_time.time_ms(self.now), self.wall_ms)
            }
            _ => (0, 0),
        }
    }

    /// Records the log time in a message that raft-rs has just processed.
    pub(super) fn record_time(&mut self, kind: MessageType, from: u64, term: u64, time_ms: u64) {
        if time_ms == 0 {
            return;
        }
        let raft = &self.raw_node.raft;
        match kind {
            MessageType::MsgHeartbeat if term == raft.term && raft.leader_id == from => {
                self.group_time.adopt_leader_time(time_ms, self.now);
            }
            MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse
                if self.configuration.member(ReplicaId(from)).is_some() =>
            {
                self.group_time.adopt_voter_time(time_ms, self.now);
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

    /// Returns a log time that a leader initialized from the wall clock `wall_ms` at the monotonic time 1 s.
    fn initialized(wall_ms: u64) -> GroupTime {
        let mut time = GroupTime::default();
        time.initialize(ms(wall_ms), ms(1_000), ms(2_000));
        time
    }

    #[test]
    fn log_time_learned_from_a_peer_advances_with_the_monotonic_clock() {
        let mut time = GroupTime::default();
        assert_eq!(time.time_ms(ms(500)), 0);
        time.adopt_voter_time(7_000, ms(1_000));
        time.adopt_voter_time(9_000, ms(1_000));
        assert_eq!(time.time_ms(ms(61_000)), 67_000, "the first voter's time is used");
        time.adopt_leader_time(66_000, ms(61_000));
        assert_eq!(time.time_ms(ms(61_500)), 66_500, "the leader's time takes precedence");
    }

    #[test]
    fn log_time_jumps_to_wall_clock_while_provisional_and_later_adjusts_only_gradually() {
        let mut time = initialized(50_000);
        time.adjust(ms(50_105), ms(1_100));
        assert_eq!(time.time_ms(ms(1_100)), 50_100, "a small deviation is ignored");
        time.adjust(ms(90_000), ms(1_200));
        assert_eq!(time.time_ms(ms(2_000)), 90_800, "another voter's clock steps the time");
        time.adjust(ms(10_000), ms(2_000));
        assert_eq!(time.time_ms(ms(2_000)), 90_800, "the time is no longer provisional");
        assert!(!time.is_adjustment_due(ms(2_199)) && time.is_adjustment_due(ms(2_200)));
        time.adjust(ms(500_000), ms(12_000));
        assert_eq!(time.time_ms(ms(12_000)), 100_801, "missed slews are not made up for");
        time.adjust(ms(1), ms(22_000));
        assert_eq!(time.time_ms(ms(22_000)), 110_800);
    }

    #[test]
    fn initial_log_time_never_precedes_last_timestamp_and_is_replaced_by_voters_time() {
        let mut time = GroupTime::default();
        time.record_timestamp(80_000, ms(400));
        time.initialize(ms(50_000), ms(1_000), ms(2_000));
        assert_eq!(time.time_ms(ms(1_000)), 80_600, "the time is extrapolated from the latest timestamp");
        time.adopt_voter_time(95_000, ms(1_500));
        assert!(!time.is_adjustment_due(ms(1_600)));
        assert_eq!(time.time_ms(ms(1_600)), 95_100);
    }

    #[test]
    fn time_jumps_to_a_later_timestamp() {
        let mut time = initialized(50_000);
        time.record_timestamp(60_000, ms(1_500));
        assert_eq!(time.time_ms(ms(2_500)), 61_000);
        time.record_timestamp(60_500, ms(2_500));
        assert_eq!(time.time_ms(ms(2_500)), 61_000, "an earlier timestamp has no effect");
        time.adopt_leader_time(1_000, ms(3_000));
        assert_eq!(
            time.time_ms(ms(4_000)),
            61_500,
            "the time does not follow a leader below the latest timestamp"
        );
    }

    #[test]
    fn log_time_is_reported_again_after_a_jump_or_enough_gradual_adjustment() {
        let mut time = initialized(50_000);
        time.reported = ClockReading::new(ms(50_000), ms(1_000));
        assert!(!time.deviates_from_reported(ms(1_900)));
        time.adjust(ms(90_000), ms(1_900));
        assert!(time.deviates_from_reported(ms(1_900)));
        let mut time = initialized(50_000);
        time.reported = ClockReading::new(ms(50_000), ms(1_000));
        time.adjust(ms(51_000), ms(2_000));
        let seconds_until_reported = (3..100).find(|second| {
            time.adjust(ms(1), ms(second * 1_000));
            time.deviates_from_reported(ms(second * 1_000))
        });
        assert_eq!(seconds_until_reported, Some(21), "the slew rate is 0.5 ms per second");
    }
}
