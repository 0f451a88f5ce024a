//! Event IDs and the buffer of recent events, with which a watch resumes in a group without retention.

use super::WatchCursor;
use bytes::Bytes;
use quorate_replica::ports::Event;
use quorate_types::{GroupId, Position};
use std::{collections::VecDeque, fmt, str::FromStr};

/// The maximum number of events that a replica buffers for watchers that reconnect.
const RECENT_EVENTS_MAX: usize = 256;
const RECENT_BYTES_MAX: usize = 1024 * 1024;

/// An event that a plugin emitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupEvent {
    /// The cursor of the event in an unfiltered watch of its log, which is the same for every watcher.
    pub id: WatchCursor,
    /// The position of the command that emitted the event.
    pub position: Position,
    /// The routing key of that command, if it is known.
    pub key: Option<Bytes>,
    pub topic: String,
    pub payload: Bytes,
}

impl GroupEvent {
    /// Copies all events of a command, whose bytes may share a large buffer with the rest of its entry.
    #[must_use]
    pub fn from_command(position: Position, key: Option<&Bytes>, events: &[Event]) -> Vec<Self> {
        let key = key.map(|key| Bytes::copy_from_slice(key));
        let copy = |(count, event): (u32, &Event)| Self {
            id: WatchCursor::Live(EventId { count, ..EventId::next(None, position) }),
            position,
            key: key.clone(),
            topic: event.topic.to_string(),
            payload: Bytes::copy_from_slice(&event.payload),
        };
        (1..).zip(events).map(copy).collect()
    }

    /// Returns the ID that clients see. `range` is the range that emitted the event, in a watch of a sharded
    /// group.
    #[must_use]
    pub fn public_id(&self, range: Option<GroupId>) -> String {
        match (self.id, range) {
            // Log positions repeat in other ranges. The cursors of retained events do not.
            (WatchCursor::Live(id), Some(range)) => format!("{}-{id}", range.0),
            (id, _) => id.to_string(),
        }
    }

    /// Returns whether a watch that filters by the routing key `key` delivers this event.
    #[must_use]
    pub fn may_concern(&self, key: &[u8]) -> bool {
        self.key.as_ref().is_none_or(|own| own == key)
    }

    /// Returns the size of the event's variable-length fields, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.as_ref().map_or(0, Bytes::len) + self.topic.len() + self.payload.len()
    }
}

/// Identifies the last event that a watcher received. The text form is `INDEX.ORDINAL.COUNT`, optionally
/// followed by `.TIME`.
///
/// The default matches no event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventId {
    pub index: u64,
    pub ordinal: u32,
    /// The number of events that the watcher received from the command at `index` and `ordinal`. Only watched
    /// topics count.
    pub count: u32,
    /// The command's time. Indexes repeat in a re-created or recovered group, and the time tells them apart.
    pub time_ms: Option<u64>,
}

impl EventId {
    /// Returns the ID of the event at `position` that follows `previous` in a stream.
    #[must_use]
    pub fn next(previous: Option<Self>, position: Position) -> Self {
        let Position { index, ordinal, time_ms } = position;
        let before =
            previous.filter(|previous| previous.is_at(position)).map_or(0, |previous| previous.count);
        Self { index, ordinal, count: before.saturating_add(1), time_ms: Some(time_ms) }
    }

    pub(super) fn is_at(&self, position: Position) -> bool {
        (self.index, self.ordinal) == (position.index, position.ordinal)
            && self.time_ms.is_none_or(|time_ms| time_ms == position.time_ms)
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}.{}", self.index, self.ordinal, self.count)?;
        self.time_ms.map_or(Ok(()), |time_ms| write!(formatter, ".{time_ms}"))
    }
}

/// The error for a string that is not a valid [`EventId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected an event ID: INDEX.ORDINAL.COUNT, optionally followed by .TIME")]
pub struct EventIdError;

impl FromStr for EventId {
    type Err = EventIdError;

