//! Batches operations into commands for the registry. Each caller's operations are applied in order, and a
//! session deduplicates retries.

use super::{OperationGuard, into_reply, parse_reply};
use crate::environment::{Link, Retries};
use crate::refusal::{Refusal, RefusalKind};
use nacos_rules::naming::{Answer, Operation};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// The capacity of a caller's queue. Further operations wait for free space.
const QUEUE_CAPACITY: usize = 4096;
/// A batch is full once it reaches this size in bytes, or this weight, which keeps it within the fuel limit.
const BATCH_BYTES_MAX: usize = 256 * 1024;
const BATCH_WEIGHT_MAX: usize = 500;

/// Receives the answer to an operation, with the log index of its command.
pub(crate) type AnswerReceiver = oneshot::Receiver<Result<(Answer, u64), Refusal>>;

/// An operation that is queued for submission.
#[derive(Debug)]
struct QueuedOperation {
    line: String,
    /// The number of instances that the operation publishes, but at least 1.
    weight: usize,
    answer_sender: oneshot::Sender<Result<(Answer, u64), Refusal>>,
    /// The client connection that the operation belongs to, if any. The operation is skipped once that client
    /// disconnects.
    client: Option<OperationGuard>,
}

/// Queues the operations of one caller. Its background task ends when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Writer(mpsc::Sender<QueuedOperation>);

/// The destination of a writer's commands.
struct Submitter {
    link: Arc<dyn Link>,
    group: String,
    retries: Retries,
}

fn next_batch(first: QueuedOperation, queue: &mut mpsc::Receiver<QueuedOperation>) -> Vec<QueuedOperation> {
    let (mut bytes, mut weight) = (first.line.len(), first.weight);
    let mut batch = vec![first];
    while bytes < BATCH_BYTES_MAX
        && weight < BATCH_WEIGHT_MAX
        && let Ok(next) = queue.try_recv()
    {
        bytes += next.line.len();
        weight += next.weight;
        batch.push(next);
    }
    batch.retain(|queued| !queued.client.as_ref().is_some_and(OperationGuard::is_disconnected));
    batch
}

/// Submits the queued operations in batches, with one command in flight at a time.
async fn run_writer(submitter: Submitter, mut queue: mpsc::Receiver<QueuedOperation>) {
    while let Some(first) = queue.recv().await {
        let batch = next_batch(first, &mut queue);
        if batch.is_empty() {
            continue;
        }
        // Retry a refused batch one operation at a time. Each may be small enough alone, and a registry at
        // its quota accepts removals and keep-alives only if they are not batched with additions.
        for queued in submit_batch(&submitter, batch).await {
            submit_batch(&submitter, vec![queued]).await;
        }
    }
}

/// Submits a batch as one command, and delivers the results. Returns the operations instead if a batch of
/// several may have failed because of its size, or because of one of them.
async fn submit_batch(submitter: &Submitter, batch: Vec<QueuedOperation>) -> Vec<QueuedOperation> {
    let lines: Vec<&str> = batch.iter().map(|queued| queued.line.as_str()).collect();
    let answered = submitter.link.submit(&submitter.group, lines.join("\n").into(), submitter.retries).await;
    let index = answered.as_ref().map_or(0, |answered| answered.index);
    let answers = answered.and_then(|answered| into_reply(answered.outcome));
    // A batch may run out of fuel although each of its operations fits. The plugin also rejects all of it
    // for one operation that is forbidden or too new. Neither changes anything.
    let may_succeed_alone = |refusal: &Refusal| {
        matches!(
            refusal.kind,
            RefusalKind::OverQuota | RefusalKind::TooLarge | RefusalKind::Internal | RefusalKind::Forbidden
        )
    };
    if batch.len() > 1 && answers.as_ref().is_err_and(may_succeed_alone) {
        return batch;
    }
    let mut lines = answers.as_ref().ok().into_iter().flat_map(|bytes| bytes.split(|byte| *byte == b'\n'));
    for queued in batch {
        let answer = match (&answers, lines.next()) {
            (Err(refusal), _) => Err(refusal.clone()),
            (Ok(_), Some(line)) => parse_reply(line).map(|answer| (answer, index)),
            (Ok(_), None) => Err(RefusalKind::Internal.with_message("the registry's reply is incomplete")),
        };
        // The caller may have stopped waiting.
        let _ = queued.answer_sender.send(answer);
    }
    Vec::new()
}

impl Writer {
    pub(crate) fn start(link: Arc<dyn Link>, group: &str, retries: Retries) -> Self {
        let (operations, queue) = mpsc::channel(QUEUE_CAPACITY);
        tokio::spawn(run_writer(Submitter { link, group: group.to_owned(), retries }, queue));
        Self(operations)
    }

    /// Queues an operation after all earlier ones. `client` guards the connection that the operation belongs to,
    /// if any.
    pub(crate) async fn enqueue(
        &self,
        operation: &Operation,
        client: Option<OperationGuard>,
    ) -> Result<AnswerReceiver, Refusal> {
        let line = serde_json::to_string(operation)
            .map_err(|error| RefusalKind::Internal.with_message(error.to_string()))?;
        let weight = match operation.untimed() {
            Operation::Publish { instances, .. } => instances.len().max(1),
            _ => 1,
        };
        let (answer_sender, receiver) = oneshot::channel();
        let stopped = |_| RefusalKind::Unavailable.with_message("the gateway is shutting down");
        self.0.send(QueuedOperation { line, weight, answer_sender, client }).await.map_err(stopped)?;
        Ok(receiver)
    }

    /// Queues an operation, and waits for the registry's answer.
    pub(crate) async fn execute(
        &self,
        operation: &Operation,
        client: Option<OperationGuard>,
    ) -> Result<(Answer, u64), Refusal> {
        let received = self.enqueue(operation, client).await?.await;
        received.map_err(|_| {
            RefusalKind::Unavailable.with_message("the client disconnected, or the gateway is shutting down")
        })?
    }
}
