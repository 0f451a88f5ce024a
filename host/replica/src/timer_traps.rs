//! Tracks trapped timers so that they can be reported. No client waits for a timer, so only the operator can
//! notice that one failed.

use crate::{
    EntryBody,
    ports::{Call, Outcome, PendingTimers},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The maximum number of trapped timers that a replica reports.
const TIMERS_MAX: usize = 16;
/// The maximum number that it tracks, which leaves room for those that a report skips.
const TRACKED_TIMERS_MAX: usize = 64;
/// Longer trap messages are truncated.
const MESSAGE_BYTES_MAX: usize = 512;

/// A timer whose last firing trapped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrappedTimer {
    /// The ID that the plugin gave the timer.
    pub id: u64,
    /// The number of consecutive firings that trapped.
    pub traps: u32,
    /// The time of the next retry, in milliseconds since the Unix epoch, or `None` if the timer was dropped.
    pub retry_ms: Option<u64>,
    /// The last trap's message; empty if this replica has not run the timer since it was opened.
    pub message: String,
}

/// The timer traps that this replica has seen. Not replicated, because messages depend on the engine. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct TimerTraps(Arc<BTreeMap<u64, TrappedTimer>>);

impl TimerTraps {
    /// Returns the trapped timers from `first_id` upwards, including retries in `pending` whose traps this
    /// replica has not seen.
    #[must_use]
    pub fn report(&self, pending: &PendingTimers, first_id: u64) -> Vec<TrappedTimer> {
        let mut all = BTreeMap::clone(&self.0);
        for (id, traps, _) in pending.retries() {
            all.entry(id).or_insert_with(|| TrappedTimer { id, traps, ..TrappedTimer::default() });
        }
        let with_retry = |timer: TrappedTimer| {
            let retry_ms = pending.iter().find(|(id, _)| *id == timer.id).map(|(_, due_ms)| due_ms);
            TrappedTimer { retry_ms, ..timer }
        };
        all.split_off(&first_id).into_values().take(TIMERS_MAX).map(with_retry).collect()
    }

    /// Records the calls of an entry. `pending` must be the timers that were pending before that entry.
    pub(crate) fn record(&mut self, body: &EntryBody, pending: &PendingTimers, calls: &[Call]) {
        let mut due = match body {
            EntryBody::Timers { time_ms } => pending.due(*time_ms).into_iter(),
            _ if self.0.is_empty() => return,
            _ => Vec::new().into_iter(),
        };
        // A due timer has no call if an earlier call of the entry set or canceled it.
        let mut changed = BTreeSet::new();
        for call in calls {
            if let Some(id) = due.find(|id| !changed.contains(id)) {
                let traps = self.0.get(&id).map_or_else(|| pending.traps(id), |timer| timer.traps);
                self.remove(id);
                if let Outcome::Trapped(trap) = &call.outcome {
                    self.insert(id, traps.saturating_add(1), trap.to_string());
                }
            }
            for (id, due_ms) in &call.timers {
                changed.insert(*id);
                // A plugin that keeps setting a timer must not hide that it keeps trapping.
                if due_ms.is_none() {
                    self.remove(*id);
                }
            }
        }
    }

    fn insert(&mut self, id: u64, traps: u32, mut message: String) {
        if self.0.len() < TRACKED_TIMERS_MAX {
            message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
            Arc::make_mut(&mut self.0).insert(id, TrappedTimer { id, traps, retry_ms: None, message });
        }
    }

    fn remove(&mut self, id: u64) {
        if self.0.contains_key(&id) {
            Arc::make_mut(&mut self.0).remove(&id);
        }
    }
}
