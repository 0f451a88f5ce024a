//! Tracks the commands of a pipeline that have no result yet.

use crate::{ClientError, Submitted};
use bytes::Bytes;
use std::collections::VecDeque;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// The pipeline capacity that commands hold: one permit for the command count, and one for the bytes.
type Room = [OwnedSemaphorePermit; 2];

/// A pipelined command that has no result yet.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) command: Bytes,
    told: oneshot::Sender<Result<Submitted, ClientError>>,
    room: Room,
}

impl Waiting {
    pub(super) fn new(
        command: Bytes,
        told: oneshot::Sender<Result<Submitted, ClientError>>,
        room: Room,
    ) -> Self {
        Self { command, told, room }
    }

    /// Delivers the result, unless the caller has dropped its `Submission`. Returns the command's permits,
    /// which are released on drop.
    pub(super) fn tell(self, result: Result<Submitted, ClientError>) -> Room {
        let _ = self.told.send(result);
        self.room
    }
}

/// The pending commands in submission order, with consecutive sequence numbers.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: VecDeque<Waiting>,
    /// The sequence number of the oldest pending command.
    first: u64,
    /// The permits of completed commands that have not been released yet.
    kept: Option<Room>,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Appends a command, and returns its sequence number.
    pub(super) fn push(&mut self, waiting: Waiting) -> u64 {
        let length = u64::try_from(self.waiting.len()).unwrap_or(u64::MAX);
        self.waiting.push_back(waiting);
        self.first + length
    }

    pub(super) fn numbered(&self) -> impl Iterator<Item = (u64, &Bytes)> {
        (self.first..).zip(self.waiting.iter().map(|waiting| &waiting.command))
    }

    /// Returns the sequence number of the next command to complete.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Completes the oldest command with `result`, and releases its permits.
    pub(super) fn tell_first(&mut self, result: Result<Submitted, ClientError>) {
        self.tell_first_keeping_room(result);
        self.free_room();
    }

    /// Like `complete_first`, but holds the permits until [`release_permits`](Self::release_permits).
    /// Releasing them one command at a time would wake a thread for each, only to submit one more command.
    pub(super) fn tell_first_keeping_room(&mut self, result: Result<Submitted, ClientError>) {
        let Some(waiting) = self.waiting.pop_front() else { return };
        self.first += 1;
        let room = waiting.tell(result);
        match &mut self.kept {
            Some(kept) => kept.iter_mut().zip(room).for_each(|(kept, more)| kept.merge(more)),
            None => self.kept = Some(room),
        }
    }

    /// Releases the permits of all completed commands.
    pub(super) fn free_room(&mut self) {
        self.kept = None;
    }

    /// Fails all pending commands with `error`.
    pub(super) fn tell_all(&mut self, error: &ClientError) {
        while !self.is_empty() {
            self.tell_first(Err(error.clone()));
        }
    }
}
