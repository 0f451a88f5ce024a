//! Serves `SubmitStream`, a pipeline of commands for one group. Commands are submitted and answered in the
//! order in which they arrive.

use super::{
    ApiError,
    auth::AuthContext,
    convert, deadline, error_details,
    gate::{FINAL_SEND_TIMEOUT, ShutdownGate},
    validate,
};
use futures::{
    FutureExt, Stream, StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use quorate_consensus::Command;
use quorate_proto::v1::{self, submit_stream_response};
use quorate_runtime::{
    AppliedCommand, BatchedCommand, BatchedOutcome, Batches, Deadline, Destination, NodeHandle, RequestError,
    current_trace,
};
use quorate_types::{GroupId, GroupName};
use std::{collections::VecDeque, mem, pin::pin};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tonic::Status;

/// The maximum number of responses that are queued for the client's connection, which takes them all in one
/// batch.
const QUEUED_RESPONSES_MAX: usize = 256;

/// The zero-based offset of a command in its stream, and the command's result.
pub(super) type Outcome = (u64, Result<AppliedCommand, ApiError>);
type ResponseResult = Result<v1::SubmitStreamResponse, Status>;
type ResponseSender = mpsc::Sender<ResponseResult>;
pub(super) type Responses = BoxStream<'static, ResponseResult>;

/// A validated command that is about to be submitted.
pub(super) struct StreamCommand {
    /// The command's zero-based offset in the stream.
    pub(super) offset: u64,
    pub(super) command: Command,
    /// The command's timeout, or 0 for the node's default.
    pub(super) timeout_ms: u32,
}

/// Submits the commands of a stream to its group.
pub(super) trait Submitter: Send {
    /// Submits commands in order, without waiting. Returns those that are refused immediately: each invalid
    /// command, and all commands from the first that is refused for another reason.
    fn submit_batch(&mut self, commands: Vec<StreamCommand>) -> Vec<Outcome>;

    /// Waits until at least one accepted command has a result, and returns the available results.
    /// Cancel-safe.
    fn outcomes(&mut self) -> BoxFuture<'_, Vec<Outcome>>;
}

/// Resolves a group's name to the `Submitter` for that group.
pub(super) type GroupResolver =
    Box<dyn FnOnce(GroupName) -> BoxFuture<'static, Result<Box<dyn Submitter>, ApiError>> + Send>;

/// Returns a resolver that finds groups on this node, with the permissions of the stream's caller.
pub(super) fn node_resolver(node: NodeHandle, auth: AuthContext) -> GroupResolver {
    let batches = Batches::new(node.requests.clone()).with_trace(current_trace());
    Box::new(|name| {
        async move {
            let timeout = node.config.current().request_timeout_default;
            let group =
                node.routing.resolve(&auth.authorize(name.clone())?, Deadline::after(timeout)).await?.id();
            Ok(Box::new(NodeSubmitter { node, auth, name, group, batches }) as Box<dyn Submitter>)
        }
        .boxed()
    })
}

struct NodeSubmitter {
    node: NodeHandle,
    auth: AuthContext,
    name: GroupName,
    group: GroupId,
    batches: Batches,
}

impl NodeSubmitter {
    /// Checks the caller's permission, and that the group still has its name. A deleted group may still be running.
    fn check_group(&self) -> Result<Destination, ApiError> {
        let known = self.node.routing.resolve_locally(&self.auth.authorize(self.name.clone())?);
        let not_found = || RequestError::GroupNotFound { name: self.name.to_string() }.into();
        known.filter(|known| known.id() == self.group).ok_or_else(not_found)
    }
}

fn with_api_errors(outcomes: Vec<BatchedOutcome>) -> Vec<Outcome> {
    outcomes.into_iter().map(|(offset, outcome)| (offset, outcome.map_err(ApiError::from))).collect()
}

impl Submitter for NodeSubmitter {
    fn submit_batch(&mut self, commands: Vec<StreamCommand>) -> Vec<Outcome> {
        // Authorize each batch, because the caller's permissions can change while the stream is open.
        let (destination, caller) =
            match self.check_group().and_then(|known| Ok((known, self.auth.identity()?))) {
                Ok(allowed) => allowed,
                Err(error) => {
                    return commands.iter().map(|command| (command.offset, Err(error.clone()))).collect();
                }
            };
        let now = Instant::now();
        let batched = commands.into_iter().map(|StreamCommand { offset, command, timeout_ms }| {
            let deadline = now + deadline::timeout_from_ms(timeout_ms, &self.node.config.current());
            let command = command.with_caller(caller.clone());
            BatchedCommand { sequence: offset, command, deadline, span: None }
        });
        let mut refused = Vec::new();
        for (group, run) in self.node.routing.runs(&destination, batched.collect()) {
            if refused.iter().any(|(_, outcome)| stops_pipeline(outcome)) {
                refused.extend(
                    run.iter().map(|command| (command.sequence, Err(ApiError::EarlierCommandFailed))),
                );
            } else {
                let outcomes = self.batches.submit_run(group, run);
                refused.extend(with_api_errors(outcomes));
            }
        }
        refused
    }

    fn outcomes(&mut self) -> BoxFuture<'_, Vec<Outcome>> {
        async move { with_api_errors(self.batches.next().await) }.boxed()
    }
}

