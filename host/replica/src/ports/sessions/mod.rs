//! A group's client sessions, which ensure that a retried command is applied only once.

mod answer;
mod rows;
mod session;
#[cfg(test)]
mod tests;

pub use answer::{OpenedSession, SessionAnswer, SessionRefusal};
pub(crate) use session::Kept;

use super::{GroupLimits, TableRows};
use quorate_proto::entry::Ticket;
use quorate_types::SessionId;
use session::Session;
use std::{collections::BTreeMap, sync::Arc};

/// The shortest allowed session timeout.
pub const SESSION_TIMEOUT_MS_MIN: u64 = 1_000;
/// The number of copy-on-write partitions of the table. An entry copies only the partitions that it changes.
const PARTS: u64 = 64;

type Part = BTreeMap<SessionId, Arc<Session>>;

/// A group's sessions, with the cached replies that their clients may still request.
///
/// This is replicated state. It is included in every snapshot, and stored in separate rows next to a store
/// machine's keys. Cloning it is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    /// The number of sessions that were ever opened, from which session IDs are assigned.
    opened: u64,
    /// The open sessions, or `None` if there are none.
    table: Option<Arc<Table>>,
}

#[derive(Clone, Debug)]
struct Table {
    parts: Vec<Arc<Part>>,
    sessions: u64,
    /// The total size of the cached replies of all sessions.
    reply_bytes: u64,
    /// A lower bound on the earliest expiry time of any session. It is recomputed only during expiry, so
    /// replicas may differ in it.
    none_ends_before_ms: u64,
}

impl PartialEq for Table {
    fn eq(&self, other: &Self) -> bool {
        self.parts == other.parts
    }
}

impl Eq for Table {}

impl Default for Table {
    fn default() -> Self {
        let parts = (0..PARTS).map(|_| Arc::default()).collect();
        Self { parts, sessions: 0, reply_bytes: 0, none_ends_before_ms: u64::MAX }
    }
}

/// How to handle a command in a session.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// The command is new: call the plugin, and cache the outcome.
    Apply,
    /// The command is a duplicate: return this cached outcome.
    Repeat(Kept),
    /// The command is refused, and has no effect.
    Refused(SessionRefusal),
}

fn place(session: SessionId) -> usize {
    usize::try_from(session.number % PARTS).unwrap_or(0)
}

impl Table {
    fn get(&self, id: SessionId) -> Option<&Arc<Session>> {
        self.parts.get(place(id))?.get(&id)
    }

    fn part(&mut self, id: SessionId) -> Option<&mut Part> {
        self.parts.get_mut(place(id)).map(Arc::make_mut)
    }

    fn all(&self) -> impl Iterator<Item = (SessionId, &Session)> {
        self.parts.iter().flat_map(|part| part.iter().map(|(id, session)| (*id, session.as_ref())))
    }

    fn insert(&mut self, id: SessionId, session: Session) {
        self.none_ends_before_ms = self.none_ends_before_ms.min(session.ends_ms());
        self.reply_bytes = self.reply_bytes.saturating_add(session.reply_bytes);
        self.sessions += 1;
        if let Some(part) = self.part(id) {
            part.insert(id, Arc::new(session));
        }
    }

    fn remove(&mut self, id: SessionId) -> Option<Arc<Session>> {
        let session = self.part(id)?.remove(&id)?;
        self.sessions -= 1;
        self.reply_bytes = self.reply_bytes.saturating_sub(session.reply_bytes);
        Some(session)
    }

    /// Modifies a session, and keeps the total size of the cached replies up to date.
    fn change<T>(&mut self, id: SessionId, change: impl FnOnce(&mut Session) -> T) -> Option<T> {
        let session = Arc::make_mut(self.part(id)?.get_mut(&id)?);
        let before = session.reply_bytes;
        let value = change(session);
        let after = session.reply_bytes;
        self.reply_bytes = self.reply_bytes.saturating_sub(before).saturating_add(after);
        Some(value)
    }
}

