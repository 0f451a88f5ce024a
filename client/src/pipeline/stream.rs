//! Exchanges a pipeline's commands and responses over one `SubmitStream` call.

use super::waiting::{Queue, Waiting};
use crate::{Client, ClientError, Submitted, attempt::Attempt, attempt_error::AttemptError, retry::Route};
use bytes::Bytes;
use quorate_proto::v1::{SubmitStreamRequest, SubmitStreamResponse, submit_stream_response};
use std::{
    mem,
    pin::{Pin, pin},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, Sleep, sleep, sleep_until},
};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Streaming};

/// The minimum interval between two updates of the node's last contact and the leader cache. Responses within
/// it skip the update.
const TOLD_WITHIN: Duration = Duration::from_millis(1);

/// How a pipeline's stream ended.
#[derive(Debug)]
pub(super) enum End {
    /// The pipeline is closed, and every command has a result.
    Done,
    /// The pending commands were certainly not applied, so they can be retried.
    Refused(AttemptError),
    /// A command may have been applied after a failure, so a retry is unsafe. Every command in flight has
    /// received its result.
    Broken,
}

/// A pipeline's stream of commands to one node.
pub(super) struct CommandStream<'a> {
    pub(super) client: &'a Client,
    pub(super) group: &'a str,
    pub(super) address: &'a str,
    pub(super) commands: &'a mut mpsc::UnboundedReceiver<Waiting>,
    /// The pending commands. All of them are sent as soon as the stream is open.
    pub(super) queue: &'a mut Queue,
    pub(super) progress: &'a mut bool,
}

/// An event that the stream's loop handles.
enum Came {
    Command(Option<Waiting>),
    Answer(SubmitStreamResponse),
    /// The stream ended, with the error if there was one.
    End(Option<AttemptError>),
}

/// Sends commands on the request side of a stream.
struct Frames {
    outgoing: mpsc::UnboundedSender<SubmitStreamRequest>,
    /// The group's name. Empty after the first command, because only that one carries it.
    group: String,
    timeout_ms: u32,
}

impl Frames {
    fn new(outgoing: mpsc::UnboundedSender<SubmitStreamRequest>, group: &str, deadline: Duration) -> Self {
        let timeout_ms = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX).max(1);
        Self { outgoing, group: group.to_owned(), timeout_ms }
    }

    fn send(&mut self, sequence: u64, command: Bytes) {
        let (group, timeout_ms) = (mem::take(&mut self.group), self.timeout_ms);
        // If the stream is closed, its response side reports the error.
        let _ = self.outgoing.send(SubmitStreamRequest {
            group,
            sequence,
            command,
            timeout_ms,
            ..SubmitStreamRequest::default()
        });
    }
}

