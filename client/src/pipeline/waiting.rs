use crate::{ClientError, Submitted};
use bytes::Bytes;
use std::collections::VecDeque;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// What commands take of a pipeline: of its number of commands, and of its bytes.
type Room = [OwnedSemaphorePermit; 2];

/// A command without an answer.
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

    /// Tells what became of it; it does not matter if nobody listens any more. Its room is free once that is dropped.
    pub(super) fn tell(self, result: Result<Submitted, ClientError>) -> Room {
        let _ = self.told.send(result);
        self.room
    }
}

/// All commands without an answer, in order, each with its number.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: VecDeque<Waiting>,
    /// The number of the first.
    first: u64,
    /// The room of commands that are told.
    kept: Option<Room>,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a command and returns its number.
    pub(super) fn push(&mut self, waiting: Waiting) -> u64 {
        let length = u64::try_from(self.waiting.len()).unwrap_or(u64::MAX);
        self.waiting.push_back(waiting);
        self.first + length
    }

    pub(super) fn numbered(&self) -> impl Iterator<Item = (u64, &Bytes)> {
        (self.first..).zip(self.waiting.iter().map(|waiting| &waiting.command))
    }

    /// The number of the command that is told next.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Tells the first what became of it.
    pub(super) fn tell_first(&mut self, result: Result<Submitted, ClientError>) {
        self.tell_first_keeping_room(result);
        self.free_room();
    }

    /// The same, but its room stays taken until [`free_room`](Self::free_room). Room that comes free command by command
    /// has a thread woken for each, to submit one more.
    pub(super) fn tell_first_keeping_room(&mut self, result: Result<Submitted, ClientError>) {
        let Some(waiting) = self.waiting.pop_front() else { return };
        self.first += 1;
        let room = waiting.tell(result);
        match &mut self.kept {
            Some(kept) => kept.iter_mut().zip(room).for_each(|(kept, more)| kept.merge(more)),
            None => self.kept = Some(room),
        }
    }

    /// Frees the room of all commands that are told.
    pub(super) fn free_room(&mut self) {
        self.kept = None;
    }

    /// Tells all the same.
    pub(super) fn tell_all(&mut self, error: &ClientError) {
        while !self.is_empty() {
            self.tell_first(Err(error.clone()));
        }
    }
}
