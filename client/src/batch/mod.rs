//! Commands and queries of all callers, together on one stream to a node.
//!
//! Whoever sends waits for a request, lets all callers that are ready go first, and sends what is there.
//! So callers that answers have woken together travel together, and one alone waits for nobody.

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

#[cfg(test)]
impl Waiting {
    /// A command to this group, and what its caller is told.
    fn of_group(group: usize) -> (Self, oneshot::Receiver<Word>) {
        let (reply, word) = oneshot::channel();
        let asked = Asked::Submit(SubmitRequest { group: group.to_string(), ..SubmitRequest::default() });
        (Self { asked, trace: None, timeout: Duration::ZERO, told: Told::new(reply) }, word)
    }
}

/// A request that is on its way.
#[derive(Debug)]
pub(crate) struct Sent {
    word: oneshot::Receiver<Word>,
    room: OwnedSemaphorePermit,
}

impl Sent {
    /// Waits for its answer. None when the caller is to keep its own time first, which may be sooner than it needs to.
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

    /// Has it give this answer, which it has given, once more.
    pub(crate) fn put_back(&mut self, answer: Ending) {
        let reply;
        (reply, self.word) = oneshot::channel();
        // The receiver is still here.
        let _ = reply.send(Word::Answer(answer));
    }
}

/// A stream, as its callers have it.
#[derive(Debug)]
struct Open {
    requests: Requests,
    reminders: Arc<Reminders>,
}

/// The stream to one node. It is opened with the first request, and again once it has ended.
#[derive(Debug)]
pub(crate) struct Batches {
    address: String,
    channel: Authorized,
    stream: Mutex<Option<Open>>,
    heard: Arc<Heard>,
    /// The node has no such method.
    is_missing: Arc<AtomicBool>,
    /// As many requests as the node takes.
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

    /// The node's address.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Sends a request, unless it would have to wait for room, or the node lacks the method. A caller that sets no timer
    /// is [reminded](Sent::answer_unless_reminded) by the time that it gives.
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
            // It met the end of a stream. The next one may be better.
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
        // Without this one, so that the stream ends when nobody has the connection any more.
        let (address, channel) = (self.address.clone(), self.channel.clone());
        let (heard, is_missing) = (self.heard.clone(), self.is_missing.clone());
        tokio::spawn(exchange(address, channel, unsent, unanswered, heard, is_missing));
        open
    }
}

/// Opens a stream, and tells answers until it ends.
async fn exchange(
    address: String,
    channel: Authorized,
    unsent: Arc<Unsent>,
    unanswered: Arc<Unanswered>,
    heard: Arc<Heard>,
    is_missing: Arc<AtomicBool>,
) {
    let messages = outgoing::messages(unsent, unanswered.clone());
    // How much a caller takes is looked at answer by answer.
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