impl Sessions {
    /// Returns the number of open sessions.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.table.as_ref().map_or(0, |table| table.sessions)
    }

    /// Returns whether no session is open.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the total size of the cached replies, in bytes.
    #[must_use]
    pub fn reply_bytes(&self) -> u64 {
        self.table.as_ref().map_or(0, |table| table.reply_bytes)
    }

    /// Returns the number of sessions that were ever opened.
    #[must_use]
    pub fn opened(&self) -> u64 {
        self.opened
    }

    /// Returns the number of sessions that have not expired at `time_ms`. An idle group keeps its expired
    /// sessions.
    #[must_use]
    pub fn unexpired(&self, time_ms: u64) -> u64 {
        let all = self.table.iter().flat_map(|table| table.all());
        all.filter(|(_, session)| time_ms < session.ends_ms()).count() as u64
    }

    /// Creates an empty table for a group that has opened `opened` sessions so far.
    pub(crate) fn none_of(opened: u64) -> Self {
        Self { opened, table: None }
    }

    /// Returns only the part that an encoded applied point contains: the counter, without the sessions.
    #[must_use]
    pub fn without_rows(&self) -> Self {
        Self::none_of(self.opened)
    }

    fn get(&self, id: SessionId) -> Option<&Arc<Session>> {
        self.table.as_ref()?.get(id)
    }

    fn table(&mut self) -> &mut Table {
        Arc::make_mut(self.table.get_or_insert_default())
    }

    /// Removes the sessions that have expired at `time_ms`.
    pub(crate) fn expire(&mut self, time_ms: u64, rows: &mut TableRows) {
        if self.table.as_ref().is_none_or(|table| time_ms < table.none_ends_before_ms) {
            return;
        }
        let over = |(id, session): (SessionId, &Session)| (session.ends_ms() <= time_ms).then_some(id);
        let over: Vec<SessionId> = self.table().all().filter_map(over).collect();
        for id in over {
            self.end(id, rows);
        }
        if self.table.is_some() {
            let table = self.table();
            table.none_ends_before_ms =
                table.all().map(|(_, session)| session.ends_ms()).min().unwrap_or(u64::MAX);
        }
    }

    fn end(&mut self, id: SessionId, rows: &mut TableRows) {
        if self.get(id).is_none() {
            return;
        }
        if let Some(session) = self.table().remove(id) {
            rows.removed(id, &session);
        }
        if self.is_empty() {
            self.table = None;
        }
    }

    /// Opens a session for an entry with the given term and log time.
    pub(crate) fn open(
        &mut self,
        (term, time_ms): (u64, u64),
        timeout_ms: u64,
        limits: &GroupLimits,
        rows: &mut TableRows,
    ) -> SessionAnswer {
        let (min, max) = (SESSION_TIMEOUT_MS_MIN, limits.session_timeout_ms_max);
        if !(min..=max).contains(&timeout_ms) {
            return SessionAnswer::Refused(SessionRefusal::Timeout { min, max });
        }
        if self.len() >= limits.sessions_max {
            return SessionAnswer::Refused(SessionRefusal::TooMany { max: limits.sessions_max });
        }
        self.opened += 1;
        let id = SessionId { term, number: self.opened };
        let session = Session::new(timeout_ms, time_ms);
        rows.changed(id, &session);
        self.table().insert(id, session);
        SessionAnswer::Opened(OpenedSession {
            session: id,
            timeout_ms,
            commands_max: limits.session_commands_max,
        })
    }

    /// Handles a keep-alive: renews the session, and drops the replies that the client has acknowledged.
    pub(crate) fn keep(
        &mut self,
        session: SessionId,
        answered_below: u64,
        time_ms: u64,
        rows: &mut TableRows,
    ) -> SessionAnswer {
        if self.touch(session, answered_below, time_ms, rows) {
            SessionAnswer::Kept
        } else {
            SessionAnswer::Refused(SessionRefusal::Unknown { session })
        }
    }

    /// Closes a session. Closing an unknown session succeeds too.
    pub(crate) fn close(&mut self, session: SessionId, rows: &mut TableRows) -> SessionAnswer {
        self.end(session, rows);
        SessionAnswer::Closed
    }

    /// Renews a session, and drops its acknowledged replies. Returns whether the session exists.
    fn touch(&mut self, id: SessionId, answered_below: u64, time_ms: u64, rows: &mut TableRows) -> bool {
        if self.get(id).is_none() {
            return false;
        }
        let touched = self.table().change(id, |session| {
            session.touch(time_ms);
            for sequence in session.answered(answered_below) {
                rows.forgotten(id, sequence);
            }
            rows.changed(id, session);
        });
        touched.is_some()
    }

    /// Decides how to handle a session's command at the log time `time_ms`, and renews the session.
    /// `fingerprint` is a checksum of the command's bytes.
    pub(crate) fn begin(
        &mut self,
        ticket: &Ticket,
        fingerprint: u32,
        time_ms: u64,
        limits: &GroupLimits,
        rows: &mut TableRows,
    ) -> Turn {
        let Ticket { session: id, sequence, answered_below } = *ticket;
        // A client cannot have received the reply to the command that it is sending, so cap its
        // acknowledgment.
        if !self.touch(id, answered_below.min(sequence), time_ms, rows) {
            return Turn::Refused(SessionRefusal::Unknown { session: id });
        }
        let group_bytes = self.reply_bytes();
        let Some(session) = self.get(id) else {
            return Turn::Refused(SessionRefusal::Unknown { session: id });
        };
        let answered_below = session.answered_below;
        if let Some(kept) = session.replies.get(&sequence) {
            return if kept.fingerprint == fingerprint {
                Turn::Repeat(kept.clone())
            } else {
                Turn::Refused(SessionRefusal::OtherCommand)
            };
        }
        if sequence < answered_below {
            return Turn::Refused(SessionRefusal::Answered { answered_below });
        }
        let max = limits.session_commands_max;
        if sequence - answered_below >= max {
            return Turn::Refused(SessionRefusal::TooFarAhead { answered_below, max });
        }
        let bounds = [
            (session.reply_bytes, limits.session_reply_bytes_max),
            (group_bytes, limits.sessions_reply_bytes_max),
        ];
        match bounds.into_iter().find(|(bytes, max)| bytes >= max) {
            Some((bytes, max)) => Turn::Refused(SessionRefusal::RepliesFull { bytes, max }),
            None => Turn::Apply,
        }
    }

    /// Caches the outcome of a session's command after the plugin has run it.
    pub(crate) fn answered(&mut self, ticket: &Ticket, kept: Kept, rows: &mut TableRows) {
        let Ticket { session: id, sequence, .. } = *ticket;
        rows.kept(id, sequence, &kept);
        let is_first = self.table().change(id, |session| session.keep(sequence, kept));
        assert_ne!(is_first, Some(false), "command {sequence} of session {id} was applied twice");
    }
}
