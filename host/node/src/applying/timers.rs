//! Schedules plugin timers. The leader sleeps until the earliest timer is due, and then proposes an entry
//! that fires all due timers. Timers cannot be refused, so the limits that refuse commands delay them instead.

use super::{ApplyEffect, Wake, effect::Effects};
use crate::{planted::planted, quotas::Limiter};
use quorate_consensus::{ClockReading, GroupInput, Now};
use quorate_replica::Replica;
use std::{mem, sync::Arc, time::Duration};

/// The maximum sleep. It bounds how late a timer fires if the log time and the monotonic clock drift apart.
const SLEEP_MAX: Duration = Duration::from_secs(30);
/// The maximum time after the last firing for which due timers are delayed, so that they share one entry.
const COALESCING_MS_MAX: u64 = 10;

/// The next action for a group's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TimerStep {
    /// No timer is set, or a sleep or proposal is already pending.
    Nothing,
    /// Check again after this delay.
    Sleep(Duration),
    /// Propose the entry that fires the due timers.
    Propose,
}

/// Decides when the leader wakes up to fire its group's timers.
#[derive(Debug, Default)]
pub(super) struct Timers {
    limiter: Arc<Limiter>,
    wake_up: WakeUp,
    /// The group's log time, as last reported by Raft.
    time: ClockReading,
    /// The log time at which the last timer entry was proposed.
    proposed_ms: u64,
    /// The log time at which timers last fired.
    fired_ms: u64,
    /// Whether the group is paused, in which case no timer fires.
    is_paused: bool,
}

/// The state of the next wake-up, tracked to avoid redundant sleeps and proposals.
#[derive(Debug, Default, PartialEq, Eq)]
enum WakeUp {
    /// No sleep or proposal is pending.
    #[default]
    Idle,
    /// A sleep is pending until this log time, in milliseconds since the Unix epoch.
    Sleeping { until_ms: u64 },
    /// A timer entry has been proposed, and will be applied unless this replica loses its leadership.
    Proposed,
}

impl Timers {
    pub(super) fn new(limiter: Arc<Limiter>) -> Self {
        Self {
            limiter,
            wake_up: WakeUp::Idle,
            time: ClockReading::default(),
            proposed_ms: 0,
            fired_ms: 0,
            is_paused: false,
        }
    }

    /// Schedules the next wake-up or proposal. Call it whenever the applied state or the leadership changes.
    pub(super) fn schedule<W>(
        &mut self,
        now: Now,
        replica: &Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) {
        let applied = replica.applied();
        if !is_leader || self.is_paused || applied.holds_timers(replica.limits()) {
            if !planted!(WakeUpNotReset) {
                self.reset();
            }
            return;
        }
        // An entry's timestamp is never earlier than that of the previous entry.
        let now_ms = self.time.milliseconds_at(now.monotonic).max(applied.time_ms);
        let next_ms = applied.timers.next_ms();
        let next_ms = next_ms.map(|due_ms| self.firing_time_ms(due_ms, replica.limits().timer_delay_ms_min));
        let is_due = next_ms.is_some_and(|next_ms| next_ms <= now_ms) && self.wake_up != WakeUp::Proposed;
        let delay = is_due.then(|| self.limiter.timer_delay(now.monotonic, replica)).flatten();
        let delayed_ms = delay.and_then(|delay| now_ms.checked_add(delay.as_millis().try_into().ok()?));
        match self.wake_up.next_step(delayed_ms.or(next_ms), now_ms) {
            TimerStep::Nothing => {}
            TimerStep::Sleep(after) => effects.push(ApplyEffect::WakeAfter { wake: Wake::Timers, after }),
            TimerStep::Propose => {
                self.proposed_ms = now_ms;
                effects.push(ApplyEffect::NotifyRaft(GroupInput::ProposeTimers));
            }
        }
    }

    /// Returns when a timer that is due at `due_ms` should fire. Each firing costs a log entry on every
    /// replica, however many timers it covers. Firings are therefore spaced by the group's minimum timer
    /// delay, capped at `COALESCING_MS_MAX`.
    fn firing_time_ms(&self, due_ms: u64, delay_ms_min: u64) -> u64 {
        due_ms.max(self.fired_ms.saturating_add(delay_ms_min.min(COALESCING_MS_MAX)))
    }

    pub(super) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Sets the group's log time, as reported by Raft.
    pub(super) fn set_time(&mut self, time_ms: u64, at: Duration) {
        self.time = ClockReading::new(Duration::from_millis(time_ms), at);
        if !planted!(WakeUpNotReset) {
            self.reset();
        }
    }

    /// Handles an applied timer entry with this timestamp. An entry is never stamped before it is proposed,
    /// so an earlier timestamp means that the local estimate of the log time is ahead of Raft's, and must be
    /// corrected.
    pub(super) fn on_fired(&mut self, time_ms: u64) {
        self.reset();
        self.fired_ms = time_ms;
        let ahead_ms = mem::take(&mut self.proposed_ms).saturating_sub(time_ms);
        self.time = self.time.behind_by(Duration::from_millis(ahead_ms));
    }

