//! Serves `SubmitStream`, a pipeline of commands for one group. Commands are submitted and answered in the
//! order in which they arrive.

use super::{
    ApiError,
    asker::Asker,
    convert, deadline, error_details,
    gate::{Gate, UNREAD_MAX},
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
    BatchedCommand, BatchedOutcome, Batches, Deadline, Destination, NodeHandle, RequestError, AppliedCommand,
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
const WAITING_ANSWERS_MAX: usize = 256;

/// The zero-based offset of a command in its stream, and the command's result.
pub(super) type Outcome = (u64, Result<AppliedCommand, ApiError>);
type Answer = Result<v1::SubmitStreamResponse, Status>;
type Answers = mpsc::Sender<Answer>;
pub(super) type Responses = BoxStream<'static, Answer>;

/// A validated command that is about to be submitted.
pub(super) struct Placed {
    /// The command's zero-based offset in the stream.
    pub(super) place: u64,
    pub(super) command: Command,
    /// The command's timeout, or 0 for the node's default.
    pub(super) timeout_ms: u32,
}

/// Submits the commands of a stream to its group.
pub(super) trait Submit: Send {
    /// Submits commands in order, without waiting. Returns those that are refused immediately: each invalid
    /// command, and all commands from the first that is refused for another reason.
    fn hand_on(&mut self, commands: Vec<Placed>) -> Vec<Outcome>;

    /// Waits until at least one accepted command has a result, and returns the available results.
    /// Cancel-safe.
    fn outcomes(&mut self) -> BoxFuture<'_, Vec<Outcome>>;
}

/// Resolves a group's name to the `Submitter` for that group.
pub(super) type Find =
    Box<dyn FnOnce(GroupName) -> BoxFuture<'static, Result<Box<dyn Submit>, ApiError>> + Send>;

/// Returns a resolver that finds groups on this node, with the permissions of the stream's caller.
pub(super) fn at_node(node: NodeHandle, asker: Asker) -> Find {
    let batches = Batches::new(node.requests.clone()).with_trace(current_trace());
    Box::new(|name| {
        async move {
            let timeout = node.config.current().request_timeout_default;
            let group = node.routing.resolve(&asker.may(name.clone())?, Deadline::after(timeout)).await?.id();
            Ok(Box::new(AtNode { node, asker, name, group, batches }) as Box<dyn Submit>)
        }
        .boxed()
    })
}

struct AtNode {
    node: NodeHandle,
    asker: Asker,
    name: GroupName,
    group: GroupId,
    batches: Batches,
}

impl AtNode {
    /// Checks the caller's permission, and that the group still has its name. A deleted group may still be running.
    fn check_group(&self) -> Result<Destination, ApiError> {
        let known = self.node.routing.resolve_locally(&self.asker.may(self.name.clone())?);
        let not_found = || RequestError::GroupNotFound { name: self.name.to_string() }.into();
        known.filter(|known| known.id() == self.group).ok_or_else(not_found)
    }

    fn counted(&self, outcomes: Vec<BatchedOutcome>) -> Vec<Outcome> {
        let refusals = outcomes.iter().filter_map(|(_, outcome)| outcome.as_ref().err());
        refusals.for_each(|error| self.node.metrics.record_refusal(error.reason()));
        outcomes.into_iter().map(|(place, outcome)| (place, outcome.map_err(ApiError::from))).collect()
    }
}

impl Submit for AtNode {
    fn hand_on(&mut self, commands: Vec<Placed>) -> Vec<Outcome> {
        // Authorize each batch, because the caller's permissions can change while the stream is open.
        let (destination, caller) =
            match self.check_group().and_then(|known| Ok((known, self.asker.identity()?))) {
                Ok(allowed) => allowed,
                Err(error) => {
                    return commands.iter().map(|command| (command.place, Err(error.clone()))).collect();
                }
            };
        let now = Instant::now();
        let batched = commands.into_iter().map(|Placed { place, command, timeout_ms }| {
            let deadline = now + deadline::allowed_ms(timeout_ms, &self.node.config.current());
            let command = command.with_caller(caller.clone());
            BatchedCommand { sequence: place, command, deadline, span: None }
        });
        let mut refused = Vec::new();
        for (group, run) in self.node.routing.runs(&destination, batched.collect()) {
            if refused.iter().any(|(_, outcome)| breaks(outcome)) {
                refused.extend(run.iter().map(|command| (command.sequence, Err(ApiError::BehindFailure))));
            } else {
                let outcomes = self.batches.submit_run(group, run);
                refused.extend(self.counted(outcomes));
            }
        }
        refused
    }

    fn outcomes(&mut self) -> BoxFuture<'_, Vec<Outcome>> {
        async move {
            let outcomes = self.batches.next().await;
            self.counted(outcomes)
        }
        .boxed()
    }
}

