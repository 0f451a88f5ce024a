//! Serves the `Batch` stream, which multiplexes the commands and queries of many callers.
//!
//! The commands of one message enter the log together, and the answers of one entry are returned together.
//! The stream spawns no task: it reads further requests only while the client consumes responses, which
//! provides backpressure.

mod answers;
mod queries;

use super::{ApiError, api::Api, asker::Asker, deadline, error_details, validate};
use answers::{Answers, failed, submitted};
use futures::{
    FutureExt, StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream, FuturesUnordered},
};
use queries::{Answered, QUERIES_TOGETHER_MAX, Queries};
use quorate_catalog::{Act, Allowed};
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
    asker: Asker,
    requests: Streaming<v1::BatchRequest>,
) -> Result<Responses, ApiError> {
    let (inside, gate) = (api.gate.enter()?, api.gate.until(asker.lapse()));
    let stream = BatchStream {
        node: api.node.clone(),
        asker,
        requests,
        groups: BTreeMap::new(),
        batches: Batches::new(api.node.requests.clone()),
        others: FuturesUnordered::new(),
        others_unanswered: 0,
        answers: Answers::default(),
        stopping: async move { gate.closed().await }.boxed(),
        is_read: true,
        end: None,
        _inside: inside,
    };
    let next = async |mut stream: BatchStream| stream.next().await.map(|response| (response, stream));
    Ok(stream::unfold(stream, next).boxed())
}

struct BatchStream {
    node: NodeHandle,
    asker: Asker,
    requests: Streaming<v1::BatchRequest>,
    /// The group name for each number that the client has defined, or the error if the name is invalid.
    groups: BTreeMap<u32, Result<GroupName, ApiError>>,
    batches: Batches,
    /// Requests that bypass `batches`: queries, and commands that must wait for a catalog refresh.
    others: FuturesUnordered<BoxFuture<'static, Answered>>,
    /// The number of unanswered requests in `unbatched`. One future can cover several queries.
    others_unanswered: usize,
    answers: Answers,
    stopping: BoxFuture<'static, ApiError>,
    /// Whether the stream still accepts requests.
    is_read: bool,
    /// The error with which the stream ends, after every accepted request is answered.
    end: Option<Status>,
    _inside: TaskTrackerToken,
}

impl BatchStream {
    async fn next(&mut self) -> Option<Result<v1::BatchResponse, Status>> {
        loop {
            if let Some(response) = self.answers.message() {
                return Some(Ok(response));
            }
            let is_answered = self.batches.unanswered() == 0 && self.others.is_empty();
            if is_answered && !self.is_read {
                return self.end.take().map(Err);
            }
            tokio::select! {
                biased;
                outcomes = self.batches.next(), if self.batches.unanswered() > 0 => {
                    let answers = outcomes.into_iter();
                    self.answers.extend(answers.map(|(sequence, outcome)| {
                        submitted(sequence, outcome.map_err(ApiError::from))
                    }));
                }
                Some(answered) = self.others.next(), if !self.others.is_empty() => {
                    self.answered(answered);
                    // Collect the other ready results, so that they share one message.
                    while let Some(Some(answered)) = self.others.next().now_or_never() {
                        self.answered(answered);
                    }
                }
                error = &mut self.stopping, if self.is_read => {
                    self.is_read = false;
                    self.end = Some(error.into());
                }
                request = self.requests.next(), if self.is_read => match request {
                    Some(Ok(request)) => self.take(request),
                    Some(Err(status)) => {
                        self.is_read = false;
                        self.end = Some(error_details::too_large(&status, false).map_or(status, Status::from));
                    }
                    None => self.is_read = false,
                },
            }
        }
    }

    fn answered(&mut self, Answered { answers, rest }: Answered) {
        self.others_unanswered -= answers.len();
        self.answers.extend(answers);
        self.others.extend(rest.into_iter().map(|queries| queries.ask(self.node.clone()).boxed()));
    }

    fn take(&mut self, request: v1::BatchRequest) {
        let v1::BatchRequest { groups, commands, queries } = request;
        for v1::NumberedGroup { number, name } in groups {
            // A number beyond the limit is ignored, so requests that use it fail.
            if usize::try_from(number).is_ok_and(|number| number < GROUPS_MAX) {
                self.groups.insert(number, validate::name("group", &name));
            }
        }
        let now = Instant::now();
        let mut room = Room {
            requests: UNANSWERED_MAX.saturating_sub(self.batches.unanswered() + self.others_unanswered),
            bytes: UNANSWERED_BYTES_MAX.saturating_sub(self.batches.unanswered_bytes()),
        };
        let mut batches = BTreeMap::<u32, Vec<BatchedCommand>>::new();
        for command in commands {
            let span = self.begin(Act::Submit, &command.traceparent, &command.tracestate);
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
            match room.take(bytes).and_then(|()| validate::command(command, ticket, &idempotency_key, route))
            {
                Ok(command) => {
                    let deadline = now + self.allowed(timeout_ms);
                    let command = BatchedCommand { sequence, command, deadline, span };
                    batches.entry(group).or_default().push(command);
                }
                Err(error) => self.answers.push(failed(sequence, &error)),
            }
        }
        for (group, commands) in batches {
            self.submit(group, commands);
        }
        let mut alike = BTreeMap::<_, Vec<v1::BatchedQuery>>::new();
        for query in queries {
            let key = query.route.as_ref().map_or(&[][..], |route| &route.key);
            if let Err(error) =
                validate::routing_key("the routing key", key).and_then(|()| room.take(query.request.len()))
            {
                self.answers.push(failed(query.sequence, &error));
            } else if let Some(span) = self.begin(Act::Query, &query.traceparent, &query.tracestate) {
                self.query(&mut [query], Some(span));
            } else {
                let v1::BatchedQuery { group, consistency, max_staleness_ms, timeout_ms, .. } = query;
                alike.entry((group, consistency, max_staleness_ms, timeout_ms)).or_default().push(query);
            }
        }
        for together in alike.values_mut().flat_map(|alike| alike.chunks_mut(QUERIES_TOGETHER_MAX)) {
            self.query(together, None);
        }
    }

