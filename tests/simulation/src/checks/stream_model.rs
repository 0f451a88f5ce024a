//! The model of a group's retained events and consumers. It keeps every event, and has neither pages nor cursors.

use super::Invariant;
use quorate_node::watching::GroupEvent;
use quorate_replica::{
    ConsumerChange, ConsumerCommand,
    ports::{AppliedPoint, GroupLimits, Outcome},
    tables::{EventStream, RetentionAnswer, RetentionRefusal},
};
use quorate_types::{ConsumerName, GroupId};
use std::{collections::BTreeMap, rc::Rc};

/// An upper bound for the bytes that the size limit counts for an event, besides its topic and payload.
const EVENT_OVERHEAD_BYTES_MAX: usize = 200;

/// Identifies a log entry across recoveries and restores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryId {
    pub(super) group: GroupId,
    pub(super) term: u64,
    pub(super) index: u64,
}

/// A position in the modeled stream: the model's equivalent of a cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ModelCursor {
    origin: EntryId,
    /// The number of events before this cursor.
    count: usize,
    /// The entry that emitted the last event before this cursor.
    entry: Option<EntryId>,
}

/// One uninterrupted period of retention.
#[derive(Clone, Debug)]
pub(crate) struct StreamModel {
    /// The entry that enabled retention.
    origin: EntryId,
    /// The lowest index after which a watch could ever start.
    first_index: u64,
    events: Rc<Vec<Rc<(EntryId, GroupEvent)>>>,
    /// The number of events that replicas no longer have.
    removed: usize,
    /// The number of events that each consumer has acknowledged.
    pub(super) consumers: BTreeMap<ConsumerName, usize>,
}

fn count_of(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

impl StreamModel {
    pub(super) fn new(origin: EntryId) -> Self {
        let first_index = Some(origin.index - 1).filter(|index| *index > AppliedPoint::FIRST).unwrap_or(0);
        Self { origin, first_index, events: Rc::default(), removed: 0, consumers: BTreeMap::new() }
    }

    /// Returns the stream of a group that is imported at `index`.
    pub(super) fn imported(self, index: u64, with_consumers: bool) -> Self {
        let consumers = if with_consumers { self.consumers } else { BTreeMap::new() };
        Self { first_index: index, consumers, ..self }
    }

    pub(super) fn push(&mut self, entry: EntryId, event: GroupEvent) {
        Rc::make_mut(&mut self.events).push(Rc::new((entry, event)));
    }

    /// Applies a consumer command. Returns whether `outcome` is a correct answer to it.
    pub(super) fn change_consumer(
        &mut self,
        ConsumerCommand { name, change }: &ConsumerCommand,
        outcome: &Outcome,
    ) -> bool {
        let expected = match (*change, self.consumers.get(name)) {
            (ConsumerChange::Create { from_oldest }, None) => {
                self.consumers
                    .insert(name.clone(), if from_oldest { self.removed } else { self.events.len() });
                RetentionAnswer::Changed
            }
            (ConsumerChange::Delete, Some(_)) => {
                self.consumers.remove(name);
                RetentionAnswer::Changed
            }
            (ConsumerChange::Acknowledge(_), None) => {
                RetentionAnswer::Refused(RetentionRefusal::ConsumerNotFound)
            }
            // Only watchers can map real cursors to model cursors, so they check which cursors are unknown.
            (ConsumerChange::Acknowledge(_), _) if *outcome == RetentionRefusal::CursorUnknown.into() => {
                return true;
            }
            (ConsumerChange::Acknowledge(cursor), Some(current)) if count_of(cursor.number) > *current => {
                self.consumers.insert(name.clone(), count_of(cursor.number));
                RetentionAnswer::Changed
            }
            _ => RetentionAnswer::Unchanged,
        };
        *outcome == Outcome::Retention(expected)
    }

    /// Whether the unacknowledged events can have reached the size limit.
    pub(super) fn may_be_full(&self, limits: &GroupLimits) -> bool {
        self.consumers.values().any(|count| self.may_fill(*count, limits))
    }

    /// Checks that a replica has all new events, and that it was allowed to remove those that it no longer has.
    pub(super) fn check_and_trim(
        &mut self,
        actual: &EventStream,
        time_ms: u64,
        limits: &GroupLimits,
    ) -> Result<(), (Invariant, String)> {
        let (removed, total) = (count_of(actual.oldest().number), count_of(actual.newest().number));
        if total != self.events.len() || removed < self.removed {
            let description =
                format!("it retains events {removed}..{total} of {}..{}", self.removed, self.events.len());
            return Err((Invariant::EventsRetained, description));
        }
        if let Some((name, count)) = self.consumers.iter().find(|(_, count)| **count < removed) {
            return Err((
                Invariant::Unacknowledged,
                format!("{removed} events are removed, but {name} has acknowledged {count}"),
            ));
        }
        if removed > self.removed {
            let (_, last) = &*self.events[removed - 1];
            if time_ms <= last.position.time_ms + limits.event_retention_ms
                && !self.may_fill(removed - 1, limits)
            {
                return Err((Invariant::EventsRetained, format!("{last:?} is removed early, at {time_ms}")));
            }
        }
        self.removed = removed;
        Ok(())
    }

    /// Whether the events after the first `count` can reach the size limit. Events of one entry may share a page.
    fn may_fill(&self, count: usize, limits: &GroupLimits) -> bool {
        let Some(first) = self.events.get(count) else { return false };
        let events = self.events.iter().rev().take_while(|event| event.0.index >= first.0.index);
        let bytes: usize =
            events.map(|event| EVENT_OVERHEAD_BYTES_MAX + event.1.topic.len() + event.1.payload.len()).sum();
        bytes as u64 >= limits.event_retention_bytes_max
    }

    fn cursor_at(&self, count: usize) -> ModelCursor {
        let last = count.checked_sub(1).and_then(|last| self.events.get(last));
        ModelCursor { origin: self.origin, count, entry: last.map(|event| event.0) }
    }

    pub(crate) fn oldest(&self) -> ModelCursor {
        self.cursor_at(self.removed)
    }

    pub(crate) fn newest(&self) -> ModelCursor {
        self.cursor_at(self.events.len())
    }

    pub(crate) fn consumer(&self, name: &ConsumerName) -> Result<ModelCursor, RetentionRefusal> {
        self.consumers.get(name).map(|count| self.cursor_at(*count)).ok_or(RetentionRefusal::ConsumerNotFound)
    }

    pub(crate) fn at_index(&self, index: u64) -> Result<ModelCursor, RetentionRefusal> {
        if index < self.first_index {
            return Err(RetentionRefusal::EventsGone);
        }
        self.resume(self.cursor_at(self.events.iter().filter(|event| event.0.index <= index).count()))
    }

    /// Returns `cursor` if a watcher can continue there without a gap.
    pub(crate) fn resume(&self, cursor: ModelCursor) -> Result<ModelCursor, RetentionRefusal> {
        if cursor.origin == self.origin && cursor.count < self.removed {
            return Err(RetentionRefusal::EventsGone);
        }
        if self.cursor_at(cursor.count) == cursor { Ok(cursor) } else { Err(RetentionRefusal::CursorUnknown) }
    }

    /// Returns the events after `cursor`, each with the cursor that follows it.
    pub(crate) fn after(&self, cursor: ModelCursor) -> impl Iterator<Item = (&GroupEvent, ModelCursor)> {
        self.events.iter().zip(1..).skip(cursor.count).map(|(event, count)| (&event.1, self.cursor_at(count)))
    }
}