impl CommandStream<'_> {
    pub(super) async fn run(mut self, route: &Route<'_>) -> End {
        let (frames, outgoing) = mpsc::unbounded_channel();
        let mut frames = Frames::new(frames, self.group, self.client.config().deadline);
        for (number, command) in self.queue.numbered() {
            frames.send(number, command.clone());
        }
        let answers = match self.open(outgoing).await {
            Ok(answers) => answers,
            Err(AttemptError::Lost(error)) => {
                self.forget_node();
                self.queue.tell_all(&ClientError::response_lost(&error.message));
                return End::Broken;
            }
            Err(refused) => return End::Refused(refused),
        };
        let end = self.exchange(frames, answers, route).await;
        // The stream may have ended together with its last responses, before their permits were released.
        self.queue.free_room();
        end
    }

    async fn open(
        &self,
        outgoing: mpsc::UnboundedReceiver<SubmitStreamRequest>,
    ) -> Result<Streaming<SubmitStreamResponse>, AttemptError> {
        let config = self.client.config();
        let connected = self.client.connect_to(self.address, config.deadline).await;
        let attempt = Attempt::new(connected.map_err(AttemptError::Unsent)?, config.deadline, self.client);
        // The call has no deadline, because the stream lives as long as the pipeline.
        let mut commands = attempt.commands();
        let opening = commands.submit_stream(attempt.stream(UnboundedReceiverStream::new(outgoing)));
        match tokio::time::timeout(config.deadline, opening).await {
            Ok(Ok(answers)) => Ok(answers.into_inner()),
            Ok(Err(status)) => Err(AttemptError::from_status(self.address, &status)),
            Err(_) => Err(AttemptError::Lost(ClientError::timed_out(config.deadline))),
        }
    }

    async fn exchange(
        &mut self,
        frames: Frames,
        mut answers: Streaming<SubmitStreamResponse>,
        route: &Route<'_>,
    ) -> End {
        let mut frames = Some(frames);
        // The results of the first failed command and of all later commands.
        let mut failed: Vec<Result<Submitted, ClientError>> = Vec::new();
        // When the pending commands last made progress. Enqueuing another command does not count as progress.
        let mut since = Instant::now();
        let mut alarm = pin!(sleep_until(since));
        // When a successful response was last reported to `route`.
        let mut told = None::<Instant>;
        loop {
            let came = self.next(&mut answers, frames.is_some(), since, alarm.as_mut()).await;
            if self.queue.is_empty() || matches!(came, Came::Answer(_)) {
                since = Instant::now();
            }
            match came {
                Came::Command(Some(waiting)) => {
                    let command = waiting.command.clone();
                    let number = self.queue.push(waiting);
                    if let Some(frames) = &mut frames {
                        frames.send(number, command);
                    }
                }
                // Half-close the stream: the node answers the remaining commands, and then ends it.
                Came::Command(None) => frames = None,
                Came::Answer(answer) => {
                    let behind = u64::try_from(failed.len()).unwrap_or(u64::MAX);
                    if answer.sequence != self.queue.first() + behind || self.queue.is_empty() {
                        let error = ClientError::response_lost("the node answered commands out of order");
                        return self.broken(failed, &error);
                    }
                    let result = result_of(answer);
                    if failed.is_empty() && goes_on_behind(&result) {
                        if result.is_ok() && told.is_none_or(|told| since - told >= TOLD_WITHIN) {
                            (*self.progress, told) = (true, Some(since));
                            route.on_success(self.address, true);
                        }
                        self.queue.tell_first_keeping_room(result);
                    } else {
                        failed.push(result);
                        frames = None;
                    }
                }
                Came::End(ended) => return self.ended(failed, ended),
            }
        }
    }

    async fn next(
        &mut self,
        answers: &mut Streaming<SubmitStreamResponse>,
        takes_commands: bool,
        since: Instant,
        mut alarm: Pin<&mut Sleep>,
    ) -> Came {
        let waited = self.client.config().deadline;
        // Pending commands must make progress, but an idle stream may stay silent.
        let may_stay_silent = self.queue.is_empty() && takes_commands;
        let stalled = async {
            if may_stay_silent {
                std::future::pending::<()>().await;
            }
            // Reset the timer only after it fires, rather than for each response.
            loop {
                alarm.as_mut().await;
                let left = waited.saturating_sub(since.elapsed());
                if left.is_zero() {
                    return;
                }
                alarm.set(sleep(left));
            }
        };
        // The select is biased, so this is polled only after all received responses have been delivered.
        let command = async {
            self.queue.free_room();
            if takes_commands { self.commands.recv().await } else { std::future::pending().await }
        };
        tokio::select! {
            biased;
            answer = answers.message() => match answer {
                Ok(Some(answer)) => Came::Answer(answer),
                Ok(None) => Came::End(None),
                Err(status) => Came::End(Some(AttemptError::from_status(self.address, &status))),
            },
            command = command => Came::Command(command),
            () = stalled => Came::End(Some(AttemptError::Lost(ClientError::timed_out(waited)))),
        }
    }

    fn ended(&mut self, failed: Vec<Result<Submitted, ClientError>>, ended: Option<AttemptError>) -> End {
        let told = u64::try_from(failed.len()).unwrap_or(u64::MAX);
        let unanswered = self.queue.numbered().count() > usize::try_from(told).unwrap_or(usize::MAX);
        let rest_refused = match &ended {
            // A node that ends a stream with an error has already answered every command that it proposed.
            Some(AttemptError::Reported(error)) => !error.outcome_unknown(),
            Some(AttemptError::Unsent(_)) => true,
            Some(AttemptError::Lost(_)) | None => false,
        };
        let none_applied =
            failed.iter().all(|result| result.as_ref().is_err_and(|error| !error.outcome_unknown()));
        if unanswered && !rest_refused || !none_applied {
            let how = ended.map_or_else(
                || "the node closed the stream before responding".to_owned(),
                |ended| ended.into_error().message,
            );
            return self.broken(failed, &ClientError::response_lost(&how));
        }
        match (failed.into_iter().next(), ended) {
            (Some(Err(error)), _) => End::Refused(AttemptError::Reported(error)),
            (_, Some(AttemptError::Reported(error))) => End::Refused(AttemptError::Reported(error)),
            // No command was in flight.
            (_, Some(AttemptError::Lost(error) | AttemptError::Unsent(error))) => End::Refused(AttemptError::Unsent(error)),
            (_, None) if self.commands.is_closed() && self.commands.is_empty() => End::Done,
            (_, None) => End::Refused(AttemptError::Unsent(ClientError::unreachable(
                self.address,
                "the node closed the command stream",
            ))),
        }
    }

    /// Drops the cached connection and leader, so that a new pipeline rediscovers the leader. Call this
    /// before delivering results: a caller may start a new pipeline immediately, and commands sent on the
    /// dying connection would also have an unknown outcome.
    fn forget_node(&self) {
        self.client.connections().evict_any(self.address);
        self.client.leaders().forget(self.group, self.address);
    }

    /// Completes every command in flight: with its result if that is known, and otherwise with the error
    /// `unknown`.
    fn broken(&mut self, failed: Vec<Result<Submitted, ClientError>>, unknown: &ClientError) -> End {
        self.forget_node();
        for result in failed {
            self.queue.tell_first(result);
        }
        self.queue.tell_all(unknown);
        End::Broken
    }
}

fn result_of(answer: SubmitStreamResponse) -> Result<Submitted, ClientError> {
    match answer.result {
        Some(submit_stream_response::Result::Applied(applied)) => applied.try_into(),
        Some(submit_stream_response::Result::Failure(failure)) => Err(ClientError::from_failure(failure)),
        None => {
            Err(ClientError::response_lost("the node's response has no result that this client version recognizes"))
        }
    }
}

/// Returns whether a node continues with later commands after this result.
pub(super) fn goes_on_behind(result: &Result<Submitted, ClientError>) -> bool {
    result.as_ref().err().is_none_or(|error| error.code == Code::InvalidArgument)
}
