//! Commands and queries of all callers, together on one stream to a node.
//!
//! Whoever sends waits for a request, lets all callers that are ready go first, and sends what is there.
//! So callers that answers have woken together travel together, and one alone waits for nobody.

mod outgoing;
mod unanswered;

use crate::{ClientError, credentials::Authorized, failed::Failed};
use quorate_proto::{
    batch::UNANSWERED_MAX,
    v1::{QueryRequest, SubmitRequest, batched_answer, commands_client::CommandsClient},
};
use quorate_types::TraceContext;
use std::{
    error::Error,
    pin::Pin,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot},
    time::{Instant, timeout},
};
use tonic::{Code, Status};
use unanswered::{NotAnswered, Told, Unanswered};

/// A larger request is a call of its own, so that it holds up nobody.
pub(crate) const REQUEST_BYTES_MAX: usize = 64 * 1024;

/// What a caller asks.
#[derive(Debug)]
pub(crate) enum Asked {
    Submit(SubmitRequest),
    Query(QueryRequest),
}

/// A request that is to be sent.
#[derive(Debug)]
struct Waiting {
    asked: Asked,
    /// The trace that it belongs to.
    trace: Option<TraceContext>,
    /// How long the node may take.
    timeout: Duration,
    told: Told,
}

/// A request that is on its way: a future of its answer.
#[derive(Debug)]
pub(crate) struct Sent {
    answer: oneshot::Receiver<Result<batched_answer::Result, NotAnswered>>,
    room: OwnedSemaphorePermit,
}

impl Sent {
    /// Has it give this answer, which it has given, once more.
    pub(crate) fn put_back(&mut self, answer: Result<batched_answer::Result, NotAnswered>) {
        let reply;
        (reply, self.answer) = oneshot::channel();
        // The receiver is still here.
        let _ = reply.send(answer);
    }
}

impl Future for Sent {
    type Output = Result<batched_answer::Result, NotAnswered>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.answer).poll(context).map(|told| told.unwrap_or(Err(NotAnswered::Lost)))
    }
}

/// The stream to one node. It is opened with the first request, and again once it has ended.
#[derive(Debug)]
pub(crate) struct Batches {
    address: String,
    channel: Authorized,
    queue: Mutex<Option<mpsc::UnboundedSender<Waiting>>>,
    /// The node has no such method.
    is_missing: Arc<AtomicBool>,
    /// As many requests as the node takes.
    room: Arc<Semaphore>,
}

impl Batches {
    pub(crate) fn new(address: &str, channel: Authorized) -> Self {
        Self {
            address: address.to_owned(),
            channel,
            queue: Mutex::default(),
            is_missing: Arc::default(),
            room: Arc::new(Semaphore::new(UNANSWERED_MAX)),
        }
    }

    /// The node's address.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Sends a request, unless it would have to wait for room, or the node lacks the method.
    pub(crate) fn send_at_once(
        &self,
        asked: Asked,
        trace: Option<&TraceContext>,
        timeout: Duration,
    ) -> Option<Sent> {
        let room = self.room.clone().try_acquire_owned().ok().filter(|_| !self.is_missing())?;
        Some(self.send_in(room, asked, trace, timeout))
    }

