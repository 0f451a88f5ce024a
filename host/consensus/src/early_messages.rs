//! Buffers the messages of a group's first election that arrive before the local replica is open.
//!
//! The nodes of a new group open their replicas a few milliseconds apart. Dropping these messages would delay
//! the group by several ticks. To Raft, buffering a message is the same as a delay in the network.

use crate::{RaftMessage, RaftMessageType, RaftState};
use quorate_types::GroupId;
use std::{collections::VecDeque, time::Duration};

/// The maximum number of buffered messages per Raft worker. Beyond that, the oldest is dropped.
const MESSAGES_MAX: usize = 512;

#[derive(Default)]
pub(crate) struct EarlyMessages {
    /// The buffered messages in order of arrival, each with its expiry time.
    buffered: VecDeque<(Duration, RaftMessage)>,
}

impl EarlyMessages {
    /// Buffers a message if it belongs to a group's first election.
    pub(crate) fn hold(&mut self, message: RaftMessage, expires_at: Duration) {
        use RaftMessageType::{Append, RequestPreVote, RequestVote};
        // The entry after the bootstrap point is the leader's first entry, which has no commands.
        let is_first = message.index == RaftState::BOOTSTRAP.index && message.entries.len() <= 1;
        if is_first && matches!(message.r#type(), RequestPreVote | RequestVote | Append) {
            if self.buffered.len() == MESSAGES_MAX {
                self.buffered.pop_front();
            }
            self.buffered.push_back((expires_at, message));
        }
    }

    pub(crate) fn expire(&mut self, now: Duration) {
        while self.buffered.pop_front_if(|(expires_at, _)| *expires_at <= now).is_some() {}
    }

    /// Removes and returns the oldest message for a group.
    pub(crate) fn pop(&mut self, group: GroupId) -> Option<RaftMessage> {
        let position = self.buffered.iter().position(|(_, message)| message.group == group.0)?;
        self.buffered.remove(position).map(|(_, message)| message)
    }
}
