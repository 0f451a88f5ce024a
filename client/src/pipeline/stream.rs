//! Exchanges a pipeline's commands and responses over one `SubmitStream` call.

use super::pending::{PendingCommand, PendingQueue};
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
const SUCCESS_REPORT_INTERVAL: Duration = Duration::from_millis(1);

/// How a pipeline's stream ended.
#[derive(Debug)]
pub(super) enum StreamEnd {
    /// The pipeline is closed, and every command has a result.
    Done,
    /// The pending commands were certainly not applied, so they can be retried.
    Refused(AttemptError),
    /// A retry is unsafe, because a pending command may have been applied despite the failure. Every command
    /// in flight has received its result.
    Broken,
}

/// A pipeline's stream of commands to one node.
pub(super) struct CommandStream<'a> {
    pub(super) client: &'a Client,
    pub(super) group: &'a str,
    pub(super) address: &'a str,
    pub(super) commands: &'a mut mpsc::UnboundedReceiver<PendingCommand>,
    /// The pending commands. All of them are sent as soon as the stream is open.
    pub(super) queue: &'a mut PendingQueue,
    pub(super) made_progress: &'a mut bool,
}

/// An event that the stream's loop handles.
enum StreamEvent {
    Command(Option<PendingCommand>),
    Response(SubmitStreamResponse),
    /// The stream ended, with the error if there was one.
    Closed(Option<AttemptError>),
}

/// Sends commands on the request side of a stream.
struct CommandSender {
    outgoing: mpsc::UnboundedSender<SubmitStreamRequest>,
    /// The group's name. Empty after the first command, because only that one carries it.
    group: String,
    timeout_ms: u32,
}

