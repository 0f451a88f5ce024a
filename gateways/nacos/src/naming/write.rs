//! Operations on their way to the registry: those of each caller in order, once, and as many at a time as wait.

use crate::connections::{Connection, UnderWay};
use crate::refusal::{Kind, Refusal};
use crate::upstream::{Submitter, read};
use nacos_rules::naming::{Answer, Operation};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// So many operations of a caller wait for the cluster; whoever has more is held.
const OPERATIONS_MAX: usize = 4096;
/// A command takes up no further operation once it has so many bytes, or so many operations.
const COMMAND_BYTES: usize = 256 * 1024;
const COMMAND_OPERATIONS_MAX: usize = 500;

/// What an operation comes to.
pub(super) type Answered = oneshot::Receiver<Result<Answer, Refusal>>;

/// An operation that waits to be written.
#[derive(Debug)]
struct Waiting {
    line: String,
    answer: oneshot::Sender<Result<Answer, Refusal>>,
    /// It is left out once the client has gone whose it is.
    client: Option<UnderWay>,
}

/// Takes the operations of one caller. What writes them ends with the last of its clones.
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

/// Writes what waits, one command behind the answer to the other.
async fn write(submitter: Arc<Submitter>, mut queue: mpsc::Receiver<Waiting>) {
    while let Some(first) = queue.recv().await {
        let batch = next_batch(first, &mut queue);
        if batch.is_empty() {
            continue;
        }
        // By itself each may be small enough, and a full registry takes what frees room, and what says that the gateway
        // is there, but not beside what fills it.
        for waiting in write_together(&submitter, batch).await {
            write_together(&submitter, vec![waiting]).await;
        }
    }
}

/// Writes some operations as one command. Returns them if they are refused for their size.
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
        // Whoever asked may be gone.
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

    /// Has an operation done behind all that came before, perhaps as part of what a client does.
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

    /// What the registry makes of an operation.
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
