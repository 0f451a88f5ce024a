//! Tracks a group's pending timers, and the backoff of those that trapped.

use super::GroupLimits;
use std::{collections::BTreeMap, sync::Arc};

/// The delay before the first retry of a trapped timer. It doubles with every further trap.
const FIRST_RETRY_MS: u64 = 1_000;

/// The timer changes of one call, by timer ID: the due time of a timer that was set, or `None` for one that
/// was canceled.
pub type TimerChanges = BTreeMap<u64, Option<u64>>;

/// The due times of a group's pending timers, by timer ID.
///
/// This is replicated state. It is part of the applied point, and so is stored with the machine's state on
/// disk and in every snapshot. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingTimers {
    due_ms: Arc<BTreeMap<u64, u64>>,
    /// The number of consecutive traps of each timer that is awaiting a retry.
    traps: Arc<BTreeMap<u64, u32>>,
}

impl PendingTimers {
    /// Returns the earliest due time, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn next_ms(&self) -> Option<u64> {
        self.due_ms.values().min().copied()
    }

    /// Iterates over `(timer ID, due time)` pairs in ID order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.due_ms.iter().map(|(id, at_ms)| (*id, *at_ms))
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.due_ms.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.due_ms.is_empty()
    }

    /// Returns the IDs of the timers that are due at `time_ms`, in firing order: by due time, and then by ID.
    pub(crate) fn due(&self, time_ms: u64) -> Vec<u64> {
        let mut due: Vec<_> =
            self.iter().filter(|(_, at_ms)| *at_ms <= time_ms).map(|(id, at_ms)| (at_ms, id)).collect();
        due.sort_unstable();
        due.into_iter().map(|(_, id)| id).collect()
    }

    /// Removes a timer that is about to fire. Returns `false` if the timer is no longer due, and so must not
    /// fire.
    pub(crate) fn fire(&mut self, id: u64, time_ms: u64) -> bool {
        let is_due = self.due_ms.get(&id).is_some_and(|at_ms| *at_ms <= time_ms);
        if is_due {
            Arc::make_mut(&mut self.due_ms).remove(&id);
        }
        is_due
    }

    /// Iterates over the timers that are awaiting a retry, as `(timer ID, consecutive traps, due time)`.
    pub(crate) fn retries(&self) -> impl Iterator<Item = (u64, u32, u64)> + '_ {
        self.traps.iter().filter_map(|(id, traps)| Some((*id, *traps, *self.due_ms.get(id)?)))
    }

    /// Returns the number of consecutive traps of a timer, which is 0 unless it is being retried.
    pub(crate) fn traps(&self, id: u64) -> u32 {
        self.traps.get(&id).copied().unwrap_or(0)
    }

    /// Restores stored trap counts, by timer ID.
    pub(crate) fn with_traps(self, traps: impl Iterator<Item = (u64, u32)>) -> Self {
        Self { traps: Arc::new(traps.filter(|(_, traps)| *traps > 0).collect()), ..self }
    }

    /// Schedules the retry of a timer that trapped at `time_ms`.
    pub(crate) fn retry(&mut self, id: u64, time_ms: u64, limits: &GroupLimits) {
        let earlier_traps = self.traps(id);
        let backoff_ms = FIRST_RETRY_MS.saturating_mul(2_u64.saturating_pow(earlier_traps));
        let delay_ms = backoff_ms.min(limits.timer_retry_ms_max).max(limits.timer_delay_ms_min);
        Arc::make_mut(&mut self.due_ms).insert(id, time_ms.saturating_add(delay_ms));
        Arc::make_mut(&mut self.traps).insert(id, earlier_traps.saturating_add(1));
    }

    /// Brings the retry of every trapped timer forward to `time_ms`, unless it is already due earlier.
    pub(crate) fn expedite_retries(&mut self, time_ms: u64) {
        for id in self.traps.keys() {
            Arc::make_mut(&mut self.due_ms).entry(*id).and_modify(|at_ms| *at_ms = time_ms.min(*at_ms));
        }
    }

    pub(crate) fn reset_backoff(&mut self, id: u64) {
        if self.traps.contains_key(&id) {
            Arc::make_mut(&mut self.traps).remove(&id);
        }
    }

    /// Returns the number of timers that would be pending after `changes`.
    pub(crate) fn count_after(&self, changes: &TimerChanges) -> usize {
        let (mut count, pending) = (self.due_ms.len(), |id| self.due_ms.contains_key(id));
        for (id, change) in changes {
            match change {
                Some(_) if !pending(id) => count += 1,
                None if pending(id) => count -= 1,
                _ => {}
            }
        }
        count
    }

    /// Applies the timer changes of a call that replied at `time_ms`. No timer is set to be due before
    /// `time_ms + timer_delay_ms_min`.
    pub(crate) fn apply_changes(&mut self, changes: &TimerChanges, time_ms: u64, limits: &GroupLimits) {
        if changes.is_empty() {
            return;
        }
        changes.keys().for_each(|id| self.reset_backoff(*id));
        let earliest = time_ms.saturating_add(limits.timer_delay_ms_min);
        let timers = Arc::make_mut(&mut self.due_ms);
        for (id, change) in changes {
            match change {
                Some(at_ms) => drop(timers.insert(*id, earliest.max(*at_ms))),
                None => drop(timers.remove(id)),
            }
        }
    }
}

