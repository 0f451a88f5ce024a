//! The time of a group, with which its entries are stamped.
//!
//! A leader counts it on by a clock that nobody sets, and says it with its heartbeats. Whoever leads next
//! goes on from there: late by a message's way at most, and never early. So the time advances by what has
//! elapsed, whatever wall clocks show.
//!
//! Only when a leader finds nobody who knows the time, since all were off, wall clocks say how long that was:
//! the lower median of those of its voters, so that one of three may be wrong. They are heard one after the
//! other, and so the time may be corrected until an election timeout has passed. From then on it is drawn
//! towards them, since plugins are promised Unix time, and so slowly that no lease of a second ends a
//! millisecond early.

use super::Replica;
use crate::{Effect, EntryBody, clock_reading::ClockReading, peers::Peers};
use quorate_types::ReplicaId;
use raft::eraftpb::MessageType;
use std::time::Duration;

/// The time is drawn towards the wall clocks by this part of what elapses.
const DRAWN_PART: u32 = 2_000;
/// The time is drawn no more often than this.
const DRAW_INTERVAL: Duration = Duration::from_secs(1);
/// Wall clocks that differ less from the time do not correct it: nobody reads two of them at one moment.
const CORRECTION_MIN: Duration = Duration::from_millis(10);

/// What a replica knows of the time of its group.
#[derive(Default)]
pub(super) struct GroupTime {
    /// The time; none before a leader, or a voter, has said it to this replica since that was opened.
    known: Option<ClockReading>,
    /// The latest stamp of the log, as a clock that was read when the stamp was first seen.
    stamp: ClockReading,
    /// As leader: the end of the time in which wall clocks may correct what they have said.
    corrected_until: Option<Duration>,
    /// As leader: the time that the host was told, and counts on by itself.
    told: ClockReading,
}

impl GroupTime {
    /// The time now, in milliseconds since the Unix epoch; 0 while it is not known.
    pub(super) fn shown_ms(&self, now: Duration) -> u64 {
        self.known.map_or(0, |known| known.milliseconds_at(now))
    }

    /// The log ends with this latest stamp.
    fn note_stamp(&mut self, time_ms: u64, now: Duration) {
        let time = Duration::from_millis(time_ms);
        if self.stamp.shown() == time {
            return;
        }
        self.stamp = ClockReading::new(time, now);
        // A leader that says no time, as those of earlier releases, has stamped by another.
        if self.known.is_some_and(|known| known.at(now) < time) {
            self.known = Some(self.stamp);
        }
    }

    /// The leader of the group says its time. It goes on from the latest stamp if it is behind that, or it
    /// would stand still under this replica until it has caught up.
    fn follow(&mut self, time_ms: u64, now: Duration) {
        let time = Duration::from_millis(time_ms).max(self.stamp.shown());
        self.known = Some(ClockReading::new(time, now));
        self.corrected_until = None;
    }

    /// A voter says the time with its vote.
    fn learn(&mut self, time_ms: u64, now: Duration) {
        if self.known.is_none() || self.corrected_until.is_some() {
            self.follow(time_ms, now);
        }
    }

    /// Nobody knows the time: a new leader begins with what wall clocks show, but behind no stamp.
    fn begin(&mut self, wall: Duration, now: Duration, corrected_until: Duration) {
        self.known = Some(ClockReading::new(wall.max(self.stamp.at(now)), now));
        self.corrected_until = Some(corrected_until);
    }

    /// Whether a leader is to look at wall clocks.
    fn is_due(&self, now: Duration) -> bool {
        let elapsed = self.known.map(|known| now.saturating_sub(known.taken()));
        self.corrected_until.is_some() || elapsed.is_some_and(|elapsed| elapsed >= DRAW_INTERVAL)
    }

