//! The rows of sessions in the [tables](crate::tables::Tables): one per session, and one per cached reply.
//!
//! A key is the session's term and number, followed by the sequence number for a reply. All are big-endian `u64`.

use super::{
    CachedReply, Sessions,
    session::{CachedOutcome, Session},
};
use crate::{
    ports::{HostFault, TrapKind},
    tables::{TableRows, damaged},
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use quorate_types::{Position, SessionId};

const SESSION_KEY_BYTES: usize = 16;
const REPLY_KEY_BYTES: usize = 24;

#[derive(Clone, PartialEq, Message)]
struct SessionRow {
    #[prost(uint64, tag = "1")]
    timeout_ms: u64,
    #[prost(uint64, tag = "2")]
    used_ms: u64,
    #[prost(uint64, tag = "3")]
    answered_below: u64,
}

#[derive(Clone, PartialEq, Message)]
struct ReplyRow {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint32, tag = "2")]
    ordinal: u32,
    #[prost(uint64, tag = "3")]
    time_ms: u64,
    #[prost(fixed32, tag = "4")]
    fingerprint: u32,
    #[prost(oneof = "OutcomeRow", tags = "5, 6, 7, 9")]
    outcome: Option<OutcomeRow>,
    /// The only caller to which the cached outcome may be returned on a retry. Written since protocol level
    /// 13.
    #[prost(string, optional, tag = "8")]
    owner: Option<String>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum OutcomeRow {
    #[prost(bytes = "bytes", tag = "5")]
    Reply(Bytes),
    #[prost(bytes = "bytes", tag = "6")]
    Rejection(Bytes),
    #[prost(uint32, tag = "7")]
    Trapped(u32),
    /// The command was refused because this key range does not serve its routing key. Written since protocol
    /// level 16.
    #[prost(message, tag = "9")]
    WrongRange(()),
}

fn session_key(id: SessionId) -> BytesMut {
    let mut key = BytesMut::with_capacity(REPLY_KEY_BYTES);
    key.put_u64(id.term);
    key.put_u64(id.number);
    key
}

fn reply_key(id: SessionId, sequence: u64) -> Bytes {
    let mut key = session_key(id);
    key.put_u64(sequence);
    key.freeze()
}

fn session_value(session: &Session) -> Bytes {
    let Session { timeout_ms, last_used_ms, answered_below, .. } = *session;
    SessionRow { timeout_ms, used_ms: last_used_ms, answered_below }.encode_to_vec().into()
}

impl CachedReply {
    pub(crate) fn encode(&self) -> Bytes {
        let Position { index, ordinal, time_ms } = self.position;
        let outcome = match &self.outcome {
            CachedOutcome::Reply(bytes) => OutcomeRow::Reply(bytes.clone()),
            CachedOutcome::Rejection(bytes) => OutcomeRow::Rejection(bytes.clone()),
            CachedOutcome::Trapped(kind) => OutcomeRow::Trapped(kind.code().into()),
            CachedOutcome::WrongRange => OutcomeRow::WrongRange(()),
        };
        let row = ReplyRow {
            index,
            ordinal,
            time_ms,
            fingerprint: self.fingerprint,
            outcome: Some(outcome),
            owner: self.owner.clone(),
        };
        row.encode_to_vec().into()
    }

    pub(crate) fn decode(value: &[u8]) -> Result<Self, HostFault> {
        let ReplyRow { index, ordinal, time_ms, fingerprint, outcome, owner } =
            ReplyRow::decode(value).map_err(decode_fault)?;
        let outcome = match outcome.ok_or_else(|| damaged("a stored reply has no outcome"))? {
            OutcomeRow::Reply(bytes) => CachedOutcome::Reply(bytes),
            OutcomeRow::Rejection(bytes) => CachedOutcome::Rejection(bytes),
            OutcomeRow::WrongRange(()) => CachedOutcome::WrongRange,
            OutcomeRow::Trapped(code) => {
                let kind = u8::try_from(code).ok().and_then(TrapKind::from_code);
                CachedOutcome::Trapped(
                    kind.ok_or_else(|| damaged("a stored reply has an unknown trap kind"))?,
                )
            }
        };
        Ok(Self { position: Position { index, ordinal, time_ms }, fingerprint, outcome, owner })
    }
}

impl TableRows {
    /// Returns whether a row key belongs to a cached reply rather than to a session.
    pub(crate) fn is_reply(key: &[u8]) -> bool {
        key.len() == REPLY_KEY_BYTES
    }

    pub(super) fn put_session(&mut self, id: SessionId, session: &Session) {
        self.set((session_key(id).freeze(), session_value(session)));
    }

    pub(super) fn remove_session(&mut self, id: SessionId, session: &Session) {
        self.remove(session_key(id).freeze());
        for sequence in session.replies.keys() {
            self.remove_reply(id, *sequence);
        }
    }

    pub(super) fn put_reply(&mut self, id: SessionId, sequence: u64, cached: &CachedReply) {
        self.set((reply_key(id, sequence), cached.encode()));
    }

    pub(super) fn remove_reply(&mut self, id: SessionId, sequence: u64) {
        self.remove(reply_key(id, sequence));
    }
}

fn decode_fault(error: prost::DecodeError) -> HostFault {
    HostFault::corruption("decoding a session or a stored reply, which is damaged", error)
}

enum Row {
    Session(SessionId, Session),
    Reply(SessionId, u64, CachedReply),
}

fn decode_row(mut key: &[u8], value: &[u8]) -> Result<Row, HostFault> {
    if ![SESSION_KEY_BYTES, REPLY_KEY_BYTES].contains(&key.len()) {
        return Err(damaged("a key belongs to neither a session nor a reply"));
    }
    let is_session_key = key.len() == SESSION_KEY_BYTES;
    let id = SessionId { term: key.get_u64(), number: key.get_u64() };
    if is_session_key {
        let SessionRow { timeout_ms, used_ms, answered_below } =
            SessionRow::decode(value).map_err(decode_fault)?;
        let session = Session { answered_below, ..Session::new(timeout_ms, used_ms) };
        return Ok(Row::Session(id, session));
    }
    Ok(Row::Reply(id, key.get_u64(), CachedReply::decode(value)?))
}

impl Sessions {
    /// Returns all rows, sorted by key.
    #[must_use]
    pub fn rows(&self) -> Vec<(Bytes, Bytes)> {
        let mut rows = Vec::new();
        for (id, session) in self.table.iter().flat_map(|table| table.all()) {
            rows.push((session_key(id).freeze(), session_value(session)));
            let replies = session.replies.iter();
            rows.extend(replies.map(|(sequence, cached)| (reply_key(id, *sequence), cached.encode())));
        }
        rows.sort_unstable();
        rows
    }

    /// Adds a stored row. A session must precede its replies.
    pub(crate) fn load_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        match decode_row(key, value)? {
            Row::Session(id, session) if self.get(id).is_none() => self.table().insert(id, session),
            Row::Session(..) => return Err(damaged("duplicate session")),
            Row::Reply(id, sequence, cached) => {
                let has_session = self.get(id).is_some();
                let added = has_session
                    .then(|| self.table().update(id, |session| session.cache_reply(sequence, cached)));
                if !added.flatten().ok_or_else(|| damaged("a stored reply has no session"))? {
                    return Err(damaged("duplicate reply"));
                }
            }
        }
        Ok(())
    }
}
