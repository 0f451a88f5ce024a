//! Filters the events of a group without retention, and assigns their cursors.

use super::{EventId, GroupEvent, Topics, WatchMessage};
use std::mem;

/// The position of one watcher in the events that a replica applies.
#[derive(Debug)]
pub struct LiveReader {
    topics: Topics,
    cursor: EventId,
    /// The ID from which the next event's ID is counted. `None` after a gap, when a lagging replica may
    /// repeat a command.
    previous: Option<EventId>,
    /// Whether the next event may not be the first of its command.
    has_overflowed: bool,
}

impl LiveReader {
    /// Creates a reader that starts after `last`, or with the next event if `last` is `None`. Also returns
    /// the first messages to send.
    ///
    /// `recent` holds the events since that point, or is `None` if some may be missing.
    #[must_use]
    pub fn start(
        topics: Topics,
        last: Option<EventId>,
        recent: Option<Vec<GroupEvent>>,
    ) -> (Self, Vec<WatchMessage>) {
        let mut reader =
            Self { topics, cursor: last.unwrap_or_default(), previous: last, has_overflowed: false };
        let mut first = vec![WatchMessage::Started { cursor: reader.cursor.to_string(), retained: false }];
        match recent {
            Some(events) => first.extend(events.into_iter().filter_map(|event| reader.on_event(event))),
            None => first.push(reader.on_gap()),
        }
        (reader, first)
    }

    /// Returns the ID of the last event that the watcher received. Before the first event, the ID matches no
    /// event.
    #[must_use]
    pub fn cursor(&self) -> EventId {
        self.cursor
    }

    /// Returns the message for the replica's next event, if its topic matches.
    pub fn on_event(&mut self, event: GroupEvent) -> Option<WatchMessage> {
        if mem::take(&mut self.has_overflowed) {
            // The true count is unknown. Resuming from a count that is too low would repeat events, whereas
            // `u32::MAX` reports a gap.
            self.previous = Some(EventId { count: u32::MAX, ..EventId::next(None, event.position) });
        }
        self.topics.matches(&event.topic).then(|| {
            self.cursor = EventId::next(self.previous, event.position);
            self.previous = Some(self.cursor);
            WatchMessage::Event { event, cursor: self.cursor.to_string(), range: None }
        })
    }

    /// Returns the message for a gap of unknown size between two commands.
    pub fn on_gap(&mut self) -> WatchMessage {
        self.previous = None;
        WatchMessage::Missed { count: 0 }
    }

    /// Returns the message for `count` events that left the replica's buffer before the watcher read them.
    pub fn on_overflow(&mut self, count: u64) -> WatchMessage {
        self.has_overflowed = true;
        WatchMessage::Missed { count }
    }
}