/// Serves a stream until the client has closed it and every command is answered, the client disconnects, or
/// the node stops.
pub(super) fn start(
    find: Find,
    in_flight_max: usize,
    gate: &Gate,
    requests: impl Stream<Item = Result<v1::SubmitStreamRequest, Status>> + Send + 'static,
) -> Result<Responses, ApiError> {
    let (inside, gate) = (gate.enter()?, gate.clone());
    let (answers, receiver) = mpsc::channel(WAITING_ANSWERS_MAX);
    tokio::spawn(async move {
        let _inside = inside;
        let closed = answers.clone();
        tokio::select! {
            result = serve(find, in_flight_max, &gate, requests, &answers) => {
                if let Err(status) = result {
                    // If this fails, the client has disconnected or stopped reading.
                    send(&answers, vec![Err(status)], &gate).await;
                }
            }
            // The client disconnected. Commands in flight still run, but their results are dropped.
            () = closed.closed() => {}
        }
    });
    let waiting = stream::unfold(receiver, async |mut receiver| {
        let mut waiting = Vec::new();
        (receiver.recv_many(&mut waiting, WAITING_ANSWERS_MAX).await > 0)
            .then(|| (stream::iter(waiting), receiver))
    });
    Ok(waiting.flatten().boxed())
}

/// Queues responses, and returns whether that succeeded. A client that does not read cannot prevent the
/// stream from ending.
async fn send(answers: &Answers, told: Vec<Answer>, gate: &Gate) -> bool {
    let unread = async {
        gate.closed().await;
        sleep(UNREAD_MAX).await;
    };
    tokio::select! {
        biased;
        room = answers.reserve_many(told.len()) => {
            room.map(|room| room.zip(told).for_each(|(place, answer)| place.send(answer))).is_ok()
        }
        () = unread => false,
    }
}

async fn serve(
    find: Find,
    in_flight_max: usize,
    gate: &Gate,
    requests: impl Stream<Item = Result<v1::SubmitStreamRequest, Status>>,
    answers: &Answers,
) -> Result<(), Status> {
    let mut requests = pin!(requests);
    let first = tokio::select! {
        first = requests.next() => first.transpose()?,
        error = gate.closed() => return Err(error.into()),
    };
    let Some(first) = first else { return Ok(()) };
    let name: GroupName = validate::name("group", &first.group)?;
    let mut pipeline = Pipeline::new(find(name.clone()).await?, name.to_string());
    // The result with which the stream ends after all submitted commands are answered. `None` while more may
    // arrive.
    let mut end: Option<Result<(), Status>> = None;
    let mut came = Some(Some(Ok(first)));
    let mut closed = pin!(gate.closed());
    loop {
        // Take all requests that are ready, so that they enter the log together.
        while let Some(request) = came.take() {
            match request {
                Some(Ok(request)) => pipeline.take(request),
                Some(Err(status)) => {
                    end = Some(Err(error_details::too_large(&status, false).map_or(status, Status::from)));
                }
                None => end = Some(Ok(())),
            }
            if end.is_none() && pipeline.untold.len() < in_flight_max {
                came = requests.next().now_or_never();
            }
        }
        pipeline.hand_on();
        while let Some(told) = pipeline.next_answers() {
            if !send(answers, told, gate).await {
                return Ok(());
            }
        }
        let in_flight = pipeline.untold.len();
        if let Some(end) = end.take_if(|_| in_flight == 0) {
            return end;
        }
        tokio::select! {
            biased;
            outcomes = pipeline.submit.outcomes(), if in_flight > 0 => pipeline.note(outcomes),
            error = &mut closed, if end.is_none() => end = Some(Err(error.into())),
            request = requests.next(), if end.is_none() && in_flight < in_flight_max => came = Some(request),
        }
    }
}

