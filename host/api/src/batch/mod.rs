//! Serves the `Batch` stream, which multiplexes the commands and queries of many callers.
//!
//! The commands of one message enter the log together, and the answers of one entry are returned together.
//! The stream spawns no task: it reads further requests only while the client consumes responses, which
//! provides backpressure.

mod answers;
mod queries;

use super::{ApiError, api::Api, auth::AuthContext, deadline, error_details, error_metrics, validate};
use answers::{AnswerQueue, command_answer, failure_answer};
use futures::{
    FutureExt, StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream, FuturesUnordered},
};
use queries::{Completion, QUERY_BATCH_MAX, QueryBatch};
use quorate_catalog::{Action, Allowed};
use quorate_proto::{
    batch::{GROUPS_MAX, UNANSWERED_BYTES_MAX, UNANSWERED_MAX},
    v1,
};
use quorate_runtime::{
    BatchedCommand, Batches, Deadline, NodeHandle, RequestError, Span, in_trace, on_behalf_of,
};
use quorate_types::{GroupName, Route, TraceContext};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tonic::{Status, Streaming};

pub(super) type Responses = BoxStream<'static, Result<v1::BatchResponse, Status>>;

/// Serves a stream until the client has closed it and every request is answered, the client disconnects or
/// loses its permission, or the node stops.
pub(super) fn serve(
    api: &Api,
    auth: AuthContext,
    requests: Streaming<v1::BatchRequest>,
) -> Result<Responses, ApiError> {
    let (in_flight, gate) = (api.gate.enter()?, api.gate.with_revocation(auth.revoked()));
    let stream = BatchStream {
        node: api.node.clone(),
        auth,
        requests,
        groups: BTreeMap::new(),
        batches: Batches::new(api.node.requests.clone()),
        unbatched: FuturesUnordered::new(),
        unbatched_count: 0,
        answers: AnswerQueue::default(),
        stopping: async move { gate.closed().await }.boxed(),
        is_reading: true,
        final_error: None,
        _in_flight: in_flight,
    };
    let next = async |mut stream: BatchStream| stream.next().await.map(|response| (response, stream));
    Ok(stream::unfold(stream, next).boxed())
}

struct BatchStream {
    node: NodeHandle,
    auth: AuthContext,
    requests: Streaming<v1::BatchRequest>,
    /// The group name for each number that the client has defined, or the error if the name is invalid.
    groups: BTreeMap<u32, Result<GroupName, ApiError>>,
    batches: Batches,
    /// Requests that bypass `batches`: queries, and commands that must wait for a catalog refresh.
    unbatched: FuturesUnordered<BoxFuture<'static, Completion>>,
    /// The number of unanswered requests in `unbatched`. One future can cover several queries.
    unbatched_count: usize,
    answers: AnswerQueue,
    stopping: BoxFuture<'static, ApiError>,
    /// Whether the stream still accepts requests.
    is_reading: bool,
    /// The error with which the stream ends, after every accepted request is answered.
    final_error: Option<Status>,
    _in_flight: TaskTrackerToken,
}

impl BatchStream {
    async fn next(&mut self) -> Option<Result<v1::BatchResponse, Status>> {
        loop {
            if let Some(response) = self.answers.pop_message() {
                error_metrics::count_batch(&self.node, &response);
                return Some(Ok(response));
            }
            let is_answered = self.batches.unanswered() == 0 && self.unbatched.is_empty();
            if is_answered && !self.is_reading {
                return self.final_error.take().map(Err);
            }
            tokio::select! {
                biased;
                outcomes = self.batches.next(), if self.batches.unanswered() > 0 => {
                    let answers = outcomes.into_iter();
                    self.answers.extend(answers.map(|(sequence, outcome)| {
                        command_answer(sequence, outcome.map_err(ApiError::from))
                    }));
                }
                Some(completion) = self.unbatched.next(), if !self.unbatched.is_empty() => {
                    self.complete(completion);
                    // Collect the other ready results, so that they share one message.
                    while let Some(Some(completion)) = self.unbatched.next().now_or_never() {
                        self.complete(completion);
                    }
                }
                error = &mut self.stopping, if self.is_reading => {
                    self.is_reading = false;
                    self.final_error = Some(error.into());
                }
                request = self.requests.next(), if self.is_reading => match request {
                    Some(Ok(request)) => self.accept(request),
                    Some(Err(status)) => {
                        self.is_reading = false;
                        self.final_error = Some(error_details::too_large(&status, false).map_or(status, Status::from));
                    }
                    None => self.is_reading = false,
                },
            }
        }
    }