    fn from_str(text: &str) -> Result<Self, EventIdError> {
        let mut parts = text.splitn(4, '.');
        let mut parse = || {
            Some(Self {
                index: parts.next()?.parse().ok()?,
                ordinal: parts.next()?.parse().ok()?,
                count: parts.next()?.parse().ok()?,
                time_ms: parts.next().map(str::parse).transpose().ok()?,
            })
        };
        parse().ok_or(EventIdError)
    }
}

/// The newest events of a replica, without gaps. It holds all events of a command or none.
#[derive(Debug, Default)]
pub struct RecentEvents {
    events: VecDeque<GroupEvent>,
    bytes: usize,
}

impl RecentEvents {
    /// Adds all events of the next command.
    pub fn push(&mut self, events: &[GroupEvent]) {
        self.bytes += events.iter().map(GroupEvent::bytes).sum::<usize>();
        self.events.extend(events.iter().cloned());
        while self.events.len() > RECENT_EVENTS_MAX || self.bytes > RECENT_BYTES_MAX {
            // Evict all events of the oldest command, because an event ID counts from the first event of its
            // command.
            let oldest = self.events.front().map(|event| event.position);
            while let Some(event) = self.events.pop_front_if(|event| Some(event.position) == oldest) {
                self.bytes -= event.bytes();
            }
        }
    }

    /// Drops all events, because a gap follows them.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the wanted events after `last`, or `None` if `last` is not in the buffer, so that some may be
    /// missing.
    pub fn after(&self, last: EventId, is_wanted: impl Fn(&GroupEvent) -> bool) -> Option<Vec<GroupEvent>> {
        let first = self.events.iter().position(|event| last.is_at(event.position))?;
        let mut wanted = self.events.range(first..).filter(|event| is_wanted(event));
        let is_known = (0..last.count).all(|_| wanted.next().is_some_and(|event| last.is_at(event.position)));
        is_known.then(|| wanted.cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a buffer with one command per element of `counts`, which gives its number of events. Indexes
    /// start at 1, and all times are 50.
    fn recent(counts: &[usize]) -> RecentEvents {
        let mut recent = RecentEvents::default();
        for (index, count) in (1..).zip(counts) {
            let position = Position { index, ordinal: 0, time_ms: 50 };
            let events = vec![Event { topic: "".into(), payload: Bytes::new() }; *count];
            recent.push(&GroupEvent::from_command(position, None, &events));
        }
        recent
    }

    fn indexes_after(recent: &RecentEvents, id: &str) -> Option<Vec<u64>> {
        let last: EventId = id.parse().expect("an ID");
        assert_eq!(last.to_string(), id);
        Some(recent.after(last, |_| true)?.iter().map(|event| event.position.index).collect())
    }

    #[test]
    fn watch_can_resume_only_from_an_event_that_is_still_buffered() {
        let recent = recent(&[2, 1, 1]);
        assert_eq!(indexes_after(&recent, "1.0.1"), Some(vec![1, 2, 3]));
        assert_eq!(indexes_after(&recent, "1.0.2.50"), Some(vec![2, 3]));
        assert_eq!(indexes_after(&recent, "3.0.1"), Some(vec![]));
        for unknown in ["0.0.0", "4.0.1", "1.1.1", "1.0.3", "1.0.2.49"] {
            assert_eq!(indexes_after(&recent, unknown), None, "{unknown}");
        }
    }

    #[test]
    fn all_events_of_a_command_are_evicted_together() {
        let recent = recent(&[3, RECENT_EVENTS_MAX - 3, 1]);
        assert_eq!(indexes_after(&recent, "1.0.1"), None);
        assert_eq!(indexes_after(&recent, "2.0.253"), Some(vec![3]));
    }

    #[test]
    fn malformed_ids_are_refused() {
        for text in ["", "1.0", "1.0.x", "1.0.1.", "1.0.1.2.3", "1.4294967296.1"] {
            assert_eq!(text.parse::<EventId>(), Err(EventIdError), "{text}");
        }
    }
}
