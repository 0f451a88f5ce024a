//! Timers: the leader sleeps until the first is due, and proposes the entry at which all that are due fire.

use super::{ApplyEffect, Wake, effect::Effects};
use crate::planted::planted;
use quorate_consensus::{ClockReading, GroupInput, Now};
use quorate_replica::Replica;
use std::{mem, time::Duration};

/// The longest sleep: so long a timer is late at most when the time of the group and the clock of sleeps
/// part.
const SLEEP_MAX: Duration = Duration::from_secs(30);
/// Timers that are due gather for at most so long behind those that fired last.
const GATHERING_MS_MAX: u64 = 10;

/// What is to be done about the timers of a group now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TimerStep {
    /// Nothing: none is set, or all is under way.
    Nothing,
    /// Look again after so long.
    Sleep(Duration),
    /// Propose the entry at which they fire.
    Propose,
}

/// When the leader wakes up for the timers of its group.
#[derive(Debug, Default)]
pub(super) struct Timers {
    wake_up: WakeUp,
    /// The time of the group, as raft last said it.
    time: ClockReading,
    /// The time of the group at which timers were last proposed to fire.
    proposed_ms: u64,
    /// The time of the group at which timers last fired.
    fired_ms: u64,
    /// Whether they wait, as the group is paused.
    is_paused: bool,
}

/// The next wake-up, without asking for more of them than there are timers to come.
#[derive(Debug, Default, PartialEq, Eq)]
enum WakeUp {
    /// Nothing is under way.
    #[default]
    Idle,
    /// A sleep is, until this time, in milliseconds since the Unix epoch.
    Asleep { until_ms: u64 },
    /// An entry is proposed, and will be applied unless this replica loses the lead.
    Proposed,
}

impl Timers {
    /// Decides anew: whenever what is applied, or who leads, has changed.
    pub(super) fn watch<W>(&mut self, now: Now, replica: &Replica, leads: bool, effects: &mut Effects<W>) {
        let applied = replica.applied();
        if !leads || self.is_paused || applied.holds_timers(replica.limits()) {
            if !planted!(WakeUpNotReset) {
                self.reset();
            }
            return;
        }
        // No entry is stamped earlier than the last one.
        let now_ms = self.time.milliseconds_at(now.monotonic).max(applied.time_ms);
        let next_ms = applied.timers.next_ms();
        let next_ms = next_ms.map(|due_ms| self.fires_ms(due_ms, replica.limits().timer_delay_ms_min));
        match self.wake_up.turn(next_ms, now_ms) {
            TimerStep::Nothing => {}
            TimerStep::Sleep(after) => effects.push(ApplyEffect::WakeAfter { wake: Wake::Timers, after }),
            TimerStep::Propose => {
                self.proposed_ms = now_ms;
                effects.push(ApplyEffect::Tell(GroupInput::ProposeTimers));
            }
        }
    }

    /// When a timer is to fire that is due at this time. As often as one that sets itself again and again, and not
    /// more often: each time costs an entry on every replica, however many fire.
    fn fires_ms(&self, due_ms: u64, delay_ms_min: u64) -> u64 {
        due_ms.max(self.fired_ms.saturating_add(delay_ms_min.min(GATHERING_MS_MAX)))
    }

