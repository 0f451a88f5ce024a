//! Resolves the starting point of a watch against a replica's state.

use super::{EventId, RetainedReader, ShardedCursor, Topics, WatchMessage};
use crate::planted::planted;
use bytes::Bytes;
use quorate_replica::{
    ports::{AppliedPoint, StateStore},
    tables::{EventStream, RetentionRefusal, StreamError},
};
use quorate_types::{ConsumerName, Cursor};
use std::{fmt, str::FromStr};

/// A position from which a watch can resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchCursor {
    /// A cursor from a watch of retained events.
    Retained(Cursor),
    /// An event ID from a watch without retention, or from a client of an earlier release.
    Live(EventId),
}

/// The error for a string that is not a valid [`WatchCursor`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a cursor or an event ID, exactly as a watch returned it")]
pub struct WatchCursorError;

impl fmt::Display for WatchCursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Retained(cursor) => cursor.fmt(formatter),
            Self::Live(id) => id.fmt(formatter),
        }
    }
}

impl FromStr for WatchCursor {
    type Err = WatchCursorError;

    fn from_str(text: &str) -> Result<Self, WatchCursorError> {
        text.parse()
            .map(Self::Retained)
            .or_else(|_| text.parse().map(Self::Live))
            .map_err(|_| WatchCursorError)
    }
}

/// The starting point that a watcher asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum WatchStart {
    /// After the newest event.
    #[default]
    Now,
    /// After an event that the watcher received.
    After(WatchCursor),
    /// After an event that a watcher of a sharded group received.
    AfterRanges(ShardedCursor),
    /// After all events up to this log index.
    AfterIndex(u64),
    /// At the oldest retained event.
    Oldest,
    /// After the last event that this consumer acknowledged.
    Consumer(ConsumerName),
}

impl WatchStart {
    /// Parses any cursor that a watch returned, as the starting point after it.
    ///
    /// # Errors
    /// If the text is not a complete cursor.
    pub fn after(cursor: &str) -> Result<Self, WatchCursorError> {
        cursor.parse().map(Self::After).or_else(|_| cursor.parse().map(Self::AfterRanges))
    }

    /// Returns whether only a group with event retention can serve this starting point.
    #[must_use]
    pub fn needs_retention(&self) -> bool {
        !matches!(self, Self::Now | Self::After(WatchCursor::Live(_)))
    }
}

/// A request to watch a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchSpec {
    pub start: WatchStart,
    pub topics: Topics,
    /// The routing key to filter by. See [`GroupEvent::may_concern`](super::GroupEvent::may_concern).
    pub key: Option<Bytes>,
    /// Whether the watcher accepts [`WatchMessage::Progress`].
    pub progress: bool,
    /// Whether a lagging replica must catch up first, and a gap in retained events is an error. Clients of earlier
    /// releases expect a watch to start without a quorum, and to continue after [`WatchMessage::Missed`].
    pub is_strict: bool,
}

/// How a watch starts.
#[derive(Debug)]
pub enum Opening {
    /// Wait for a linearizable read, and then call [`WatchSpec::open`] again.
    Confirm,
    /// Send `first`, and then the reader's pages.
    Retained { reader: RetainedReader, first: Vec<WatchMessage> },
    /// The group does not retain events. Subscribe to the replica's events, resuming after `last` if possible.
    Live { last: Option<EventId> },
}

