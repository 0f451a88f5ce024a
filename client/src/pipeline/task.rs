//! Runs the background task of a pipeline, which sends its commands over successive streams.

use super::{
    pending::{PendingCommand, PendingQueue},
    stream::{CommandStream, StreamEnd},
};
use crate::{
    Client, ClientError,
    attempt_error::AttemptError,
    retry::{RetryDecision, RetryPolicy, Route},
};
use tokio::{sync::mpsc, time::Instant};

/// Keeps a pipeline's stream open, and reopens it when a retry is safe.
pub(super) struct PipelineTask {
    client: Client,
    group: String,
    commands: mpsc::UnboundedReceiver<PendingCommand>,
    queue: PendingQueue,
}

impl PipelineTask {
    pub(super) fn new(
        client: Client,
        group: String,
        commands: mpsc::UnboundedReceiver<PendingCommand>,
    ) -> Self {
        Self { client, group, commands, queue: PendingQueue::default() }
    }

    pub(super) async fn run(mut self) {
        if let Err(error) = self.run_streams().await {
            self.queue.complete_first(Err(error));
        }
        // Commands remain only if a failure ended the pipeline.
        self.commands.close();
        let behind_failure = ClientError::behind_failure();
        self.queue.fail_all(&behind_failure);
        while let Some(pending) = self.commands.recv().await {
            drop(pending.complete(Err(behind_failure.clone())));
        }
    }

    /// Opens successive streams until all commands are complete or a stream breaks. A returned error is the
    /// result of the first pending command.
    async fn run_streams(&mut self) -> Result<(), ClientError> {
        let (client, group) = (self.client.clone(), self.group.clone());
        let deadline = client.config().deadline;
        let mut route = Route::new(&client, Some(&group), RetryPolicy::AtMostOnce);
        // The time of the last progress, and the number of attempts since then.
        let mut last_progress = Instant::now();
        let mut attempts = 0;
        loop {
            if self.queue.is_empty() {
                let Some(pending) = self.commands.recv().await else { return Ok(()) };
                self.queue.push(pending);
                last_progress = Instant::now();
                attempts = 0;
            }
            attempts += 1;
            let address = route.address();
            let mut made_progress = false;
            let stream = CommandStream {
                client: &client,
                group: &group,
                address: &address,
                commands: &mut self.commands,
                queue: &mut self.queue,
                made_progress: &mut made_progress,
            };
            let end = stream.run(&route).await;
            if made_progress {
                route.on_progress();
                last_progress = Instant::now();
                attempts = 1;
            }
            let failed = match end {
                StreamEnd::Done | StreamEnd::Broken => return Ok(()),
                StreamEnd::Refused(failed) => failed,
            };
            let error = failed.clone().into_error();
            tracing::debug!(address, reason = error.reason, %error, "reopening pipeline");
            if !matches!(failed, AttemptError::Reported(_)) {
                client.connections().evict_any(&address);
            }
            let fail = |error: ClientError| Err(error.after_attempts(attempts, last_progress.elapsed()));
            match route.on_failure(&address, failed) {
                RetryDecision::Fail(error) => return fail(error),
                RetryDecision::Retry(wait) => {
                    let time_left = deadline.saturating_sub(last_progress.elapsed());
                    if !self.queue.is_empty() && time_left < client.config().attempt_time_min + wait {
                        return fail(route.deadline_error(error));
                    }
                    tokio::time::sleep(wait).await;
                }
            }
        }
    }
}