    fn complete(&mut self, Completion { answers, remaining }: Completion) {
        self.unbatched_count -= answers.len();
        self.answers.extend(answers);
        self.unbatched.extend(remaining.into_iter().map(|queries| queries.run(self.node.clone()).boxed()));
    }

    fn accept(&mut self, request: v1::BatchRequest) {
        let v1::BatchRequest { groups, commands, queries } = request;
        for v1::NumberedGroup { number, name } in groups {
            // A group number beyond the limit is not defined, so requests that use it fail.
            if usize::try_from(number).is_ok_and(|number| number < GROUPS_MAX) {
                self.groups.insert(number, validate::name("group", &name));
            }
        }
        let now = Instant::now();
        let mut capacity = Capacity {
            requests: UNANSWERED_MAX.saturating_sub(self.batches.unanswered() + self.unbatched_count),
            bytes: UNANSWERED_BYTES_MAX.saturating_sub(self.batches.unanswered_bytes()),
        };
        let mut batches = BTreeMap::<u32, Vec<BatchedCommand>>::new();
        for command in commands {
            let span = self.start_span(Action::Submit, &command.traceparent, &command.tracestate);
            let v1::BatchedCommand {
                sequence,
                group,
                command,
                ticket,
                timeout_ms,
                idempotency_key,
                route,
                ..
            } = command;
            let bytes = command.len();
            match capacity
                .reserve(bytes)
                .and_then(|()| validate::command(command, ticket, &idempotency_key, route))
            {
                Ok(command) => {
                    let deadline = now + self.timeout(timeout_ms);
                    let command = BatchedCommand { sequence, command, deadline, span };
                    batches.entry(group).or_default().push(command);
                }
                Err(error) => self.answers.push(failure_answer(sequence, &error)),
            }
        }
        for (group, commands) in batches {
            self.submit(group, commands);
        }
        let mut similar = BTreeMap::<_, Vec<v1::BatchedQuery>>::new();
        for query in queries {
            let key = query.route.as_ref().map_or(&[][..], |route| &route.key);
            if let Err(error) = validate::routing_key("the routing key", key)
                .and_then(|()| capacity.reserve(query.request.len()))
            {
                self.answers.push(failure_answer(query.sequence, &error));
            } else if let Some(span) = self.start_span(Action::Query, &query.traceparent, &query.tracestate) {
                self.query(&mut [query], Some(span));
            } else {
                let v1::BatchedQuery { group, consistency, max_staleness_ms, timeout_ms, .. } = query;
                similar.entry((group, consistency, max_staleness_ms, timeout_ms)).or_default().push(query);
            }
        }
        for chunk in similar.values_mut().flat_map(|similar| similar.chunks_mut(QUERY_BATCH_MAX)) {
            self.query(chunk, None);
        }
    }

    /// Starts a span for one request, if the request belongs to a trace.
    fn start_span(&self, action: Action, traceparent: &str, tracestate: &str) -> Option<Span> {
        self.node
            .traces
            .start_server_span(|| action.method().to_owned(), TraceContext::parse(traceparent, tracestate))
    }

    fn timeout(&self, timeout_ms: u32) -> Duration {
        deadline::timeout_from_ms(timeout_ms, &self.node.config.current())
    }

    /// Looks up a group by its number in this stream, and checks that the caller may currently perform
    /// `action` on it.
    fn authorized_group(&self, number: u32, action: Action) -> Result<Allowed<GroupName>, ApiError> {
        let unknown =
            || validate::invalid("group", format!("group number {number} is not defined in this stream"));
        self.auth.authorize_action(action, self.groups.get(&number).ok_or_else(unknown)?.clone()?)
    }