    /// Starts a span for one request, if the request belongs to a trace.
    fn begin(&self, act: Act, traceparent: &str, tracestate: &str) -> Option<Span> {
        self.node.traces.start_server_span(|| act.method().to_owned(), TraceContext::read(traceparent, tracestate))
    }

    fn allowed(&self, timeout_ms: u32) -> Duration {
        deadline::allowed_ms(timeout_ms, &self.node.config.current())
    }

    /// Looks up a group by its number in this stream, and checks that the caller may currently perform
    /// `action` on it.
    fn group(&self, number: u32, act: Act) -> Result<Allowed<GroupName>, ApiError> {
        let unknown =
            || validate::invalid("group", format!("group number {number} is not defined in this stream"));
        self.asker.may_do(act, self.groups.get(&number).ok_or_else(unknown)?.clone()?)
    }

    fn submit(&mut self, group: u32, mut commands: Vec<BatchedCommand>) {
        let allowed = self.group(group, Act::Submit).and_then(|name| Ok((name, self.asker.identity()?)));
        let (name, caller) = match allowed {
            Ok(allowed) => allowed,
            Err(error) => {
                self.answers.extend(commands.iter().map(|command| failed(command.sequence, &error)));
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
        let alone: Vec<_> = alone.map(|command| self.submit_alone(name.clone(), command)).collect();
        self.others_unanswered += alone.len();
        self.others.extend(alone);
        let Some(known) = known else { return };
        for (group, run) in self.node.routing.by_range(&known, commands) {
            let refused = self.batches.submit_run(group, run).into_iter();
            self.answers.extend(
                refused.map(|(sequence, refused)| submitted(sequence, refused.map_err(ApiError::from))),
            );
        }
    }

    /// Submits a command after refreshing the catalog, which may have its group or a higher level by now.
    fn submit_alone(
        &self,
        name: Allowed<GroupName>,
        command: BatchedCommand,
    ) -> BoxFuture<'static, Answered> {
        let node = self.node.clone();
        let BatchedCommand { sequence, command, deadline, span } = command;
        let work = async move {
            let deadline = Deadline::after(deadline.saturating_duration_since(Instant::now()));
            let outcome = node.routing.submit(&name, command, deadline).await;
            submitted(sequence, outcome.map_err(ApiError::from)).into()
        };
        of_span(span, on_behalf_of(self.asker.caller(), work))
    }

    /// Starts queries that differ only in their payloads and routes.
    fn query(&mut self, alike: &mut [v1::BatchedQuery], span: Option<Span>) {
        let routes = alike.iter_mut().map(|query| query.route.take());
        let routes =
            routes.map(|route| route.map(|v1::Route { key, before }| Route { key, before })).collect();
        let Some(first) = alike.first() else { return };
        let queries =
            validate::consistency(first.consistency, first.max_staleness_ms).and_then(|consistency| {
                Ok(Queries {
                    group: self.group(first.group, Act::Query)?,
                    caller: self.asker.identity()?,
                    consistency,
                    deadline: Deadline::after(self.allowed(first.timeout_ms)),
                    sequences: alike.iter().map(|query| query.sequence).collect(),
                    requests: alike.iter().map(|query| query.request.clone()).collect(),
                    routes,
                })
            });
        match queries {
            Ok(queries) => {
                self.others_unanswered += alike.len();
                self.others
                    .push(of_span(span, on_behalf_of(self.asker.caller(), queries.ask(self.node.clone()))));
            }
            Err(error) => self.answers.extend(alike.iter().map(|query| failed(query.sequence, &error))),
        }
    }
}

/// Runs `work` in the trace context of `span`.
fn of_span(
    span: Option<Span>,
    work: impl Future<Output = Answered> + Send + 'static,
) -> BoxFuture<'static, Answered> {
    let context = span.as_ref().map(|span| span.context().clone());
    // The span ends when the work completes.
    in_trace(context, work.inspect(move |_| drop(span))).boxed()
}

/// The number of further requests and bytes that a stream may have in flight.
struct Room {
    requests: usize,
    bytes: usize,
}

impl Room {
    fn take(&mut self, bytes: usize) -> Result<(), ApiError> {
        if self.requests == 0 || self.bytes < bytes {
            return Err(RequestError::Overloaded { queue: "this stream's request queue" }.into());
        }
        (self.requests, self.bytes) = (self.requests - 1, self.bytes - bytes);
        Ok(())
    }
}