/// Serves a stream until the client has closed it and every command is answered, the client disconnects, or
/// the node stops.
pub(super) fn start(
    resolve: GroupResolver,
    in_flight_max: usize,
    gate: &ShutdownGate,
    requests: impl Stream<Item = Result<v1::SubmitStreamRequest, Status>> + Send + 'static,
) -> Result<Responses, ApiError> {
    let (in_flight, gate) = (gate.enter()?, gate.clone());
    let (answers, receiver) = mpsc::channel(QUEUED_RESPONSES_MAX);
    tokio::spawn(async move {
        let _in_flight = in_flight;
        let closed = answers.clone();
        tokio::select! {
            result = serve(resolve, in_flight_max, &gate, requests, &answers) => {
                if let Err(status) = result {
                    // If this fails, the client has disconnected or stopped reading.
                    send(&answers, vec![Err(status)], &gate).await;
                }
            }
            // The client disconnected. Commands in flight still run, but their results are dropped.
            () = closed.closed() => {}
        }
    });
    let queued = stream::unfold(receiver, async |mut receiver| {
        let mut queued = Vec::new();
        (receiver.recv_many(&mut queued, QUEUED_RESPONSES_MAX).await > 0)
            .then(|| (stream::iter(queued), receiver))
    });
    Ok(queued.flatten().boxed())
}

/// Queues responses, and returns whether that succeeded. A client that does not read cannot prevent the
/// stream from ending.
async fn send(answers: &ResponseSender, responses: Vec<ResponseResult>, gate: &ShutdownGate) -> bool {
    let timed_out = async {
        gate.closed().await;
        sleep(FINAL_SEND_TIMEOUT).await;
    };
    tokio::select! {
        biased;
        permits = answers.reserve_many(responses.len()) => {
            permits.map(|permits| permits.zip(responses).for_each(|(permit, answer)| permit.send(answer))).is_ok()
        }
        () = timed_out => false,
    }
}

async fn serve(
    resolve: GroupResolver,
    in_flight_max: usize,
    gate: &ShutdownGate,
    requests: impl Stream<Item = Result<v1::SubmitStreamRequest, Status>>,
    answers: &ResponseSender,
) -> Result<(), Status> {
    let mut requests = pin!(requests);
    let first = tokio::select! {
        first = requests.next() => first.transpose()?,
        error = gate.closed() => return Err(error.into()),
    };
    let Some(first) = first else { return Ok(()) };
    let name: GroupName = validate::name("group", &first.group)?;
    let mut pipeline = Pipeline::new(resolve(name.clone()).await?, name.to_string());
    // The result with which the stream ends after all submitted commands are answered. `None` while more may
    // arrive.
    let mut end: Option<Result<(), Status>> = None;
    let mut received = Some(Some(Ok(first)));
    let mut closed = pin!(gate.closed());
    loop {
        // Take all requests that are ready, so that they enter the log together.
        while let Some(request) = received.take() {
            match request {
                Some(Ok(request)) => pipeline.accept(request),
                Some(Err(status)) => {
                    end = Some(Err(error_details::too_large(&status, false).map_or(status, Status::from)));
                }
                None => end = Some(Ok(())),
            }
            if end.is_none() && pipeline.unanswered.len() < in_flight_max {
                received = requests.next().now_or_never();
            }
        }
        pipeline.flush();
        while let Some(responses) = pipeline.pop_responses() {
            if !send(answers, responses, gate).await {
                return Ok(());
            }
        }
        let in_flight = pipeline.unanswered.len();
        if let Some(end) = end.take_if(|_| in_flight == 0) {
            return end;
        }
        tokio::select! {
            biased;
            outcomes = pipeline.submitter.outcomes(), if in_flight > 0 => pipeline.record_outcomes(outcomes),
            error = &mut closed, if end.is_none() => end = Some(Err(error.into())),
            request = requests.next(), if end.is_none() && in_flight < in_flight_max => received = Some(request),
        }
    }
}

