//! Shares a congested lane fairly between groups.

use quorate_proto::peer::v1::RaftMessage;
use quorate_types::shares::FairQueue;
use std::collections::BTreeMap;

/// The backlog of a lane, with fair queuing by group: the next message comes from the group that has sent the
/// fewest bytes. The messages of one group stay in order.
#[derive(Debug, Default)]
pub(super) struct Turns {
    waiting: FairQueue<(RaftMessage, usize)>,
    /// Maps a group ID to its index in the fair queue. Reset when the backlog becomes empty.
    groups: BTreeMap<u64, usize>,
}

impl Turns {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Returns whether `group` has a queued message.
    pub(super) fn has(&self, group: u64) -> bool {
        self.groups.get(&group).is_some_and(|number| self.waiting.waits(*number))
    }

    pub(super) fn push(&mut self, message: RaftMessage, bytes: usize) {
        let number = *self.groups.entry(message.group).or_insert_with(|| self.waiting.add_tenant());
        self.waiting.push(number, (message, bytes));
    }

    /// Returns the encoded size of the next message.
    pub(super) fn next_bytes(&self) -> Option<usize> {
        self.waiting.peek(|_| true).map(|(_, bytes)| *bytes)
    }

    pub(super) fn pop(&mut self) -> Option<(RaftMessage, usize)> {
        let (number, (message, bytes)) = self.waiting.pop(|_| true)?;
        self.waiting.charge(number, u64::try_from(bytes).unwrap_or(u64::MAX));
        if self.waiting.is_empty() {
            *self = Self::default();
        }
        Some((message, bytes))
    }
}
