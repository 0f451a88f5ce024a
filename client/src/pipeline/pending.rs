//! Tracks the commands of a pipeline that have no result yet.

use crate::{ClientError, Submitted};
use bytes::Bytes;
use std::collections::VecDeque;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// The pipeline capacity that commands hold: one permit for the command count, and one for the bytes.
type Permits = [OwnedSemaphorePermit; 2];

/// A pipelined command that has no result yet.
#[derive(Debug)]
pub(super) struct PendingCommand {
    pub(super) command: Bytes,
    result_tx: oneshot::Sender<Result<Submitted, ClientError>>,
    permits: Permits,
}

impl PendingCommand {
    pub(super) fn new(
        command: Bytes,
        result_tx: oneshot::Sender<Result<Submitted, ClientError>>,
        permits: Permits,
    ) -> Self {
        Self { command, result_tx, permits }
    }

    /// Delivers the result, unless the caller has dropped its `Submission`. Returns the command's permits,
    /// which are released on drop.
    pub(super) fn complete(self, result: Result<Submitted, ClientError>) -> Permits {
        let _ = self.result_tx.send(result);
        self.permits
    }
}

/// The pending commands in submission order, with consecutive sequence numbers.
#[derive(Debug, Default)]
pub(super) struct PendingQueue {
    commands: VecDeque<PendingCommand>,
    /// The sequence number of the oldest pending command.
    first_sequence: u64,
    /// The permits of completed commands that have not been released yet.
    held_permits: Option<Permits>,
}

impl PendingQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Appends a command, and returns its sequence number.
    pub(super) fn push(&mut self, pending: PendingCommand) -> u64 {
        let length = u64::try_from(self.commands.len()).unwrap_or(u64::MAX);
        self.commands.push_back(pending);
        self.first_sequence + length
    }

    pub(super) fn iter_with_sequence(&self) -> impl Iterator<Item = (u64, &Bytes)> {
        (self.first_sequence..).zip(self.commands.iter().map(|pending| &pending.command))
    }

    /// Returns the sequence number of the next command to complete.
    pub(super) fn first_sequence(&self) -> u64 {
        self.first_sequence
    }

    /// Completes the oldest command with `result`, and releases its permits.
    pub(super) fn complete_first(&mut self, result: Result<Submitted, ClientError>) {
        self.complete_first_holding_permits(result);
        self.release_permits();
    }

    /// Like `complete_first`, but holds the permits until [`release_permits`](Self::release_permits).
    /// Releasing them one command at a time would wake the submitting thread each time, with capacity for
    /// only one more command.
    pub(super) fn complete_first_holding_permits(&mut self, result: Result<Submitted, ClientError>) {
        let Some(pending) = self.commands.pop_front() else { return };
        self.first_sequence += 1;
        let permits = pending.complete(result);
        match &mut self.held_permits {
            Some(held) => held.iter_mut().zip(permits).for_each(|(held, more)| held.merge(more)),
            None => self.held_permits = Some(permits),
        }
    }

    /// Releases the permits of all completed commands.
    pub(super) fn release_permits(&mut self) {
        self.held_permits = None;
    }

    /// Fails all pending commands with `error`.
    pub(super) fn fail_all(&mut self, error: &ClientError) {
        while !self.is_empty() {
            self.complete_first(Err(error.clone()));
        }
    }
}