impl CommandSender {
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
    pub(super) async fn run(mut self, route: &Route<'_>) -> StreamEnd {
        let (sender, outgoing) = mpsc::unbounded_channel();
        let mut sender = CommandSender::new(sender, self.group, self.client.config().deadline);
        for (sequence, command) in self.queue.iter_with_sequence() {
            sender.send(sequence, command.clone());
        }
        let responses = match self.open(outgoing).await {
            Ok(responses) => responses,
            Err(AttemptError::Lost(error)) => {
                self.invalidate_node();
                self.queue.fail_all(&ClientError::response_lost(&error.message));
                return StreamEnd::Broken;
            }
            Err(refused) => return StreamEnd::Refused(refused),
        };
        let end = self.exchange(sender, responses, route).await;
        // The stream may have ended together with its last responses, before their permits were released.
        self.queue.release_permits();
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
            Ok(Ok(responses)) => Ok(responses.into_inner()),
            Ok(Err(status)) => Err(AttemptError::from_status(self.address, &status)),
            Err(_) => Err(AttemptError::Lost(ClientError::timed_out(config.deadline))),
        }
    }

    async fn exchange(
        &mut self,
        sender: CommandSender,
        mut responses: Streaming<SubmitStreamResponse>,
        route: &Route<'_>,
    ) -> StreamEnd {
        let mut sender = Some(sender);
        // The results of the first failed command and of all later commands.
        let mut held_results: Vec<Result<Submitted, ClientError>> = Vec::new();
        // When the pending commands last made progress. Enqueuing another command does not count as progress.
        let mut last_progress = Instant::now();
        let mut stall_timer = pin!(sleep_until(last_progress));
        // When a successful response was last reported to `route`.
        let mut last_report = None::<Instant>;
        loop {
            let event =
                self.next_event(&mut responses, sender.is_some(), last_progress, stall_timer.as_mut()).await;
            if self.queue.is_empty() || matches!(event, StreamEvent::Response(_)) {
                last_progress = Instant::now();
            }
            match event {
                StreamEvent::Command(Some(pending)) => {
                    let command = pending.command.clone();
                    let sequence = self.queue.push(pending);
                    if let Some(sender) = &mut sender {
                        sender.send(sequence, command);
                    }
                }
                // Half-close the stream: the node answers the remaining commands, and then ends it.
                StreamEvent::Command(None) => sender = None,
                StreamEvent::Response(response) => {
                    let offset = u64::try_from(held_results.len()).unwrap_or(u64::MAX);
                    if response.sequence != self.queue.first_sequence() + offset || self.queue.is_empty() {
                        let error = ClientError::response_lost("the node answered commands out of order");
                        return self.abort(held_results, &error);
                    }
                    let result = decode_result(response);
                    if held_results.is_empty() && stream_continues_after(&result) {
                        if result.is_ok()
                            && last_report.is_none_or(|last_report| {
                                last_progress - last_report >= SUCCESS_REPORT_INTERVAL
                            })
                        {
                            (*self.made_progress, last_report) = (true, Some(last_progress));
                            route.on_success(self.address, true);
                        }
                        self.queue.complete_first_holding_permits(result);
                    } else {
                        held_results.push(result);
                        sender = None;
                    }
                }
                StreamEvent::Closed(close_error) => return self.handle_close(held_results, close_error),
            }
        }
    }

    async fn next_event(
        &mut self,
        responses: &mut Streaming<SubmitStreamResponse>,
        accepts_commands: bool,
        last_progress: Instant,
        mut stall_timer: Pin<&mut Sleep>,
    ) -> StreamEvent {
        let timeout = self.client.config().deadline;
        // Pending commands must make progress, but an idle stream may stay silent.
        let is_idle = self.queue.is_empty() && accepts_commands;
        let stalled = async {
            if is_idle {
                std::future::pending::<()>().await;
            }
            // Reset the timer only after it fires, rather than for each response.
            loop {
                stall_timer.as_mut().await;
                let time_left = timeout.saturating_sub(last_progress.elapsed());
                if time_left.is_zero() {
                    return;
                }
                stall_timer.set(sleep(time_left));
            }
        };
        // The select is biased, so this is polled only after all received responses have been delivered.
        let command = async {
            self.queue.release_permits();
            if accepts_commands { self.commands.recv().await } else { std::future::pending().await }
        };
        tokio::select! {
            biased;
            response = responses.message() => match response {
                Ok(Some(response)) => StreamEvent::Response(response),
                Ok(None) => StreamEvent::Closed(None),
                Err(status) => StreamEvent::Closed(Some(AttemptError::from_status(self.address, &status))),
            },
            command = command => StreamEvent::Command(command),
            () = stalled => StreamEvent::Closed(Some(AttemptError::Lost(ClientError::timed_out(timeout)))),
        }
    }

    fn handle_close(
        &mut self,
        held_results: Vec<Result<Submitted, ClientError>>,
        close_error: Option<AttemptError>,
    ) -> StreamEnd {
        let answered_count = u64::try_from(held_results.len()).unwrap_or(u64::MAX);
        let has_unanswered =
            self.queue.iter_with_sequence().count() > usize::try_from(answered_count).unwrap_or(usize::MAX);
        let rest_refused = match &close_error {
            // A node that ends a stream with an error has already answered every command that it proposed.
            Some(AttemptError::Reported(error)) => !error.outcome_unknown(),
            Some(AttemptError::Unsent(_)) => true,
            Some(AttemptError::Lost(_)) | None => false,
        };
        let none_applied =
            held_results.iter().all(|result| result.as_ref().is_err_and(|error| !error.outcome_unknown()));
        if has_unanswered && !rest_refused || !none_applied {
            let message = close_error.map_or_else(
                || "the node closed the stream before responding".to_owned(),
                |close_error| close_error.into_error().message,
            );
            return self.abort(held_results, &ClientError::response_lost(&message));
        }
        match (held_results.into_iter().next(), close_error) {
            (Some(Err(error)), _) => StreamEnd::Refused(AttemptError::Reported(error)),
            (_, Some(AttemptError::Reported(error))) => StreamEnd::Refused(AttemptError::Reported(error)),
            // No command was in flight.
            (_, Some(AttemptError::Lost(error) | AttemptError::Unsent(error))) => {
                StreamEnd::Refused(AttemptError::Unsent(error))
            }
            (_, None) if self.commands.is_closed() && self.commands.is_empty() => StreamEnd::Done,
            (_, None) => StreamEnd::Refused(AttemptError::Unsent(ClientError::unreachable(
                self.address,
                "the node closed the command stream",
            ))),
        }
    }

    /// Drops the cached connection and leader, so that a new pipeline rediscovers the leader. Call this
    /// before delivering results: a caller may start a new pipeline immediately, and commands sent on the
    /// dying connection would also have an unknown outcome.
    fn invalidate_node(&self) {
        self.client.connections().evict_any(self.address);
        self.client.leaders().invalidate(self.group, self.address);
    }

    /// Completes every command in flight: with its result if that is known, and otherwise with the error
    /// `unknown`.
    fn abort(
        &mut self,
        held_results: Vec<Result<Submitted, ClientError>>,
        unknown: &ClientError,
    ) -> StreamEnd {
        self.invalidate_node();
        for result in held_results {
            self.queue.complete_first(result);
        }
        self.queue.fail_all(unknown);
        StreamEnd::Broken
    }
}

fn decode_result(response: SubmitStreamResponse) -> Result<Submitted, ClientError> {
    match response.result {
        Some(submit_stream_response::Result::Applied(applied)) => applied.try_into(),
        Some(submit_stream_response::Result::Failure(failure)) => Err(ClientError::from_failure(failure)),
        None => Err(ClientError::response_lost(
            "the node's response has no result that this client version recognizes",
        )),
    }
}

/// Returns whether a node still processes the stream's later commands after this result.
pub(super) fn stream_continues_after(result: &Result<Submitted, ClientError>) -> bool {
    result.as_ref().err().is_none_or(|error| error.code == Code::InvalidArgument)
}
