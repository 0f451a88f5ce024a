//! Batches the commands and queries of all callers on one stream per node.
//!
//! The sender waits for a request, yields so that other ready callers can add theirs, and then sends
//! everything that is queued. Callers that were woken by the same response thus share a message, while a
//! single caller is not delayed.

mod outgoing;
mod reminders;
mod unanswered;
mod unsent;

use crate::{ClientError, credentials::Authorized, failed::Failed, heard::Heard};
use quorate_proto::{
    batch::UNANSWERED_MAX,
    v1::{QueryRequest, SubmitRequest, batched_answer, commands_client::CommandsClient},
};
use quorate_types::TraceContext;
use reminders::Reminders;
use std::{
    error::Error,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, oneshot},
    time::{Instant, timeout},
};
use tonic::{Code, Status};
use unanswered::{Ending, NotAnswered, Told, Unanswered, Word};
use unsent::{Requests, Unsent};

/// The maximum payload of a batched request. A larger request is sent as a unary call, so that it does not
/// delay others.
pub(crate) const REQUEST_BYTES_MAX: usize = 64 * 1024;

/// A request that can be sent on the batch stream.
#[derive(Debug)]
pub(crate) enum Asked {
    Submit(SubmitRequest),
    Query(QueryRequest),
}

/// A request in the send queue, with the channel to its caller.
#[derive(Debug)]
struct Waiting {
    asked: Asked,
    trace: Option<TraceContext>,
    /// The time that the node may spend on the request.
    timeout: Duration,
    told: Told,
}

#[cfg(test)]
impl Waiting {
    /// Returns a command for this group, and the receiver of its caller's notifications.
    fn of_group(group: usize) -> (Self, oneshot::Receiver<Word>) {
        let (reply, word) = oneshot::channel();
        let asked = Asked::Submit(SubmitRequest { group: group.to_string(), ..SubmitRequest::default() });
        (Self { asked, trace: None, timeout: Duration::ZERO, told: Told::new(reply) }, word)
    }
}

/// The caller's handle to a request that is queued or in flight.
#[derive(Debug)]
pub(crate) struct Sent {
    word: oneshot::Receiver<Word>,
    room: OwnedSemaphorePermit,
}

impl Sent {
    /// Waits for the answer. Returns `None` on a reminder, after which the caller must set its own timer. A
    /// reminder may arrive earlier than the caller requested.
    pub(crate) async fn answer_unless_reminded(&mut self) -> Option<Ending> {
        match (&mut self.word).await {
            Ok(Word::Answer(answer)) => Some(answer),
            Ok(Word::Reminder(next)) => {
                self.word = next;
                None
            }
            Err(_) => Some(Err(NotAnswered::Lost)),
        }
    }

    async fn answer(&mut self) -> Ending {
        loop {
            if let Some(answer) = self.answer_unless_reminded().await {
                return answer;
            }
        }
    }

    /// Puts back an answer that was already received, so that the next wait returns it again.
    pub(crate) fn put_back(&mut self, answer: Ending) {
        let reply;
        (reply, self.word) = oneshot::channel();
        // This cannot fail, because `self` owns the receiver.
        let _ = reply.send(Word::Answer(answer));
    }
}

/// The callers' side of an open stream.
#[derive(Debug)]
struct Open {
    requests: Requests,
    reminders: Arc<Reminders>,
}

/// The batch stream to one node. The first request opens it, and the next request reopens it after it has
/// ended.
#[derive(Debug)]
pub(crate) struct Batches {
    address: String,
    channel: Authorized,
    stream: Mutex<Option<Open>>,
    heard: Arc<Heard>,
    /// Set once the node has reported that it does not implement the `Batch` method.
    is_missing: Arc<AtomicBool>,
    /// Limits the unanswered requests to the number that the node accepts.
    room: Arc<Semaphore>,
}

impl Batches {
    pub(crate) fn new(address: &str, channel: Authorized, heard: Arc<Heard>) -> Self {
        Self {
            address: address.to_owned(),
            channel,
            stream: Mutex::default(),
            heard,
            is_missing: Arc::default(),
            room: Arc::new(Semaphore::new(UNANSWERED_MAX)),
        }
    }

