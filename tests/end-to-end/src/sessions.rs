//! Pools the sessions in which tests submit commands, so that a command can be retried safely after a leader
//! change.

use quorate_proto::v1::Ticket;
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

/// The idle sessions of each group, each stored as the ticket (session ID and sequence number) for its next
/// command. Sessions are reused, so that a loop of many commands opens only one.
#[derive(Debug, Default)]
pub(crate) struct IdleSessions(Mutex<BTreeMap<String, Vec<Ticket>>>);

impl IdleSessions {
    /// Takes an idle session of `group` from the pool, and returns the session ID and sequence number for its
    /// next command.
    pub(crate) fn take(&self, group: &str) -> Option<Ticket> {
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        idle.get_mut(group).and_then(Vec::pop)
    }

    pub(crate) fn clear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// Returns a session to the pool after the command with the ticket `answered` has completed.
    pub(crate) fn put_back(&self, group: &str, answered: Ticket) {
        let sequence = answered.sequence + 1;
        let next = Ticket { sequence, answered_below: sequence, ..answered };
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        idle.entry(group.to_owned()).or_default().push(next);
    }
}
