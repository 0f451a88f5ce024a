//! Serves the `Batch` stream, which multiplexes the commands and queries of many callers.
//!
//! The commands of one message enter the log together, and the answers of one entry are returned together.
//! The stream spawns no task: it reads further requests only while the client consumes responses, which
//! provides backpressure.

mod answers;
mod queries;

use super::{ApiError, api::Api, auth::AuthContext, deadline, error_details, users, validate};
use answers::{AnswerQueue, command_answer, failure_answer};
use futures::{
    FutureExt, StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream, FuturesUnordered},
};
use queries::{Completion, QUERY_BATCH_MAX, QueryBatch};
use quorate_catalog::{Action, Allowed, Caller, Principal};
use quorate_proto::{
    batch::{GROUPS_MAX, UNANSWERED_BYTES_MAX, UNANSWERED_MAX},
    v1,
};
use quorate_runtime::{
    BatchedCommand, Batches, Deadline, NodeHandle, RequestError, Span, UserStreamGuard, in_trace,
    on_behalf_of,
};
use quorate_types::{GroupName, Route, TraceContext};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    time::Duration,
};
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
        user_streams: BTreeMap::new(),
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
    /// An end user's stream counts against their limit with each issuer that has authenticated a request, by its ID.
    user_streams: BTreeMap<u64, Option<UserStreamGuard>>,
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
            if let Some(mut response) = self.answers.pop_message() {
                if self.auth.is_user() {
                    response.answers.iter_mut().for_each(users::redact_answer);
                }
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
                .and_then(|()| self.auth.authorize_ticket(ticket.as_ref()))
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
    /// `action` on it. Returns it with the caller, which for an end user depends on the group.
    fn authorized_group(
        &mut self,
        number: u32,
        action: Action,
    ) -> Result<(Allowed<GroupName>, Caller), ApiError> {
        let unknown =
            || validate::invalid("group", format!("group number {number} is not defined in this stream"));
        let name = self.groups.get(&number).ok_or_else(unknown)?.clone()?;
        let caller = self.auth.caller_for(&name)?;
        let name = self.node.authorizer.allow(&caller, action, name)?;
        if let Principal::User(user) = &caller.principal
            && let Entry::Vacant(slot) = self.user_streams.entry(user.issuer_id)
        {
            slot.insert(self.node.authorizer.admit_user_stream(&caller)?);
        }
        Ok((name, caller))
    }

    /// Applies an end user's rate limit to these requests. Answers those beyond it, and returns how many precede them.
    fn admit(&mut self, caller: &Caller, mut sequences: impl ExactSizeIterator<Item = u64>) -> usize {
        let count = sequences.len();
        if !caller.principal.is_user() {
            return count;
        }
        for admitted in 0..count {
            if let Err(error) = self.node.authorizer.admit_user_request(caller) {
                let error = error.into();
                self.answers.extend(sequences.map(|sequence| failure_answer(sequence, &error)));
                return admitted;
            }
            sequences.next();
        }
        count
    }

    fn submit(&mut self, group: u32, mut commands: Vec<BatchedCommand>) {
        let allowed = self
            .authorized_group(group, Action::Submit)
            .and_then(|(name, caller)| Ok((name, self.node.authorizer.identity(&caller)?, caller)));
        let (name, identity, caller) = match allowed {
            Ok(allowed) => allowed,
            Err(error) => {
                self.answers.extend(commands.iter().map(|command| failure_answer(command.sequence, &error)));
                return;
            }
        };
        let admitted = self.admit(&caller, commands.iter().map(|command| command.sequence));
        if admitted == 0 {
            return;
        }
        commands.truncate(admitted);
        for batched in &mut commands {
            batched.command.set_caller(identity.clone());
        }
        // Resolve the name every time, because the group may have been deleted and re-created.
        let known = self.node.routing.resolve_locally(&name);
        let alone = commands
            .extract_if(.., |batched| known.is_none() || !self.node.requests.is_available(&batched.command));
        let alone: Vec<_> =
            alone.map(|command| self.submit_unbatched(name.clone(), caller.clone(), command)).collect();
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
        caller: Caller,
        command: BatchedCommand,
    ) -> BoxFuture<'static, Completion> {
        let node = self.node.clone();
        let BatchedCommand { sequence, command, deadline, span } = command;
        let work = async move {
            let deadline = Deadline::after(deadline.saturating_duration_since(Instant::now()));
            let outcome = node.routing.submit(&name, command, deadline).await;
            command_answer(sequence, outcome.map_err(ApiError::from)).into()
        };
        in_span(span, on_behalf_of(caller, work))
    }

    /// Starts queries that differ only in their payloads and their `Route`s (routing keys).
    fn query(&mut self, similar: &mut [v1::BatchedQuery], span: Option<Span>) {
        if let Err(error) = self.try_query(similar, span) {
            self.answers.extend(similar.iter().map(|query| failure_answer(query.sequence, &error)));
        }
    }

    fn try_query(&mut self, similar: &mut [v1::BatchedQuery], span: Option<Span>) -> Result<(), ApiError> {
        let Some(first) = similar.first() else { return Ok(()) };
        let consistency = validate::consistency(first.consistency, first.max_staleness_ms)?;
        let deadline = Deadline::after(self.timeout(first.timeout_ms));
        let (group, caller) = self.authorized_group(first.group, Action::Query)?;
        let identity = self.node.authorizer.identity(&caller)?;
        let count = self.admit(&caller, similar.iter().map(|query| query.sequence));
        if count == 0 {
            return Ok(());
        }
        let admitted = &mut similar[..count];
        let routes = admitted.iter_mut().map(|query| query.route.take());
        let queries = QueryBatch {
            group,
            caller: identity,
            consistency,
            deadline,
            routes: routes
                .map(|route| route.map(|v1::Route { key, before }| Route { key, before }))
                .collect(),
            sequences: admitted.iter().map(|query| query.sequence).collect(),
            requests: admitted.iter().map(|query| query.request.clone()).collect(),
        };
        self.unbatched_count += count;
        self.unbatched.push(in_span(span, on_behalf_of(caller, queries.run(self.node.clone()))));
        Ok(())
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