    /// Has them wait, or go on.
    pub(super) fn pause(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Raft has said the time of the group.
    pub(super) fn set_time(&mut self, time_ms: u64, at: Duration) {
        self.time = ClockReading::new(Duration::from_millis(time_ms), at);
        if !planted!(WakeUpNotReset) {
            self.reset();
        }
    }

    /// An entry of this stamp, at which timers fire, was applied. No entry is stamped before it is proposed:
    /// if this one seems to be, the time that is counted here has come to be ahead of raft's.
    pub(super) fn fired(&mut self, time_ms: u64) {
        self.reset();
        self.fired_ms = time_ms;
        let ahead_ms = mem::take(&mut self.proposed_ms).saturating_sub(time_ms);
        self.time = self.time.behind_by(Duration::from_millis(ahead_ms));
    }

    /// The sleep has ended, or the lead is lost or new.
    pub(super) fn reset(&mut self) {
        self.wake_up = WakeUp::Idle;
    }
}

impl WakeUp {
    /// Looks at the timer that is due first, at this time of the group.
    fn turn(&mut self, next_ms: Option<u64>, now_ms: u64) -> TimerStep {
        let Some(next_ms) = next_ms else {
            if *self != Self::Proposed {
                *self = Self::Idle;
            }
            return TimerStep::Nothing;
        };
        match *self {
            Self::Proposed => TimerStep::Nothing,
            // A sleep that ends too early is followed by another: cheaper than to replace it whenever a timer
            // is put off.
            Self::Asleep { until_ms } if until_ms <= next_ms && now_ms < until_ms => TimerStep::Nothing,
            _ if next_ms <= now_ms => {
                *self = Self::Proposed;
                TimerStep::Propose
            }
            _ => {
                let sleep = Duration::from_millis(next_ms - now_ms).min(SLEEP_MAX);
                let sleep_ms = u64::try_from(sleep.as_millis()).unwrap_or(u64::MAX);
                *self = Self::Asleep { until_ms: now_ms.saturating_add(sleep_ms) };
                TimerStep::Sleep(sleep)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleep(milliseconds: u64) -> TimerStep {
        TimerStep::Sleep(Duration::from_millis(milliseconds))
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn the_time_of_a_group_advances_by_what_elapses_and_falls_back_to_what_its_entries_say() {
        let mut timers = Timers::default();
        timers.set_time(5_000, ms(100));
        assert_eq!(timers.time.milliseconds_at(ms(400)), 5_300);
        timers.proposed_ms = 5_300;
        timers.fired(5_400);
        assert_eq!(timers.time.milliseconds_at(ms(700)), 5_600, "an entry takes a while to be applied");
        timers.proposed_ms = 5_600;
        timers.fired(5_550);
        assert_eq!(timers.time.milliseconds_at(ms(700)), 5_550);
        timers.fired(1);
        assert_eq!(timers.time.milliseconds_at(ms(700)), 5_550, "another leader proposed that one");
    }

    #[test]
    fn timers_that_are_due_soon_behind_others_fire_together() {
        let mut timers = Timers::default();
        assert_eq!(timers.fires_ms(5_000, 10), 5_000);
        timers.fired(5_000);
        assert_eq!(
            [5_001, 5_009, 5_010, 5_011].map(|due_ms| timers.fires_ms(due_ms, 10)),
            [5_010, 5_010, 5_010, 5_011]
        );
        assert_eq!(timers.fires_ms(5_001, 1), 5_001, "the group may set them for so soon");
        assert_eq!(
            timers.fires_ms(5_001, 60_000),
            5_010,
            "others are not held up by what may not be set sooner"
        );
    }

    #[test]
    fn an_alarm_sleeps_until_the_first_timer_and_then_proposes_once() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.turn(None, 1_000), TimerStep::Nothing);
        assert_eq!(wake_up.turn(Some(1_500), 1_000), sleep(500));
        assert_eq!(wake_up.turn(Some(1_500), 1_200), TimerStep::Nothing, "it sleeps already");
        wake_up = WakeUp::Idle;
        assert_eq!(wake_up.turn(Some(1_500), 1_500), TimerStep::Propose);
        assert_eq!(wake_up.turn(Some(1_500), 1_600), TimerStep::Nothing, "it is on its way");
        wake_up = WakeUp::Idle;
        assert_eq!(wake_up.turn(Some(1_500), 1_700), TimerStep::Propose, "the lead was lost and won again");
    }

    #[test]
    fn an_earlier_timer_cuts_the_sleep_short_and_a_later_one_leaves_it() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.turn(Some(5_000), 1_000), sleep(4_000));
        assert_eq!(
            wake_up.turn(Some(9_000), 1_100),
            TimerStep::Nothing,
            "put off: sleeps on after the first sleep"
        );
        assert_eq!(wake_up.turn(Some(2_000), 1_200), sleep(800));
        wake_up = WakeUp::Idle;
        assert_eq!(wake_up.turn(Some(9_000), 2_000), sleep(7_000));
    }

    #[test]
    fn a_sleep_that_should_have_ended_is_not_waited_for() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.turn(Some(5_000), 1_000), sleep(4_000));
        assert_eq!(wake_up.turn(Some(5_000), 6_000), TimerStep::Propose, "the time was corrected");
    }

    #[test]
    fn the_longest_sleep_is_bounded() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.turn(Some(u64::MAX), 0), TimerStep::Sleep(SLEEP_MAX));
    }

    #[test]
    fn timers_that_were_all_cancelled_leave_nothing_to_do() {
        let mut wake_up = WakeUp::default();
        wake_up.turn(Some(5_000), 1_000);
        assert_eq!(wake_up.turn(None, 1_100), TimerStep::Nothing);
        assert_eq!(wake_up.turn(Some(5_000), 1_200), sleep(3_800));
    }
}
