//! Converts between the watch types and the peer protocol.

use crate::RequestError;
use quorate_node::watching::{
    EventId, FeedPage, FeedStart, GroupEvent, WatchCursor, WatchMessage, WatchStart,
};
use quorate_proto::{
    entry::{ConsumerChange, ConsumerCommand},
    errors,
    peer::v1::{self, change_consumer::Change, feed_message::Kind, open_feed::Start},
};
use quorate_types::Position;
use std::str::FromStr;

pub(super) fn malformed() -> RequestError {
    RequestError::Internal { detail: "malformed peer message about the events of a range".to_owned() }
}

pub(super) fn parse<T: FromStr>(text: &str) -> Result<T, RequestError> {
    text.parse().map_err(|_| malformed())
}

pub(super) fn encode_start(start: FeedStart) -> Option<Start> {
    let FeedStart::At(start) = start else { return Some(Start::FromBeginning(true)) };
    Some(match start {
        WatchStart::Now => return None,
        WatchStart::After(cursor) => Start::After(cursor.to_string()),
        WatchStart::AfterRanges(cursor) => Start::After(cursor.to_string()),
        WatchStart::AfterIndex(index) => Start::AfterIndex(index),
        WatchStart::Oldest => Start::FromOldest(true),
        WatchStart::Consumer(name) => Start::Consumer(name.to_string()),
    })
}

pub(super) fn decode_start(start: Option<Start>) -> Result<FeedStart, RequestError> {
    Ok(FeedStart::At(match start {
        None => WatchStart::Now,
        Some(Start::After(cursor)) => WatchStart::After(parse(&cursor)?),
        Some(Start::AfterIndex(index)) => WatchStart::AfterIndex(index),
        Some(Start::FromOldest(_)) => WatchStart::Oldest,
        Some(Start::Consumer(name)) => WatchStart::Consumer(parse(&name)?),
        Some(Start::FromBeginning(_)) => return Ok(FeedStart::Beginning),
    }))
}

pub(super) fn encode_message(message: WatchMessage) -> v1::FeedMessage {
    let (cursor, kind) = match message {
        WatchMessage::Started { cursor, retained } => (cursor, Some(Kind::Started(retained))),
        WatchMessage::Event { event: GroupEvent { id, position, key, topic, payload }, cursor, .. } => {
            let Position { index, ordinal, time_ms } = position;
            let id = id.to_string();
            (cursor, Some(Kind::Event(v1::FeedEvent { index, ordinal, time_ms, topic, payload, id, key })))
        }
        WatchMessage::Missed { count } => (String::new(), Some(Kind::Missed(count))),
        WatchMessage::Progress { cursor } => (cursor, None),
    };
    v1::FeedMessage { cursor, kind }
}

pub(super) fn decode_page(v1::FeedPage { messages, generation, round }: v1::FeedPage) -> FeedPage {
    let decode = |v1::FeedMessage { cursor, kind }| match kind {
        Some(Kind::Started(retained)) => WatchMessage::Started { cursor, retained },
        Some(Kind::Event(v1::FeedEvent { index, ordinal, time_ms, topic, payload, id, key })) => {
            let position = Position { index, ordinal, time_ms };
            // Nodes before 0.4.0 send no event ID. Their cursor equals the ID, except in a filtered watch
            // without retention.
            let id = id
                .parse()
                .or_else(|_| cursor.parse())
                .unwrap_or(WatchCursor::Live(EventId::next(None, position)));
            let event = GroupEvent { id, position, key, topic, payload };
            WatchMessage::Event { event, cursor, range: None }
        }
        Some(Kind::Missed(count)) => WatchMessage::Missed { count },
        None => WatchMessage::Progress { cursor },
    };
    FeedPage { messages: messages.into_iter().map(decode).collect(), generation, round }
}

pub(super) fn encode_change(change: ConsumerChange) -> Change {
    match change {
        ConsumerChange::Create { from_oldest } => Change::CreateFromOldest(from_oldest),
        ConsumerChange::Acknowledge(cursor) => Change::Acknowledge(cursor.to_string()),
        ConsumerChange::Delete => Change::Delete(true),
    }
}

pub(super) fn decode_change(request: v1::ChangeConsumer) -> Result<ConsumerCommand, RequestError> {
    let change = match request.change.ok_or_else(malformed)? {
        Change::CreateFromOldest(from_oldest) => ConsumerChange::Create { from_oldest },
        Change::Acknowledge(cursor) => ConsumerChange::Acknowledge(parse(&cursor)?),
        Change::Delete(_) => ConsumerChange::Delete,
    };
    Ok(ConsumerCommand { name: parse(&request.name)?, change })
}

pub(super) fn encode_failure(error: &RequestError) -> v1::EventsFailure {
    let leader = match error {
        RequestError::NotLeader { leader: Some(leader), .. } => leader.node.0,
        _ => 0,
    };
    v1::EventsFailure { reason: error.reason().to_owned(), message: error.to_string(), leader }
}

/// Returns the error if it is final, because every replica of the range would return the same one.
pub(super) fn final_error(failure: &v1::EventsFailure) -> Option<RequestError> {
    let kinds = [
        errors::CONSUMERS_FULL,
        errors::CONSUMER_NOT_FOUND,
        errors::CURSOR_UNKNOWN,
        errors::EVENTS_GONE,
        errors::EVENTS_NOT_RETAINED,
        errors::INTERNAL,
    ];
    let kind = kinds.into_iter().find(|kind| kind.reason == failure.reason)?;
    Some(RequestError::Relayed { kind, message: failure.message.clone() })
}