    /// Asks the node, together with other callers, unless the request is `sent` already. None when the node lacks the
    /// method: it has not seen the request.
    pub(crate) async fn ask(
        &self,
        sent: Option<Sent>,
        asked: impl Fn() -> Asked,
        trace: Option<&TraceContext>,
        mut time_left: Duration,
        time_min: Duration,
    ) -> Option<Result<batched_answer::Result, Failed>> {
        let mut sent = match sent.or_else(|| self.send_at_once(asked(), trace, time_left)) {
            Some(sent) => sent,
            None if self.is_missing() => return None,
            None => {
                let (begun, patience) = (Instant::now(), time_left.saturating_sub(time_min));
                let Ok(Ok(room)) = timeout(patience, self.room.clone().acquire_owned()).await else {
                    return Some(Err(Failed::Told(ClientError::too_late(patience))));
                };
                time_left = time_left.saturating_sub(begun.elapsed());
                self.send_in(room, asked(), trace, time_left)
            }
        };
        let mut answer = (&mut sent).await;
        if matches!(answer, Err(NotAnswered::Unsent)) && !self.is_missing() {
            // It met the end of a stream. The next one may be better.
            answer = self.send_in(sent.room, asked(), trace, time_left).await;
        }
        let failed = match answer {
            Ok(batched_answer::Result::Failure(failure)) => Failed::Told(ClientError::of_command(failure)),
            Ok(answer) => return Some(Ok(answer)),
            Err(NotAnswered::Unsent) if self.is_missing() => return None,
            Err(NotAnswered::Unsent) => {
                Failed::Unsent(ClientError::unreachable(&self.address, "its stream has ended"))
            }
            Err(NotAnswered::Lost) => {
                Failed::Lost(ClientError::unreachable(&self.address, "the client's runtime has stopped"))
            }
            Err(NotAnswered::Failed(failed)) => failed,
        };
        Some(Err(failed))
    }

    fn send_in(
        &self,
        room: OwnedSemaphorePermit,
        asked: Asked,
        trace: Option<&TraceContext>,
        timeout: Duration,
    ) -> Sent {
        let (reply, answer) = oneshot::channel();
        self.send(Waiting { asked, trace: trace.cloned(), timeout, told: Told::new(reply) });
        Sent { answer, room }
    }

    fn is_missing(&self) -> bool {
        self.is_missing.load(Ordering::Relaxed)
    }

    fn send(&self, waiting: Waiting) {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = match &*queue {
            None => waiting,
            Some(open) => match open.send(waiting) {
                Ok(()) => return,
                // The stream has ended.
                Err(mpsc::error::SendError(waiting)) => waiting,
            },
        };
        let (open, requests) = mpsc::unbounded_channel();
        // The receiver is still here.
        let _ = open.send(waiting);
        *queue = Some(open);
        drop(queue);
        // Without this one, so that the stream ends when nobody has the connection any more.
        let (address, channel) = (self.address.clone(), self.channel.clone());
        tokio::spawn(exchange(address, channel, requests, self.is_missing.clone()));
    }
}

/// Opens a stream, and tells answers until it ends.
async fn exchange(
    address: String,
    channel: Authorized,
    requests: mpsc::UnboundedReceiver<Waiting>,
    is_missing: Arc<AtomicBool>,
) {
    let unanswered = Arc::<Unanswered>::default();
    let messages = outgoing::messages(requests, unanswered.clone());
    // How much a caller takes is looked at answer by answer.
    let mut client = CommandsClient::new(channel).max_decoding_message_size(usize::MAX);
    let failed = match client.batch(messages).await {
        Ok(answers) => {
            let mut answers = answers.into_inner();
            loop {
                match answers.message().await {
                    Ok(Some(message)) => unanswered.tell(message.answers),
                    Ok(None) => {
                        let how = "it ended the stream before it answered";
                        break Failed::Lost(ClientError::unreachable(&address, how));
                    }
                    // A node that says why has answered all that it handed on.
                    Err(status) => {
                        break ClientError::told(&status).map_or_else(
                            || Failed::Lost(ClientError::of_grpc(&address, &status)),
                            Failed::Told,
                        );
                    }
                }
            }
        }
        Err(status) if lacks_method(&status) => {
            is_missing.store(true, Ordering::Relaxed);
            return unanswered.end(&NotAnswered::Unsent);
        }
        Err(status) => Failed::of(&address, &status),
    };
    unanswered.end(&NotAnswered::Failed(failed));
}

fn lacks_method(status: &Status) -> bool {
    status.code() == Code::Unimplemented && status.source().is_none()
}