    /// A leader looks at wall clocks, which show this.
    fn look(&mut self, wall: Duration, now: Duration) {
        let Some(known) = self.known else { return };
        let time = known.at(now);
        if let Some(until) = self.corrected_until {
            let corrected = wall.max(self.stamp.at(now));
            if now < until && corrected.abs_diff(time) >= CORRECTION_MIN {
                self.known = Some(ClockReading::new(corrected, now));
            }
            self.corrected_until = Some(until).filter(|until| now < *until);
            return;
        }
        let drawn = now.saturating_sub(known.taken()) / DRAWN_PART;
        self.known = Some(ClockReading::new(wall.clamp(time.saturating_sub(drawn), time + drawn), now));
    }

    /// Whether the time is another than what the host has come to count.
    fn is_told_otherwise(&self, now: Duration) -> bool {
        let told = self.told.at(now);
        self.known.is_some_and(|known| known.at(now).abs_diff(told) >= CORRECTION_MIN)
    }
}

impl Replica {
    /// The stamp of an entry that this leader appends now.
    pub(super) fn stamp_ms(&mut self, peers: &Peers) -> u64 {
        // The adoption of a slice can be stamped ahead of the group's time, and may not have reached the store yet.
        let unstable = self.raw.raft.raft_log.unstable_entries().iter();
        let unstable_ms = unstable.rev().find_map(|entry| EntryBody::peek_time_ms(&entry.data));
        let last_ms = self.raw.store().time_ms().max(unstable_ms.unwrap_or(0));
        self.time.note_stamp(last_ms, self.now);
        if self.time.known.is_none() {
            let wall = self.wall_clocks(peers);
            self.time.begin(wall, self.now, self.now + self.config.election_timeout);
        }
        self.time.shown_ms(self.now).max(last_ms)
    }

    /// The lower median of the wall clocks of this leader's voters, as far as they are known.
    fn wall_clocks(&self, peers: &Peers) -> Duration {
        let own = Duration::from_millis(self.wall_ms);
        let voters = self.configuration.members.iter().filter(|member| member.role.votes());
        let shown = voters.filter_map(|voter| match voter.replica == self.replica {
            true => Some(own),
            false => peers.wall_clock(voter.node, self.now),
        });
        let mut shown: Vec<Duration> = shown.collect();
        shown.sort_unstable();
        shown.get(shown.len().saturating_sub(1) / 2).copied().unwrap_or(own)
    }

    /// Time passes. Tells the host when it has come to count another time.
    pub(super) fn tick_time(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        self.time.note_stamp(self.raw.store().time_ms(), self.now);
        if !self.is_leader() {
            return;
        }
        if self.time.is_due(self.now) {
            let wall = self.wall_clocks(peers);
            self.time.look(wall, self.now);
        }
        if self.announced.established && self.time.is_told_otherwise(self.now) {
            self.tell_time(peers, effects);
        }
    }

    /// Tells the host the time of the group, by which timers fire.
    pub(super) fn tell_time(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let time_ms = self.stamp_ms(peers);
        self.time.told = ClockReading::new(Duration::from_millis(time_ms), self.now);
        effects.push(Effect::TimeSet { group: self.group, time_ms, at: self.now });
    }

    /// What to say with a message of this kind: the time of the group, and what the wall clock shows; 0 for
    /// nothing. Whoever is elected so knows the clocks of those that elected it.
    pub(super) fn time_to_say(&self, kind: MessageType) -> (u64, u64) {
        match kind {
            MessageType::MsgHeartbeat => (self.time.shown_ms(self.now), 0),
            MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse => {
                (self.time.shown_ms(self.now), self.wall_ms)
            }
            _ => (0, 0),
        }
    }

