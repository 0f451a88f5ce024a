//! Batches operations into commands for the registry. Each caller's operations are applied in order, and a
//! session deduplicates retries.

use crate::connections::{Connection, UnderWay};
use crate::refusal::{Kind, Refusal};
use crate::upstream::{Submitter, read};
use nacos_rules::naming::{Answer, Operation};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// The capacity of a caller's queue. Further operations wait for free space.
const OPERATIONS_MAX: usize = 4096;
/// A batch is full once it reaches this size in bytes, or this number of operations.
const COMMAND_BYTES: usize = 256 * 1024;
const COMMAND_OPERATIONS_MAX: usize = 500;

/// Receives the result of an operation.
pub(super) type Answered = oneshot::Receiver<Result<Answer, Refusal>>;

/// An operation that is queued for submission.
#[derive(Debug)]
struct Waiting {
    line: String,
    answer: oneshot::Sender<Result<Answer, Refusal>>,
    /// The client connection that the operation belongs to, if any. The operation is skipped once that client
    /// disconnects.
    client: Option<UnderWay>,
}

/// Queues the operations of one caller. Its background task ends when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Writer(mpsc::Sender<Waiting>);

fn next_batch(first: Waiting, queue: &mut mpsc::Receiver<Waiting>) -> Vec<Waiting> {
    let mut bytes = first.line.len();
    let mut batch = vec![first];
    while bytes < COMMAND_BYTES
        && batch.len() < COMMAND_OPERATIONS_MAX
        && let Ok(next) = queue.try_recv()
    {
        bytes += next.line.len();
        batch.push(next);
    }
    batch.retain(|waiting| !waiting.client.as_ref().is_some_and(UnderWay::is_for_nobody));
    batch
}

/// Submits the queued operations in batches, with one command in flight at a time.
async fn write(submitter: Arc<Submitter>, mut queue: mpsc::Receiver<Waiting>) {
    while let Some(first) = queue.recv().await {
        let batch = next_batch(first, &mut queue);
        if batch.is_empty() {
            continue;
        }
        // Retry a refused batch one operation at a time. Each may be small enough alone, and a registry at
        // its quota accepts removals and keep-alives only if they are not batched with additions.
        for waiting in write_together(&submitter, batch).await {
            write_together(&submitter, vec![waiting]).await;
        }
    }
}

/// Submits a batch as one command, and delivers the results. Returns the operations instead if a batch of
/// several may have failed because of its size.
async fn write_together(submitter: &Submitter, batch: Vec<Waiting>) -> Vec<Waiting> {
    let lines: Vec<&str> = batch.iter().map(|waiting| waiting.line.as_str()).collect();
    let answers = submitter.submit(lines.join("\n").into(), true).await;
    // A batch may run out of fuel although each of its operations fits. A trap changes nothing.
    let is_of_size =
        |refusal: &Refusal| matches!(refusal.kind, Kind::OverQuota | Kind::TooLarge | Kind::Internal);
    if batch.len() > 1 && answers.as_ref().is_err_and(is_of_size) {
        return batch;
    }
    let mut lines = answers.as_ref().ok().into_iter().flat_map(|bytes| bytes.split(|byte| *byte == b'\n'));
    for waiting in batch {
        let answer = match (&answers, lines.next()) {
            (Err(refusal), _) => Err(refusal.clone()),
            (Ok(_), Some(line)) => read(line),
            (Ok(_), None) => Err(Kind::Internal.because("the registry's reply is incomplete")),
        };
        // The caller may have stopped waiting.
        let _ = waiting.answer.send(answer);
    }
    Vec::new()
}

impl Writer {
    pub(crate) fn start(submitter: Arc<Submitter>) -> Self {
        let (operations, waiting) = mpsc::channel(OPERATIONS_MAX);
        tokio::spawn(write(submitter, waiting));
        Self(operations)
    }

    /// Queues an operation after all earlier ones. `client` is the connection that the operation belongs to,
    /// if any.
    pub(super) async fn enqueue(
        &self,
        operation: &Operation,
        client: Option<&Connection>,
    ) -> Result<Answered, Refusal> {
        let line =
            serde_json::to_string(operation).map_err(|error| Kind::Internal.because(error.to_string()))?;
        let (answer, answered) = oneshot::channel();
        let client = client.map(Connection::begins);
        let stopped = |_| Kind::Unavailable.because("the gateway is shutting down");
        self.0.send(Waiting { line, answer, client }).await.map_err(stopped)?;
        Ok(answered)
    }

    /// Queues an operation, and waits for the registry's answer.
    pub(super) async fn answer(
        &self,
        operation: &Operation,
        client: Option<&Connection>,
    ) -> Result<Answer, Refusal> {
        let answered = self.enqueue(operation, client).await?.await;
        answered.map_err(|_| {
            Kind::Unavailable.because("the client disconnected, or the gateway is shutting down")
        })?
    }
}
