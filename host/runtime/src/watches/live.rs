//! Feeds a watch from the replica's buffer of new events.

use super::watch_ended;
use crate::{
    RequestError,
    replicas::{EventReceiver, WatchItem},
};
use quorate_node::watching::{LiveReader, WatchMessage};
use quorate_types::GroupId;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};

/// The most messages that are sent together. Further events wait in the replica's bounded buffer.
const BATCH_MESSAGES_MAX: usize = 21;

pub(super) struct LiveSource {
    pub(super) group: GroupId,
    pub(super) reader: LiveReader,
    pub(super) events: EventReceiver,
}

impl LiveSource {
    /// Waits for a message, and returns it with any others that are ready. This method is cancellation safe.
    pub(super) async fn next(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        let mut messages = Vec::new();
        while messages.is_empty() {
            messages.extend(match self.events.recv().await {
                Ok(item) => self.convert_item(item),
                Err(RecvError::Lagged(count)) => Some(self.reader.on_overflow(count)),
                Err(RecvError::Closed) => return Err(watch_ended(self.group)),
            });
        }
        self.drain_ready(messages)
    }

    /// Appends the messages that are available without waiting.
    pub(super) fn drain_ready(
        &mut self,
        mut messages: Vec<WatchMessage>,
    ) -> Result<Vec<WatchMessage>, RequestError> {
        while messages.len() < BATCH_MESSAGES_MAX {
            messages.extend(match self.events.try_recv() {
                Ok(item) => self.convert_item(item),
                Err(TryRecvError::Lagged(count)) => Some(self.reader.on_overflow(count)),
                Err(TryRecvError::Closed) if messages.is_empty() => return Err(watch_ended(self.group)),
                // The next call reports the end.
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            });
        }
        Ok(messages)
    }

    fn convert_item(&mut self, item: WatchItem) -> Option<WatchMessage> {
        match item {
            WatchItem::Event(event) => self.reader.on_event(event),
            WatchItem::Gap => Some(self.reader.on_gap()),
        }
    }
}