/// Tracks the commands of a stream whose responses have not been sent yet, in stream order.
struct Pipeline {
    submit: Box<dyn Submit>,
    group: String,
    /// The client's sequence number of each command, in stream order, and its result once that is known.
    untold: VecDeque<(u64, Option<Result<AppliedCommand, ApiError>>)>,
    /// The stream offset of the first command in `unanswered`.
    first: u64,
    /// The newest commands, which have not been submitted yet and will form one batch.
    waiting: Vec<Placed>,
    /// Whether a command has failed. Later commands are then not submitted, so that none is applied out of
    /// order.
    broken: bool,
}

impl Pipeline {
    fn new(submit: Box<dyn Submit>, group: String) -> Self {
        Self { submit, group, untold: VecDeque::new(), first: 0, waiting: Vec::new(), broken: false }
    }

    fn take(&mut self, request: v1::SubmitStreamRequest) {
        let v1::SubmitStreamRequest { group, sequence, command, ticket, timeout_ms, idempotency_key, route } =
            request;
        let command = if group.is_empty() || group == self.group {
            validate::command(command, ticket, &idempotency_key, route)
        } else {
            let why = format!(
                "this stream is bound to group {}; open a separate stream for each group",
                self.group
            );
            Err(validate::invalid("group", why))
        };
        // A frozen group or an unfinalized cluster refuses only some kinds of command, so each batch holds
        // one kind. Whether a command follows a failure is known only after the earlier ones are submitted.
        let kind = |command: &Command| (command.has_session(), command.level());
        if command.as_ref().ok().map(kind) != self.waiting.last().map(|last| kind(&last.command)) {
            self.hand_on();
        }
        let place = self.first + self.untold.len() as u64;
        let failure = match command {
            _ if self.broken => Some(ApiError::BehindFailure),
            Ok(command) => {
                self.waiting.push(Placed { place, command, timeout_ms });
                None
            }
            Err(error) => Some(error),
        };
        self.untold.push_back((sequence, failure.map(Err)));
    }

    fn hand_on(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        let mut refused = self.submit.hand_on(mem::take(&mut self.waiting));
        refused.sort_unstable_by_key(|(place, _)| *place);
        for (_, outcome) in refused.iter_mut().skip_while(|(_, outcome)| !breaks(outcome)).skip(1) {
            *outcome = Err(ApiError::BehindFailure);
        }
        self.note(refused);
    }

    fn note(&mut self, outcomes: Vec<Outcome>) {
        for (place, outcome) in outcomes {
            self.broken |= breaks(&outcome);
            let place = place.checked_sub(self.first).and_then(|place| usize::try_from(place).ok());
            if let Some((_, known)) = place.and_then(|place| self.untold.get_mut(place)) {
                *known = Some(outcome);
            }
        }
    }

    /// Removes the leading commands whose results are known, and returns their responses. Returns `None` if
    /// there are none.
    fn next_answers(&mut self) -> Option<Vec<Answer>> {
        let known =
            self.untold.iter().take(WAITING_ANSWERS_MAX).take_while(|(_, outcome)| outcome.is_some()).count();
        self.first += known as u64;
        let mut answers = Vec::with_capacity(known);
        answers.extend(
            self.untold
                .drain(..known)
                .filter_map(|(sequence, outcome)| Some(Ok(response(sequence, outcome?)))),
        );
        (known > 0).then_some(answers)
    }
}

/// Whether this result stops the pipeline, because later commands would otherwise be applied out of order.
fn breaks(outcome: &Result<AppliedCommand, ApiError>) -> bool {
    outcome.as_ref().is_err_and(|error| !error.is_the_requests_own())
}

fn response(sequence: u64, result: Result<AppliedCommand, ApiError>) -> v1::SubmitStreamResponse {
    let result = match result {
        Ok(submitted) => submit_stream_response::Result::Applied(convert::submitted(submitted)),
        Err(error) => submit_stream_response::Result::Failure(error.to_failure()),
    };
    v1::SubmitStreamResponse { sequence, result: Some(result) }
}
