//! Runs the background task of a pipeline, which sends its commands over successive streams.

use super::{
    stream::{CommandStream, End},
    waiting::{Queue, Waiting},
};
use crate::{
    Client, ClientError,
    failed::Failed,
    retry::{Next, Repeat, Route},
};
use tokio::{sync::mpsc, time::Instant};

/// Keeps a pipeline's stream open, and reopens it when a retry is safe.
pub(super) struct Run {
    client: Client,
    group: String,
    commands: mpsc::UnboundedReceiver<Waiting>,
    queue: Queue,
}

impl Run {
    pub(super) fn new(client: Client, group: String, commands: mpsc::UnboundedReceiver<Waiting>) -> Self {
        Self { client, group, commands, queue: Queue::default() }
    }

    pub(super) async fn run(mut self) {
        if let Err(error) = self.streams().await {
            self.queue.tell_first(Err(error));
        }
        // Commands remain only if a failure ended the pipeline.
        self.commands.close();
        let behind = ClientError::behind_failure();
        self.queue.tell_all(&behind);
        while let Some(waiting) = self.commands.recv().await {
            drop(waiting.tell(Err(behind.clone())));
        }
    }

    /// Opens successive streams until all commands are complete or a stream breaks. A returned error is the
    /// result of the first pending command.
    async fn streams(&mut self) -> Result<(), ClientError> {
        let (client, group) = (self.client.clone(), self.group.clone());
        let deadline = client.config().deadline;
        let mut route = Route::new(&client, Some(&group), Repeat::Once);
        // The time of the last progress, and the number of attempts since then.
        let mut since = Instant::now();
        let mut attempts = 0;
        loop {
            if self.queue.is_empty() {
                let Some(waiting) = self.commands.recv().await else { return Ok(()) };
                self.queue.push(waiting);
                since = Instant::now();
                attempts = 0;
            }
            attempts += 1;
            let address = route.address();
            let mut progress = false;
            let stream = CommandStream {
                client: &client,
                group: &group,
                address: &address,
                commands: &mut self.commands,
                queue: &mut self.queue,
                progress: &mut progress,
            };
            let end = stream.run(&route).await;
            if progress {
                route.came_further();
                since = Instant::now();
                attempts = 1;
            }
            let failed = match end {
                End::Done | End::Broken => return Ok(()),
                End::Refused(failed) => failed,
            };
            let error = failed.clone().error();
            tracing::debug!(address, reason = error.reason, %error, "reopening pipeline");
            if !matches!(failed, Failed::Told(_)) {
                client.connections().forget_any(&address);
            }
            let give_up = |error: ClientError| Err(error.after_attempts(attempts, since.elapsed()));
            match route.after(&address, failed) {
                Next::GiveUp(error) => return give_up(error),
                Next::Retry(wait) => {
                    let left = deadline.saturating_sub(since.elapsed());
                    if !self.queue.is_empty() && left < client.config().attempt_time_min + wait {
                        return give_up(route.out_of_time(error));
                    }
                    tokio::time::sleep(wait).await;
                }
            }
        }
    }
}