    /// Clears the pending wake-up, after the sleep has ended or the leadership has changed.
    pub(super) fn reset(&mut self) {
        self.wake_up = WakeUp::Idle;
    }
}

impl WakeUp {
    /// Returns the next action, given the earliest timer's deadline and the current log time.
    fn next_step(&mut self, next_ms: Option<u64>, now_ms: u64) -> TimerStep {
        let Some(next_ms) = next_ms else {
            if *self != Self::Proposed {
                *self = Self::Idle;
            }
            return TimerStep::Nothing;
        };
        match *self {
            Self::Proposed => TimerStep::Nothing,
            // Let a sleep end too early and sleep again. That is cheaper than replacing it whenever a timer
            // is postponed.
            Self::Sleeping { until_ms } if until_ms <= next_ms && now_ms < until_ms => TimerStep::Nothing,
            _ if next_ms <= now_ms => {
                *self = Self::Proposed;
                TimerStep::Propose
            }
            _ => {
                let sleep = Duration::from_millis(next_ms - now_ms).min(SLEEP_MAX);
                let sleep_ms = u64::try_from(sleep.as_millis()).unwrap_or(u64::MAX);
                *self = Self::Sleeping { until_ms: now_ms.saturating_add(sleep_ms) };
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
    fn log_time_estimate_advances_and_is_corrected_by_entries() {
        let mut timers = Timers::default();
        timers.set_time(5_000, ms(100));
        assert_eq!(timers.time.milliseconds_at(ms(400)), 5_300);
        timers.proposed_ms = 5_300;
        timers.on_fired(5_400);
        assert_eq!(timers.time.milliseconds_at(ms(700)), 5_600, "a later timestamp needs no correction");
        timers.proposed_ms = 5_600;
        timers.on_fired(5_550);
        assert_eq!(timers.time.milliseconds_at(ms(700)), 5_550);
        timers.on_fired(1);
        assert_eq!(timers.time.milliseconds_at(ms(700)), 5_550, "another leader proposed that entry");
    }

    #[test]
    fn timers_due_shortly_after_another_timer_fired_are_delayed_to_fire_together() {
        let mut timers = Timers::default();
        assert_eq!(timers.firing_time_ms(5_000, 10), 5_000);
        timers.on_fired(5_000);
        assert_eq!(
            [5_001, 5_009, 5_010, 5_011].map(|due_ms| timers.firing_time_ms(due_ms, 10)),
            [5_010, 5_010, 5_010, 5_011]
        );
        assert_eq!(timers.firing_time_ms(5_001, 1), 5_001, "the group's limits allow such a short delay");
        assert_eq!(
            timers.firing_time_ms(5_001, 60_000),
            5_010,
            "a long minimum delay does not hold up other timers"
        );
    }

    #[test]
    fn sleeps_until_the_first_timer_is_due_then_proposes_firing_it_once() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.next_step(None, 1_000), TimerStep::Nothing);
        assert_eq!(wake_up.next_step(Some(1_500), 1_000), sleep(500));
        assert_eq!(wake_up.next_step(Some(1_500), 1_200), TimerStep::Nothing, "a sleep is already pending");
        wake_up = WakeUp::Idle;
        assert_eq!(wake_up.next_step(Some(1_500), 1_500), TimerStep::Propose);
        assert_eq!(wake_up.next_step(Some(1_500), 1_600), TimerStep::Nothing, "the proposal is in flight");
        wake_up = WakeUp::Idle;
        assert_eq!(
            wake_up.next_step(Some(1_500), 1_700),
            TimerStep::Propose,
            "leadership was lost and regained"
        );
    }

    #[test]
    fn only_an_earlier_timer_shortens_the_sleep() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.next_step(Some(5_000), 1_000), sleep(4_000));
        assert_eq!(
            wake_up.next_step(Some(9_000), 1_100),
            TimerStep::Nothing,
            "a postponed timer does not replace the pending sleep"
        );
        assert_eq!(wake_up.next_step(Some(2_000), 1_200), sleep(800));
        wake_up = WakeUp::Idle;
        assert_eq!(wake_up.next_step(Some(9_000), 2_000), sleep(7_000));
    }

    #[test]
    fn due_timer_is_proposed_without_waiting_for_the_pending_sleep_to_end() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.next_step(Some(5_000), 1_000), sleep(4_000));
        assert_eq!(wake_up.next_step(Some(5_000), 6_000), TimerStep::Propose, "the time was corrected");
    }

    #[test]
    fn sleep_duration_is_capped() {
        let mut wake_up = WakeUp::default();
        assert_eq!(wake_up.next_step(Some(u64::MAX), 0), TimerStep::Sleep(SLEEP_MAX));
    }

    #[test]
    fn canceling_all_timers_clears_the_wake_up() {
        let mut wake_up = WakeUp::default();
        wake_up.next_step(Some(5_000), 1_000);
        assert_eq!(wake_up.next_step(None, 1_100), TimerStep::Nothing);
        assert_eq!(wake_up.next_step(Some(5_000), 1_200), sleep(3_800));
    }
}
