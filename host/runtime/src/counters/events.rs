//! Buffers the events of replicas until the history collects them.

use quorate_node::history::{ReplicaEvent, event, trap_detail};
use quorate_proto::v1::{TimelineEvent, TimelineKind};
use quorate_replica::ports::{LogLine, Trap};
use quorate_types::{GroupId, PluginDigest};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// Bounds the buffer if nothing collects it. Further events are dropped.
const EVENTS_MAX: usize = 16_384;

/// A group, a kind of event and, for a trap, the kind of call and the plugin.
type Key = (GroupId, TimelineKind, Option<(&'static str, PluginDigest)>);

/// A plugin call that trapped.
pub(crate) struct TrappedCall<'a> {
    /// The kind of call, such as `query`.
    pub(crate) call: &'static str,
    /// The index of the entry that was being applied, or of the state that was being read.
    pub(crate) index: u64,
    /// The entry's log time, or `None` if only this replica made the call.
    pub(crate) log_time_ms: Option<u64>,
    pub(crate) trap: &'a Trap,
    pub(crate) logs: &'a [LogLine],
}

/// The events since the last [`take`](Self::take). A repetition only increments a count.
#[derive(Debug, Default)]
pub(crate) struct ReplicaEvents(Mutex<BTreeMap<Key, ReplicaEvent>>);

impl ReplicaEvents {
    pub(crate) fn elected(&self, group: GroupId, now_ms: u64) {
        self.record((group, TimelineKind::Elected, None), now_ms, false, |_| {});
    }

    pub(crate) fn set_frozen(&self, group: GroupId, is_frozen: bool, log_time_ms: u64) {
        let kind = if is_frozen { TimelineKind::Frozen } else { TimelineKind::Unfrozen };
        self.record((group, kind, None), log_time_ms, true, |_| {});
    }

    pub(crate) fn trapped(
        &self,
        group: GroupId,
        plugin: PluginDigest,
        trapped: &TrappedCall<'_>,
        now_ms: u64,
    ) {
        let TrappedCall { call, index, log_time_ms, trap, logs } = *trapped;
        let key = (group, TimelineKind::Trapped, Some((call, plugin)));
        self.record(key, log_time_ms.unwrap_or(now_ms), log_time_ms.is_some(), |event| {
            (event.call, event.index, event.detail) = (call.to_owned(), index, trap_detail(trap, logs));
        });
    }

    fn record(&self, key: Key, time_ms: u64, is_replicated: bool, describe: impl FnOnce(&mut TimelineEvent)) {
        let Some(events) = self.count_or_lock(&key, time_ms) else { return };
        // Raft workers take the lock too, and must not wait while a stack trace is formatted.
        drop(events);
        let (group, kind, trap) = key;
        let mut event = event(kind, time_ms);
        describe(&mut event);
        if let Some(mut events) = self.count_or_lock(&key, time_ms) {
            events.insert(
                key,
                ReplicaEvent { group, plugin: trap.map(|(_, plugin)| plugin), is_replicated, event },
            );
        }
    }

    /// Counts a repetition, or else returns the locked buffer if it has room for a new event.
    fn count_or_lock(&self, key: &Key, time_ms: u64) -> Option<MutexGuard<'_, BTreeMap<Key, ReplicaEvent>>> {
        let mut events = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(ReplicaEvent { event, .. }) = events.get_mut(key) {
            event.count += 1;
            event.last_ms = event.last_ms.max(time_ms);
            return None;
        }
        (events.len() < EVENTS_MAX).then_some(events)
    }

    pub(crate) fn take(&self) -> impl Iterator<Item = ReplicaEvent> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_occurrence_is_described_outside_the_lock() {
        let (events, key) = (ReplicaEvents::default(), (GroupId(1), TimelineKind::Trapped, None));
        events.record(key, 1, true, |_| {
            assert!(events.0.try_lock().is_ok(), "a Raft worker would wait");
            events.record(key, 2, true, |event| event.detail = "concurrent".into());
        });
        events.record(key, 3, true, |_| panic!("a repetition needs no description"));
        let taken: Vec<_> =
            events.take().map(|one| (one.event.count, one.event.last_ms, one.event.detail)).collect();
        assert_eq!(taken, [(3, 3, "concurrent".to_owned())]);
    }
}