impl WatchSpec {
    /// Decides how the watch starts. `is_current` means that `point` includes everything that was committed
    /// when the request arrived. The result is then never [`Opening::Confirm`]. `state` is the replica's store, which is read if the events are on disk.
    ///
    /// # Errors
    /// If the group cannot serve the starting point. Only a current replica refuses, because a lagging
    /// replica cannot distinguish another group's cursor from a cursor that it has yet to reach. Also if the store cannot provide the events.
    pub fn open(
        &self,
        point: &AppliedPoint,
        state: &dyn StateStore,
        is_current: bool,
    ) -> Result<Opening, StreamError> {
        let opening = match (&point.tables.events, &self.start) {
            (Some(stream), _) => match self.open_retained(stream, state, point.index) {
                Err(StreamError::Refused(refusal)) => Err(refusal),
                opening => Ok(opening?),
            },
            (None, WatchStart::Now) => Ok(Opening::Live { last: None }),
            (None, WatchStart::After(WatchCursor::Live(last))) => Ok(Opening::Live { last: Some(*last) }),
            (None, WatchStart::After(WatchCursor::Retained(_)) | WatchStart::AfterRanges(_)) => {
                Err(RetentionRefusal::CursorUnknown)
            }
            (None, _) => Err(RetentionRefusal::NotRetained),
        };
        let depends_on_lag = match (&opening, &self.start) {
            (Err(_), _) if planted!(RefuseWatchWhileLagging) => false,
            (Err(_), _) | (_, WatchStart::Consumer(_)) => true,
            (Ok(Opening::Live { .. }), _) | (_, WatchStart::Now) => self.is_strict,
            _ => false,
        };
        match (opening, &self.start) {
            _ if depends_on_lag && !is_current => Ok(Opening::Confirm),
            (Err(_), WatchStart::After(last)) if !self.is_strict || matches!(last, WatchCursor::Live(_)) => {
                Ok(self.open_with_gap(point, *last))
            }
            (opening, _) => Ok(opening?),
        }
    }

    /// Starts after the newest event, because the events after `last` cannot be found.
    fn open_with_gap(&self, point: &AppliedPoint, last: WatchCursor) -> Opening {
        let Some(stream) = &point.tables.events else {
            return Opening::Live { last: Some(EventId::default()) };
        };
        // A newer cursor would hide the gap from a client that disconnects between the two messages.
        let first = vec![self.started(last), WatchMessage::Missed { count: 0 }];
        Opening::Retained { reader: RetainedReader::new(self, stream.newest(), stream, point.index), first }
    }

    fn started(&self, cursor: WatchCursor) -> WatchMessage {
        WatchMessage::Started { cursor: cursor.to_string(), retained: self.is_strict }
    }

    fn open_retained(
        &self,
        stream: &EventStream,
        state: &dyn StateStore,
        applied: u64,
    ) -> Result<Opening, StreamError> {
        let cursor = match &self.start {
            WatchStart::Now => stream.newest(),
            WatchStart::Oldest => stream.oldest(),
            WatchStart::AfterRanges(_) => return Err(RetentionRefusal::CursorUnknown.into()),
            WatchStart::Consumer(name) => {
                stream.consumer(name).ok_or(RetentionRefusal::ConsumerNotFound)?.cursor
            }
            WatchStart::AfterIndex(index) if *index > applied => {
                return Err(RetentionRefusal::CursorUnknown.into());
            }
            WatchStart::AfterIndex(index @ 1..) if planted!(WatchRepeatsEntry) => {
                stream.at_index(index - 1, state)?
            }
            WatchStart::AfterIndex(index) => stream.at_index(*index, state)?,
            WatchStart::After(WatchCursor::Retained(cursor)) => {
                stream.check(*cursor, state).map(|()| *cursor)?
            }
            WatchStart::After(WatchCursor::Live(last)) => self.find(stream, state, *last)?,
        };
        let first = vec![self.started(WatchCursor::Retained(cursor))];
        Ok(Opening::Retained { reader: RetainedReader::new(self, cursor, stream, applied), first })
    }

    /// Returns the cursor of the event with this ID, if all events of its log entry are retained.
    fn find(&self, stream: &EventStream, state: &dyn StateStore, id: EventId) -> Result<Cursor, StreamError> {
        let unknown = || StreamError::from(RetentionRefusal::CursorUnknown);
        let before = match stream.at_index(id.index.checked_sub(1).ok_or_else(unknown)?, state) {
            Err(StreamError::Refused(_)) => return Err(unknown()),
            before => before?,
        };
        let mut count = 0;
        for event in stream.after(before, state)? {
            let event = event?;
            if event.position.index != id.index {
                break;
            }
            if id.is_at(event.position) && self.topics.matches(&event.topic) {
                count += 1;
                if count == id.count {
                    return Ok(event.cursor);
                }
            }
        }
        Err(unknown())
    }
}