    fn submit(&mut self, group: u32, mut commands: Vec<BatchedCommand>) {
        let allowed =
            self.authorized_group(group, Action::Submit).and_then(|name| Ok((name, self.auth.identity()?)));
        let (name, caller) = match allowed {
            Ok(allowed) => allowed,
            Err(error) => {
                self.answers.extend(commands.iter().map(|command| failure_answer(command.sequence, &error)));
                return;
            }
        };
        for batched in &mut commands {
            batched.command.set_caller(caller.clone());
        }
        // Resolve the name every time, because the group may have been deleted and re-created.
        let known = self.node.routing.resolve_locally(&name);
        let alone = commands
            .extract_if(.., |batched| known.is_none() || !self.node.requests.is_available(&batched.command));
        let alone: Vec<_> = alone.map(|command| self.submit_unbatched(name.clone(), command)).collect();
        self.unbatched_count += alone.len();
        self.unbatched.extend(alone);
        let Some(known) = known else { return };
        for (group, run) in self.node.routing.by_range(&known, commands) {
            let refused = self.batches.submit_run(group, run).into_iter();
            self.answers.extend(
                refused.map(|(sequence, refused)| command_answer(sequence, refused.map_err(ApiError::from))),
            );
        }
    }

    /// Submits one command outside a batch, after refreshing the catalog. The newer catalog may contain the
    /// command's group, or the protocol level that the command needs.
    fn submit_unbatched(
        &self,
        name: Allowed<GroupName>,
        command: BatchedCommand,
    ) -> BoxFuture<'static, Completion> {
        let node = self.node.clone();
        let BatchedCommand { sequence, command, deadline, span } = command;
        let work = async move {
            let deadline = Deadline::after(deadline.saturating_duration_since(Instant::now()));
            let outcome = node.routing.submit(&name, command, deadline).await;
            command_answer(sequence, outcome.map_err(ApiError::from)).into()
        };
        in_span(span, on_behalf_of(self.auth.caller(), work))
    }

    /// Starts queries that differ only in their payloads and their `Route`s (routing keys).
    fn query(&mut self, similar: &mut [v1::BatchedQuery], span: Option<Span>) {
        let routes = similar.iter_mut().map(|query| query.route.take());
        let routes =
            routes.map(|route| route.map(|v1::Route { key, before }| Route { key, before })).collect();
        let Some(first) = similar.first() else { return };
        let queries =
            validate::consistency(first.consistency, first.max_staleness_ms).and_then(|consistency| {
                Ok(QueryBatch {
                    group: self.authorized_group(first.group, Action::Query)?,
                    caller: self.auth.identity()?,
                    consistency,
                    deadline: Deadline::after(self.timeout(first.timeout_ms)),
                    sequences: similar.iter().map(|query| query.sequence).collect(),
                    requests: similar.iter().map(|query| query.request.clone()).collect(),
                    routes,
                })
            });
        match queries {
            Ok(queries) => {
                self.unbatched_count += similar.len();
                self.unbatched
                    .push(in_span(span, on_behalf_of(self.auth.caller(), queries.run(self.node.clone()))));
            }
            Err(error) => {
                self.answers.extend(similar.iter().map(|query| failure_answer(query.sequence, &error)));
            }
        }
    }
}

/// Runs `work` in the trace context of `span`.
fn in_span(
    span: Option<Span>,
    work: impl Future<Output = Completion> + Send + 'static,
) -> BoxFuture<'static, Completion> {
    let context = span.as_ref().map(|span| span.context().clone());
    // The span ends when the work completes.
    in_trace(context, work.inspect(move |_| drop(span))).boxed()
}

/// The number of further requests and bytes that a stream may have in flight.
struct Capacity {
    requests: usize,
    bytes: usize,
}

impl Capacity {
    fn reserve(&mut self, bytes: usize) -> Result<(), ApiError> {
        if self.requests == 0 || self.bytes < bytes {
            return Err(RequestError::Overloaded { queue: "this stream's request queue" }.into());
        }
        (self.requests, self.bytes) = (self.requests - 1, self.bytes - bytes);
        Ok(())
    }
}