impl FromIterator<(u64, u64)> for PendingTimers {
    fn from_iter<Timers: IntoIterator<Item = (u64, u64)>>(timers: Timers) -> Self {
        Self { due_ms: Arc::new(timers.into_iter().collect()), traps: Arc::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits() -> GroupLimits {
        GroupLimits { timer_delay_ms_min: 10, ..GroupLimits::default() }
    }

    fn timers(timers: &[(u64, u64)]) -> PendingTimers {
        timers.iter().copied().collect()
    }

    #[test]
    fn due_timers_fire_by_time_then_id() {
        let pending = timers(&[(1, 30), (2, 10), (3, 30), (4, 31), (0, 30)]);
        assert_eq!((pending.len(), pending.next_ms()), (5, Some(10)));
        assert_eq!(pending.due(30), [2, 0, 1, 3]);
        assert!(pending.due(9).is_empty());
        assert_eq!(timers(&[]).next_ms(), None);
    }

    #[test]
    fn timer_fires_once_and_never_early() {
        let mut pending = timers(&[(1, 30)]);
        assert!(!pending.fire(1, 29));
        assert!(pending.fire(1, 30));
        assert!(!pending.fire(1, 30), "the timer has already fired");
        assert!(!pending.fire(2, 30), "the timer was never set");
        assert!(pending.is_empty());
    }

    #[test]
    fn rescheduling_replaces_the_due_time() {
        let mut pending = timers(&[(1, 30)]);
        pending.apply_changes(&[(1, Some(50))].into(), 20, &limits());
        assert!(!pending.fire(1, 49));
        pending.apply_changes(&[(1, None), (2, None)].into(), 20, &limits());
        assert!(pending.is_empty());
    }

    #[test]
    fn due_time_respects_the_minimum_delay() {
        let mut pending = timers(&[]);
        pending.apply_changes(&[(1, Some(0)), (2, Some(109)), (3, Some(111))].into(), 100, &limits());
        assert_eq!(pending.iter().collect::<Vec<_>>(), [(1, 110), (2, 110), (3, 111)]);
        pending.apply_changes(&[(1, Some(0))].into(), u64::MAX - 1, &limits());
        assert!(!pending.fire(1, u64::MAX - 1), "the due time saturates instead of overflowing");
    }

    #[test]
    fn count_after_matches_the_applied_changes() {
        for changes in [
            vec![(1, Some(5)), (2, Some(6))],
            vec![(1, None), (2, None)],
            vec![(3, Some(1)), (2, None), (1, Some(7))],
            vec![],
        ] {
            let changes: TimerChanges = changes.into_iter().collect();
            let mut pending = timers(&[(1, 30), (9, 40)]);
            let expected = pending.count_after(&changes);
            pending.apply_changes(&changes, 0, &limits());
            assert_eq!(pending.iter().count(), expected, "{changes:?}");
        }
    }
}