    /// Returns the node's address.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Queues a request without waiting. Returns `None` if too many requests are unanswered, or the node does
    /// not support batching. A caller without its own timer passes `remind_by`, and is
    /// [reminded](PendingResponse::answer_unless_reminded) no later than that.
    pub(crate) fn send_at_once(
        &self,
        asked: Asked,
        trace: Option<&TraceContext>,
        timeout: Duration,
        remind_by: Option<Instant>,
    ) -> Option<Sent> {
        let room = self.room.clone().try_acquire_owned().ok().filter(|_| !self.is_missing())?;
        Some(self.send_in(room, asked, trace, timeout, remind_by))
    }

    /// Sends a request, unless it is already `pending`, and waits for the answer. Returns `None` if the node
    /// does not support batching, in which case it has not seen the request.
    pub(crate) async fn ask(
        &self,
        sent: Option<Sent>,
        asked: impl Fn() -> Asked,
        trace: Option<&TraceContext>,
        mut time_left: Duration,
        time_min: Duration,
    ) -> Option<Result<batched_answer::Result, Failed>> {
        let mut sent = match sent.or_else(|| self.send_at_once(asked(), trace, time_left, None)) {
            Some(sent) => sent,
            None if self.is_missing() => return None,
            None => {
                let (begun, patience) = (Instant::now(), time_left.saturating_sub(time_min));
                let Ok(Ok(room)) = timeout(patience, self.room.clone().acquire_owned()).await else {
                    return Some(Err(Failed::Told(ClientError::too_late(patience))));
                };
                time_left = time_left.saturating_sub(begun.elapsed());
                self.send_in(room, asked(), trace, time_left, None)
            }
        };
        let mut answer = sent.answer().await;
        if matches!(answer, Err(NotAnswered::Unsent)) && !self.is_missing() {
            // The stream ended before the request was sent, so retry once on a new stream.
            answer = self.send_in(sent.room, asked(), trace, time_left, None).answer().await;
        }
        let failed = match answer {
            Ok(batched_answer::Result::Failure(failure)) => Failed::Told(ClientError::of_command(failure)),
            Ok(answer) => return Some(Ok(answer)),
            Err(NotAnswered::Unsent) if self.is_missing() => return None,
            Err(NotAnswered::Unsent) => {
                Failed::Unsent(ClientError::unreachable(&self.address, "the stream was closed"))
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
        remind_by: Option<Instant>,
    ) -> Sent {
        let (reply, word) = oneshot::channel();
        let waiting = Waiting { asked, trace: trace.cloned(), timeout, told: Told::new(reply) };
        let mut stream = self.stream.lock().unwrap_or_else(PoisonError::into_inner);
        let refused = match &*stream {
            None => Some(waiting),
            Some(open) => open.requests.add(waiting),
        };
        if let Some(first) = refused {
            *stream = Some(self.open(first));
        }
        if let Some((open, by)) = stream.as_ref().zip(remind_by) {
            open.reminders.remind_by(by);
        }
        Sent { word, room }
    }

    fn is_missing(&self) -> bool {
        self.is_missing.load(Ordering::Relaxed)
    }

    fn open(&self, first: Waiting) -> Open {
        let (unsent, unanswered) = (Arc::<Unsent>::default(), Arc::default());
        unsent.with_all(|waiting| waiting.push_back(first));
        let open = Open { requests: Requests::of(&unsent), reminders: Reminders::new(&unsent, &unanswered) };
        // The task must not capture `self`, so that the stream ends when the connection is dropped.
        let (address, channel) = (self.address.clone(), self.channel.clone());
        let (heard, is_missing) = (self.heard.clone(), self.is_missing.clone());
        tokio::spawn(exchange(address, channel, unsent, unanswered, heard, is_missing));
        open
    }
}

/// Opens a stream, and delivers its answers to the callers until it ends.
async fn exchange(
    address: String,
    channel: Authorized,
    unsent: Arc<Unsent>,
    unanswered: Arc<Unanswered>,
    heard: Arc<Heard>,
    is_missing: Arc<AtomicBool>,
) {
    let messages = outgoing::messages(unsent, unanswered.clone());
    // The response size limit is checked for each answer, not for the whole message.
    let mut client = CommandsClient::new(channel).max_decoding_message_size(usize::MAX);
    let failed = match client.batch(messages).await {
        Ok(answers) => {
            let mut answers = answers.into_inner();
            loop {
                match answers.message().await {
                    Ok(Some(message)) => {
                        heard.again();
                        unanswered.tell(message.answers);
                    }
                    Ok(None) => {
                        let how = "the node closed the stream before responding";
                        break Failed::Lost(ClientError::unreachable(&address, how));
                    }
                    // A node that ends the stream with a reason has answered every request that it started,
                    // so the rest are not lost.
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
