//! Tracks the latest entry of each other log on which a range's state depends.
//!
//! Delivery does not need this table. A restore does: a snapshot no longer has the commands that named these entries.

use super::rows::{Row, RowMap};
use crate::tables::{RowKind, TableRows};
use prost::Message;
use quorate_proto::entry::{MessageAction, MessageCommand};

/// An older cause may be removed, so that deleted groups and ranges do not accumulate.
const CAUSE_AGE_MS_MAX: u64 = 30 * 24 * 3_600_000;

/// An entry of another log on which a state depends.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoggedCause {
    /// The name of the other group, without its tenant.
    #[prost(string, tag = "1")]
    pub partner: String,
    /// The ID of the other group or range.
    #[prost(uint64, tag = "2")]
    pub group: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// The log time of the first command that had this cause, in milliseconds since the Unix epoch.
    #[prost(uint64, tag = "4")]
    pub time_ms: u64,
}

impl LoggedCause {
    /// Returns the cause of a command at log time `time_ms`, if it has one.
    #[must_use]
    pub fn from_command(command: &MessageCommand, time_ms: u64) -> Option<Self> {
        let cause = command.cause?;
        let partner = match &command.action {
            MessageAction::Deliver(delivery) => &delivery.sender,
            MessageAction::Floor(floor) => &floor.sender,
            MessageAction::Answer(answer) => &answer.destination,
            MessageAction::Hold(_) | MessageAction::Drop(_) => return None,
        };
        // Only commands within a tenant have a cause, so both spellings name the same group.
        let partner = partner.split_once('/').map_or(partner.as_str(), |(_, name)| name);
        Some(Self { partner: partner.to_owned(), group: cause.group, index: cause.index, time_ms })
    }
}

impl Row for LoggedCause {
    const KIND: RowKind = RowKind::Cause;

    fn group(&self) -> &str {
        &self.partner
    }

    fn suffix(&self) -> Vec<u8> {
        self.group.to_be_bytes().to_vec()
    }

    fn is_valid(&self) -> bool {
        true
    }
}

impl RowMap<LoggedCause> {
    /// Keeps a cause, unless a later entry of the same log is known.
    pub(super) fn raise(&mut self, cause: LoggedCause, rows: &mut TableRows) {
        match self.get(&cause.row_key()) {
            Some(known) if known.index >= cause.index => return,
            Some(_) => {}
            None => {
                self.remove_if(.., |old| cause.time_ms.saturating_sub(old.time_ms) > CAUSE_AGE_MS_MAX, rows);
            }
        }
        self.insert(cause, Some(rows));
    }
}
