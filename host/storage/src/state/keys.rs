//! Defines the key layout of the state database.
//!
//! A group's keys are prefixed with its current incarnation (generation) number. Loading a snapshot starts a
//! new incarnation, so that the old state can be deleted as one range, and an abandoned loader cannot corrupt
//! the new one.

use quorate_types::GroupId;

/// The key prefix of the per-group record that holds the current incarnation (generation) number of the
/// group's state.
pub(super) const GROUP: u8 = b'G';
const STATE: u8 = b'S';
const POINT: u8 = 0;
const DATA: u8 = 1;
const DATA_END: u8 = 2;
const SESSIONS: u8 = 3;
const SESSIONS_END: u8 = 4;
const SIZE: u8 = 5;

pub(super) fn group(group: GroupId) -> Vec<u8> {
    let mut key = Vec::with_capacity(9);
    key.push(GROUP);
    key.extend_from_slice(&group.0.to_be_bytes());
    key
}

/// Parses the group ID from the key of a group's record.
pub(super) fn parse_group(key: &[u8]) -> Option<GroupId> {
    key.strip_prefix(&[GROUP])?.try_into().ok().map(u64::from_be_bytes).map(GroupId)
}

/// Returns the half-open key range of all generations of a group's state before the generation `incarnation`.
pub(super) fn incarnations_before(group: GroupId, incarnation: u64) -> (Vec<u8>, Vec<u8>) {
    (state(group, 0, &[]), state(group, incarnation, &[]))
}

/// Returns the half-open key range of all incarnations (generations) of a group's state.
pub(super) fn incarnations(group: GroupId) -> (Vec<u8>, Vec<u8>) {
    incarnations_before(group, u64::MAX)
}

/// Returns the key that stores the last applied log position of one generation of a group's state.
pub(super) fn point(group: GroupId, incarnation: u64) -> Vec<u8> {
    state(group, incarnation, &[POINT])
}

/// Returns the key that stores the size of one generation of a group's state.
pub(super) fn size(group: GroupId, incarnation: u64) -> Vec<u8> {
    state(group, incarnation, &[SIZE])
}

/// Returns the half-open key range of the client session rows in one generation of a group's state. The start
/// is also the prefix of each row's key.
pub(super) fn sessions(group: GroupId, incarnation: u64) -> (Vec<u8>, Vec<u8>) {
    (state(group, incarnation, &[SESSIONS]), state(group, incarnation, &[SESSIONS_END]))
}

/// The key range of the state machine's own data: the common prefix, and the exclusive upper bound.
#[derive(Clone, Debug)]
pub(crate) struct DataKeys {
    prefix: Vec<u8>,
    end: Vec<u8>,
}

impl DataKeys {
    pub(crate) fn new(group: GroupId, incarnation: u64) -> Self {
        Self { prefix: state(group, incarnation, &[DATA]), end: state(group, incarnation, &[DATA_END]) }
    }

    pub(super) fn key(&self, key: &[u8]) -> Vec<u8> {
        [&self.prefix, key].concat()
    }

    /// Like `key`, but reuses `buffer` instead of allocating.
    pub(super) fn key_into<'a>(&self, buffer: &'a mut Vec<u8>, key: &[u8]) -> &'a [u8] {
        buffer.clear();
        buffer.extend_from_slice(&self.prefix);
        buffer.extend_from_slice(key);
        buffer
    }

    /// Returns the database key for the exclusive upper bound `end`. `None` means the end of the state
    /// machine's keys.
    pub(super) fn end(&self, end: Option<&[u8]>) -> Vec<u8> {
        end.map_or_else(|| self.end.clone(), |end| self.key(end))
    }

    /// Strips the prefix from a database key, which leaves the state machine's key.
    pub(super) fn strip<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        key.strip_prefix(self.prefix.as_slice())
    }
}

fn state(group: GroupId, incarnation: u64, rest: &[u8]) -> Vec<u8> {
    [&[STATE], group.0.to_be_bytes().as_slice(), incarnation.to_be_bytes().as_slice(), rest].concat()
}
