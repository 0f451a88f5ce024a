//! Shares a congested lane (Raft connection to a peer) fairly between groups.

use quorate_proto::peer::v1::RaftMessage;
use quorate_types::shares::FairQueue;
use std::collections::BTreeMap;

/// The backlog of a lane, with fair queuing by group: the next message comes from the group that has sent the
/// fewest bytes. The messages of one group stay in order.
#[derive(Debug, Default)]
pub(super) struct FairBacklog {
    queue: FairQueue<(RaftMessage, usize)>,
    /// Maps a group ID to its index in the fair queue. Reset when the backlog becomes empty.
    group_indexes: BTreeMap<u64, usize>,
}

impl FairBacklog {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns whether `group` has a queued message.
    pub(super) fn has_messages(&self, group: u64) -> bool {
        self.group_indexes.get(&group).is_some_and(|index| self.queue.has_items(*index))
    }

    pub(super) fn push(&mut self, message: RaftMessage, bytes: usize) {
        let index = *self.group_indexes.entry(message.group).or_insert_with(|| self.queue.add_tenant());
        self.queue.push(index, (message, bytes));
    }

    /// Returns the encoded size of the next message.
    pub(super) fn next_bytes(&self) -> Option<usize> {
        self.queue.peek(|_| true).map(|(_, bytes)| *bytes)
    }

    pub(super) fn pop(&mut self) -> Option<(RaftMessage, usize)> {
        let (index, (message, bytes)) = self.queue.pop(|_| true)?;
        self.queue.charge(index, u64::try_from(bytes).unwrap_or(u64::MAX));
        if self.queue.is_empty() {
            *self = Self::default();
        }
        Some((message, bytes))
    }
}