/// Tracks the commands of a stream whose responses have not been sent yet, in stream order.
struct Pipeline {
    submitter: Box<dyn Submitter>,
    group: String,
    /// The client's sequence number of each command, in stream order, and its result once that is known.
    unanswered: VecDeque<(u64, Option<Result<AppliedCommand, ApiError>>)>,
    /// The stream offset of the first command in `unanswered`.
    first_offset: u64,
    /// The newest commands, which have not been submitted yet and will form one batch.
    unsubmitted: Vec<StreamCommand>,
    /// Whether a command has failed. Later commands are then not submitted, so that none is applied out of
    /// order.
    has_failed: bool,
}

impl Pipeline {
    fn new(submitter: Box<dyn Submitter>, group: String) -> Self {
        Self {
            submitter,
            group,
            unanswered: VecDeque::new(),
            first_offset: 0,
            unsubmitted: Vec::new(),
            has_failed: false,
        }
    }

    fn accept(&mut self, request: v1::SubmitStreamRequest) {
        let v1::SubmitStreamRequest { group, sequence, command, ticket, timeout_ms, idempotency_key, route } =
            request;
        let command = if group.is_empty() || group == self.group {
            validate::command(command, ticket, &idempotency_key, route)
        } else {
            let detail = format!(
                "this stream is bound to group {}; open a separate stream for each group",
                self.group
            );
            Err(validate::invalid("group", detail))
        };
        // Each batch holds one kind of command, because only some kinds are refused by a group that is frozen
        // after repeated traps, or by a cluster whose upgrade is not finalized. Submit the earlier commands
        // first, to learn whether one of them fails and so blocks this one.
        let kind = |command: &Command| (command.has_session(), command.level());
        if command.as_ref().ok().map(kind) != self.unsubmitted.last().map(|last| kind(&last.command)) {
            self.flush();
        }
        let offset = self.first_offset + self.unanswered.len() as u64;
        let failure = match command {
            _ if self.has_failed => Some(ApiError::EarlierCommandFailed),
            Ok(command) => {
                self.unsubmitted.push(StreamCommand { offset, command, timeout_ms });
                None
            }
            Err(error) => Some(error),
        };
        self.unanswered.push_back((sequence, failure.map(Err)));
    }

    fn flush(&mut self) {
        if self.unsubmitted.is_empty() {
            return;
        }
        let mut refused = self.submitter.submit_batch(mem::take(&mut self.unsubmitted));
        refused.sort_unstable_by_key(|(offset, _)| *offset);
        for (_, outcome) in refused.iter_mut().skip_while(|(_, outcome)| !stops_pipeline(outcome)).skip(1) {
            *outcome = Err(ApiError::EarlierCommandFailed);
        }
        self.record_outcomes(refused);
    }

    fn record_outcomes(&mut self, outcomes: Vec<Outcome>) {
        for (offset, outcome) in outcomes {
            self.has_failed |= stops_pipeline(&outcome);
            let offset =
                offset.checked_sub(self.first_offset).and_then(|offset| usize::try_from(offset).ok());
            if let Some((_, slot)) = offset.and_then(|offset| self.unanswered.get_mut(offset)) {
                *slot = Some(outcome);
            }
        }
    }

    /// Removes the leading commands whose results are known, and returns their responses. Returns `None` if
    /// there are none.
    fn pop_responses(&mut self) -> Option<Vec<ResponseResult>> {
        let ready = self
            .unanswered
            .iter()
            .take(QUEUED_RESPONSES_MAX)
            .take_while(|(_, outcome)| outcome.is_some())
            .count();
        self.first_offset += ready as u64;
        let mut answers = Vec::with_capacity(ready);
        answers.extend(
            self.unanswered
                .drain(..ready)
                .filter_map(|(sequence, outcome)| Some(Ok(response(sequence, outcome?)))),
        );
        (ready > 0).then_some(answers)
    }
}

/// Whether this result stops the pipeline, because later commands would otherwise be applied out of order.
fn stops_pipeline(outcome: &Result<AppliedCommand, ApiError>) -> bool {
    outcome.as_ref().is_err_and(|error| !error.is_invalid_request())
}

fn response(sequence: u64, result: Result<AppliedCommand, ApiError>) -> v1::SubmitStreamResponse {
    let result = match result {
        Ok(submitted) => submit_stream_response::Result::Applied(convert::submitted(submitted)),
        Err(error) => submit_stream_response::Result::Failure(error.to_failure()),
    };
    v1::SubmitStreamResponse { sequence, result: Some(result) }
}
