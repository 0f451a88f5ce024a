//! Pipelines commands to one group, with many in flight at a time.

mod keyed;
mod pending;
mod stream;
mod task;

use crate::{Client, ClientError, Submitted};
use bytes::Bytes;
use keyed::KeyQueues;
use pending::PendingCommand;
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use task::PipelineTask;
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    task::JoinHandle,
};

/// An ordered stream of commands to one group, sent without waiting for each reply. Created by [`Client::pipeline`].
///
/// Commands are applied, and their results delivered, in submission order. Commands that were certainly not applied,
/// for example after a leader change or overload, are retried in the same order until the client's deadline. A
/// rejection or trap is a normal result and does not stop the pipeline.
///
/// The pipeline ends when a command fails permanently or its outcome is unknown. Commands already in flight report
/// their own results. Later commands are not sent, and fail with `BEHIND_FAILURE`. The only exception is an invalid
/// command, such as one that is too large, which fails without affecting the others.
#[derive(Debug)]
pub struct Pipeline {
    commands: mpsc::UnboundedSender<PendingCommand>,
    command_permits: Arc<Semaphore>,
    byte_permits: Arc<Semaphore>,
    bytes_max: u32,
    task: JoinHandle<()>,
    keyed: Arc<KeyQueues>,
}

/// A future that resolves to the result of a pipelined command. Dropping it does not cancel the command.
#[derive(Debug)]
#[must_use = "dropping this value discards the command's outcome"]
pub struct Submission {
    result_rx: oneshot::Receiver<Result<Submitted, ClientError>>,
}

impl Client {
    /// Creates a pipeline to `group` (`tenant/name`). The pipeline connects when the first command is submitted.
    ///
    /// # Panics
    /// Panics if called outside a Tokio runtime.
    #[must_use]
    pub fn pipeline(&self, group: &str) -> Pipeline {
        let config = self.config();
        let (commands, receiver) = mpsc::unbounded_channel();
        let bytes_max = u32::try_from(config.pipeline_bytes_max).unwrap_or(u32::MAX).max(1);
        let bytes = usize::try_from(bytes_max).unwrap_or(Semaphore::MAX_PERMITS).min(Semaphore::MAX_PERMITS);
        let commands_max = config.pipeline_commands_max.clamp(1, Semaphore::MAX_PERMITS);
        let command_permits = Arc::new(Semaphore::new(commands_max));
        Pipeline {
            commands,
            keyed: KeyQueues::new(self.group(group), command_permits.clone()),
            command_permits,
            byte_permits: Arc::new(Semaphore::new(bytes)),
            bytes_max,
            task: tokio::spawn(PipelineTask::new(self.clone(), group.to_owned(), receiver).run()),
        }
    }
}

impl Pipeline {
    /// Enqueues a command and returns a [`Submission`] that resolves to its result.
    ///
    /// Waits for capacity if the command would exceed the configured `pipeline_commands_max` or `pipeline_bytes_max`.
    ///
    /// # Errors
    /// Returns `BEHIND_FAILURE` if an earlier failure has ended the pipeline. The command was not submitted.
    pub async fn submit(&mut self, command: impl Into<Bytes>) -> Result<Submission, ClientError> {
        let (pending, submission) = self.admit(command.into()).await?;
        self.commands.send(pending).map_err(|_| ClientError::behind_failure())?;
        Ok(submission)
    }

    /// Like [`Pipeline::submit`], with a [routing key](crate::GroupHandle::for_key).
    ///
    /// Commands with the same key are applied in submission order, even while the key moves to another range. For that,
    /// each key has one command in flight. There is no order between keys, or relative to commands without a key.
    ///
    /// # Errors
    /// Returns `BEHIND_FAILURE` if an earlier failure has ended the pipeline. The command was not submitted.
    pub async fn submit_for_key(
        &mut self,
        key: impl Into<Bytes>,
        command: impl Into<Bytes>,
    ) -> Result<Submission, ClientError> {
        let (pending, submission) = self.admit(command.into()).await?;
        if self.commands.is_closed() {
            return Err(ClientError::behind_failure());
        }
        self.keyed.push(key.into(), pending);
        Ok(submission)
    }

    async fn admit(&self, command: Bytes) -> Result<(PendingCommand, Submission), ClientError> {
        // A command that exceeds the byte limit takes all permits, so it waits until no other command is in
        // flight.
        let bytes = u32::try_from(command.len()).unwrap_or(u32::MAX).min(self.bytes_max);
        let closed_error = |_| ClientError::behind_failure();
        let command_permit = self.command_permits.clone().acquire_owned().await.map_err(closed_error)?;
        // Avoid an await if possible. Tokio forces a task to yield after a fixed number of awaits, and only
        // the commands submitted until then share one write.
        let byte_permit = match self.byte_permits.clone().try_acquire_many_owned(bytes) {
            Ok(byte_permit) => byte_permit,
            Err(_) => self.byte_permits.clone().acquire_many_owned(bytes).await.map_err(closed_error)?,
        };
        let (result_tx, result_rx) = oneshot::channel();
        Ok((PendingCommand::new(command, result_tx, [command_permit, byte_permit]), Submission { result_rx }))
    }

    /// Closes the pipeline and waits until every command has a result. Each [`Submission`] reports its own error.
    pub async fn finish(self) {
        drop(self.commands);
        // The task ends once every command has a result. If it panicked, the submissions report an error.
        let _ = self.task.await;
        self.keyed.drained().await;
    }
}

impl Future for Submission {
    type Output = Result<Submitted, ClientError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.result_rx).poll(context).map(|result| {
            result.unwrap_or_else(|_| Err(ClientError::response_lost("the pipeline's runtime has stopped")))
        })
    }
}