    /// raft has taken in a message of this kind, sender and term, which says this time.
    pub(super) fn note_time(&mut self, kind: MessageType, from: u64, term: u64, time_ms: u64) {
        if time_ms == 0 {
            return;
        }
        let raft = &self.raw.raft;
        match kind {
            MessageType::MsgHeartbeat if term == raft.term && raft.leader_id == from => {
                self.time.follow(time_ms, self.now);
            }
            MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse
                if self.configuration.member(ReplicaId(from)).is_some() =>
            {
                self.time.learn(time_ms, self.now);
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

    /// The time of a leader that found nobody who knew it, at 1 s of its clock, when wall clocks showed this.
    fn begun(wall_ms: u64) -> GroupTime {
        let mut time = GroupTime::default();
        time.begin(ms(wall_ms), ms(1_000), ms(2_000));
        time
    }

    #[test]
    fn a_time_that_was_said_advances_by_what_elapses() {
        let mut time = GroupTime::default();
        assert_eq!(time.shown_ms(ms(500)), 0);
        time.learn(7_000, ms(1_000));
        time.learn(9_000, ms(1_000));
        assert_eq!(time.shown_ms(ms(61_000)), 67_000, "the first voter that knows it is enough");
        time.follow(66_000, ms(61_000));
        assert_eq!(time.shown_ms(ms(61_500)), 66_500, "the leader knows better");
    }

    #[test]
    fn wall_clocks_correct_a_time_that_nobody_knew_and_only_draw_it_later() {
        let mut time = begun(50_000);
        time.look(ms(50_105), ms(1_100));
        assert_eq!(time.shown_ms(ms(1_100)), 50_100, "two clocks are never read at one moment");
        time.look(ms(90_000), ms(1_200));
        assert_eq!(time.shown_ms(ms(2_000)), 90_800, "another voter was heard");
        time.look(ms(10_000), ms(2_000));
        assert_eq!(time.shown_ms(ms(2_000)), 90_800, "too late");
        assert!(!time.is_due(ms(2_199)) && time.is_due(ms(2_200)));
        time.look(ms(500_000), ms(12_000));
        assert_eq!(time.shown_ms(ms(12_000)), 100_805);
        time.look(ms(1), ms(22_000));
        assert_eq!(time.shown_ms(ms(22_000)), 110_800);
    }

    #[test]
    fn a_time_that_nobody_knew_begins_behind_no_stamp_and_a_voter_that_knows_it_ends_the_search() {
        let mut time = GroupTime::default();
        time.note_stamp(80_000, ms(400));
        time.begin(ms(50_000), ms(1_000), ms(2_000));
        assert_eq!(time.shown_ms(ms(1_000)), 80_600, "so much has elapsed since the stamp was seen");
        time.learn(95_000, ms(1_500));
        assert!(!time.is_due(ms(1_600)));
        assert_eq!(time.shown_ms(ms(1_600)), 95_100);
    }

    #[test]
    fn a_stamp_ahead_of_the_time_is_gone_on_from() {
        let mut time = begun(50_000);
        time.note_stamp(60_000, ms(1_500));
        assert_eq!(time.shown_ms(ms(2_500)), 61_000);
        time.note_stamp(60_500, ms(2_500));
        assert_eq!(time.shown_ms(ms(2_500)), 61_000, "this one is not");
        time.follow(1_000, ms(3_000));
        assert_eq!(time.shown_ms(ms(4_000)), 61_500, "its leader has not seen that stamp");
    }

    #[test]
    fn the_host_is_told_again_when_the_time_is_corrected_or_was_drawn_far_enough() {
        let mut time = begun(50_000);
        time.told = ClockReading::new(ms(50_000), ms(1_000));
        assert!(!time.is_told_otherwise(ms(1_900)));
        time.look(ms(90_000), ms(1_900));
        assert!(time.is_told_otherwise(ms(1_900)));
        let mut time = begun(50_000);
        time.told = ClockReading::new(ms(50_000), ms(1_000));
        time.look(ms(51_000), ms(2_000));
        let seconds_until_told = (3..100).find(|second| {
            time.look(ms(1), ms(second * 1_000));
            time.is_told_otherwise(ms(second * 1_000))
        });
        assert_eq!(seconds_until_told, Some(21), "half a millisecond a second");
    }
}
