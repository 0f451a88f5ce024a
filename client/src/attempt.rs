//! Runs a call as a series of attempts: per-attempt timeouts, retries, and hedged reads to other nodes.

use crate::{
    Client, ClientConfig, ClientError,
    batch::{Asked, Sent},
    connections::Connection,
    credentials::Authorized,
    failed::{Failed, Failure},
    reason,
    retry::{Next, Repeat, Route, waited_to_the_end},
    seldom::seldom,
};
use futures::future::select_all;
use quorate_proto::v1::{
    access_client::AccessClient, batched_answer::Result as Answer, commands_client::CommandsClient,
    consumers_client::ConsumersClient, forks_client::ForksClient, groups_client::GroupsClient,
    monitor_client::MonitorClient, nodes_client::NodesClient, placement_client::PlacementClient,
    plugins_client::PluginsClient,
};
use quorate_types::{TRACEPARENT, TRACESTATE, TraceContext};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;
use tonic::{Request, metadata::MetadataValue};

/// The minimum number of attempts that fit into the deadline of a retryable call, even if no node responds.
const ATTEMPTS_MIN: u32 = 4;

/// A retry may take this multiple of the time that its call has already used. The first attempt thus abandons
/// an unresponsive node early, while a slow request can still complete.
const ATTEMPT_GROWTH_FACTOR: u32 = 3;

/// The routing, retry policy and deadline of a call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call<'a> {
    /// The group whose leader or replicas must answer, or `None` if any node can.
    pub(crate) group: Option<&'a str>,
    /// Whether only the group's leader can answer.
    pub(crate) leader_only: bool,
    pub(crate) repeat: Repeat,
    pub(crate) deadline: Duration,
    /// Whether a command that did not run because its log entry was full is sent again.
    pub(crate) retries_entry_full: bool,
}

/// The first attempt of a call, whose request the fast path has already queued for sending.
pub(crate) struct Begun {
    pub(crate) connection: Arc<Connection>,
    /// The node's index in the client's addresses, or `None` if it was chosen as the cached leader.
    pub(crate) turn: Option<usize>,
    pub(crate) sent: Sent,
}

/// One attempt of a call, at one node.
#[derive(Debug)]
pub(crate) struct Attempt {
    connection: Arc<Connection>,
    time_left: Duration,
    config: ClientConfig,
    trace: Option<TraceContext>,
    /// The pending response, if the fast path has already sent the request.
    sent: Option<Sent>,
}

impl Attempt {
    pub(crate) fn new(connection: Arc<Connection>, time_left: Duration, client: &Client) -> Self {
        Self { connection, time_left, config: *client.config(), trace: client.trace().cloned(), sent: None }
    }

    /// Sends the request on the node's shared batch stream, and waits for the answer. Returns `None` if the
    /// node does not support batching, in which case it has not seen the request and a unary call is needed.
    pub(crate) async fn together(&mut self, asked: impl Fn() -> Asked) -> Option<Result<Answer, Failed>> {
        let Self { connection, time_left, config, trace, sent } = self;
        connection.batches.ask(sent.take(), asked, trace.as_ref(), *time_left, config.attempt_time_min).await
    }

    /// Returns the node's address.
    pub(crate) fn address(&self) -> &str {
        self.connection.batches.address()
    }

    /// Wraps `message` in a request that carries the trace context and the attempt's remaining time.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = self.stream(message);
        request.set_timeout(self.time_left);
        request
    }

    /// Wraps `message` in a request that carries the trace context but no timeout, for streams.
    pub(crate) fn stream<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(trace) = &self.trace {
            let values = [(TRACEPARENT, trace.to_string()), (TRACESTATE, trace.state().to_owned())];
            for (name, value) in values.into_iter().filter(|(_, value)| !value.is_empty()) {
                if let Ok(value) = MetadataValue::try_from(value) {
                    request.metadata_mut().insert(name, value);
                }
            }
        }
        request
    }

    pub(crate) fn channel(&self) -> Authorized {
        self.connection.channel.clone()
    }

    pub(crate) fn commands(&self) -> CommandsClient<Authorized> {
        CommandsClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn consumers(&self) -> ConsumersClient<Authorized> {
        ConsumersClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn groups(&self) -> GroupsClient<Authorized> {
        GroupsClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn access(&self) -> AccessClient<Authorized> {
        AccessClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn forks(&self) -> ForksClient<Authorized> {
        ForksClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn monitor(&self) -> MonitorClient<Authorized> {
        MonitorClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn nodes(&self) -> NodesClient<Authorized> {
        NodesClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn placement(&self) -> PlacementClient<Authorized> {
        PlacementClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }

    pub(crate) fn plugins(&self) -> PluginsClient<Authorized> {
        PluginsClient::new(self.connection.channel.clone())
            .max_decoding_message_size(self.config.answer_bytes_max)
    }
}

/// The address of the node that a call is currently waiting for, and when that attempt started.
struct Asking(Mutex<(String, Instant)>);

impl Asking {
    fn new(since: Instant) -> Self {
        Self(Mutex::new((String::new(), since)))
    }

    fn lock(&self) -> MutexGuard<'_, (String, Instant)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn turn_to(&self, address: &str, now: Instant) {
        *self.lock() = (address.to_owned(), now);
    }

    /// Waits until a single attempt has been pending for `timeout`, and returns its node's address.
    async fn silent_for(&self, patience: Duration) -> String {
        loop {
            let since = self.lock().1;
            tokio::time::sleep_until(since + patience).await;
            let asked = self.lock();
            if asked.1 == since {
                return asked.0.clone();
            }
        }
    }
}

impl Client {
    /// Retries until the call succeeds, a retry is unsafe, or the deadline expires. If a node does not
    /// respond to a read, the read is also sent to the other nodes, and the first result wins.
    pub(crate) async fn call<T, E: Failure, F: Future<Output = Result<T, E>>>(
        &self,
        call: Call<'_>,
        run: impl Fn(Attempt) -> F,
    ) -> Result<T, ClientError> {
        self.go_on(call, Instant::now(), None, run).await
    }

    /// Like `call`, but continues a call that began at `started` and may already have sent its first attempt.
    pub(crate) async fn go_on<T, E: Failure, F: Future<Output = Result<T, E>>>(
        &self,
        call: Call<'_>,
        started: Instant,
        begun: Option<Begun>,
        run: impl Fn(Attempt) -> F,
    ) -> Result<T, ClientError> {
        let mut route = Route::new(self, call.group, call.repeat);
        if let Some(Begun { connection, turn, .. }) = &begun {
            route.begins_at(connection.batches.address(), *turn);
        }
        let asked = Asking::new(started);
        let silence = async {
            let patience = self.patience(call);
            let silent = asked.silent_for(patience).await;
            // Drop the connection and the cached leader, so that later calls do not wait for a node that may
            // be hung.
            self.connections().forget_silent(&silent, patience);
            if let Some(group) = call.group {
                self.leaders().forget(group, &silent);
            }
            if call.repeat != Repeat::Read || self.addresses().iter().all(|address| *address == silent) {
                return std::future::pending().await;
            }
            let begin = |(turn, route)| {
                let (asked, run) = (&asked, &run);
                Box::pin(async move {
                    tokio::time::sleep(patience * turn).await;
                    self.follow(route, call, started, None, asked, run).await
                })
            };
            let others = Route::beside(self, call.group, call.repeat, &silent);
            select_all((0..).zip(others).map(begin)).await.0
        };
        tokio::select! {
            biased;
            answer = self.follow(route, call, started, begun, &asked, &run) => answer,
            answer = silence => answer,
        }
    }

    /// Returns how long a node may take to respond before it counts as unresponsive.
    pub(crate) fn patience(&self, call: Call<'_>) -> Duration {
        self.config().connect_timeout.min(call.deadline / ATTEMPTS_MIN)
    }

    /// Returns the timeout for one attempt, which is at most `time_left`.
    pub(crate) fn attempt_time(&self, call: Call<'_>, time_left: Duration) -> Duration {
        match call.repeat {
            // The session deduplicates the command, so it can be resent to another node if this one is slow.
            Repeat::InSession { .. } => {
                let fair = call.deadline / ATTEMPTS_MIN;
                time_left.min(fair.max(self.config().attempt_time_min))
            }
            Repeat::Deduplicated | Repeat::Redundant => {
                let grown = call.deadline.saturating_sub(time_left).saturating_mul(ATTEMPT_GROWTH_FACTOR);
                let shortest = self.config().attempt_time_min.saturating_mul(ATTEMPTS_MIN);
                time_left.min(grown.max(self.patience(call)).max(shortest))
            }
            Repeat::Once | Repeat::Read | Repeat::Harmless => time_left,
        }
    }

    /// Runs the retry loop along one route through the nodes, and records each attempt in `current`.
    async fn follow<T, E: Failure, F: Future<Output = Result<T, E>>>(
        &self,
        mut route: Route<'_>,
        call: Call<'_>,
        started: Instant,
        mut begun: Option<Begun>,
        asked: &Asking,
        run: impl Fn(Attempt) -> F,
    ) -> Result<T, ClientError> {
        let time_left = || call.deadline.saturating_sub(started.elapsed());
        let mut last = None;
        let mut attempts = 0;
        loop {
            let now = if begun.is_some() { started } else { Instant::now() };
            let given = call.deadline.saturating_sub(now - started);
            // The last error is more informative than a plain timeout.
            if given < self.config().attempt_time_min {
                let last = last.map(|last| route.out_of_time(last));
                let error = last.unwrap_or_else(|| ClientError::too_late(call.deadline));
                return Err(route.in_the_end(error).after_attempts(attempts, started.elapsed()));
            }
            attempts += 1;
            let address = route.address();
            asked.turn_to(&address, now);
            let answered = match begun.take() {
                Some(Begun { connection, sent, .. }) => {
                    let time_left = self.attempt_time(call, given).saturating_sub(started.elapsed());
                    let attempt = Attempt { sent: Some(sent), ..Attempt::new(connection, time_left, self) };
                    self.carry_out(attempt, call, &run).await
                }
                None => self.attempt(&address, call, given, &run).await,
            };
            let failed = match answered {
                Ok(answer) => {
                    route.succeeded(&address, call.leader_only);
                    return Ok(answer);
                }
                // The node exhausted this attempt's timeout, but the call still has time for a retry.
                Err(Failed::Told(error))
                    if error.reason == reason::DEADLINE_EXCEEDED
                        && matches!(call.repeat, Repeat::Deduplicated | Repeat::Redundant)
                        && self.attempt_time(call, given) < given.min(now.elapsed() * 2) =>
                {
                    Failed::Unsent(error)
                }
                Err(failed) => failed,
            };
            let error = failed.clone().error();
            tracing::debug!(address, reason = error.reason, %error, "attempt failed");
            let error = match route.after(&address, failed) {
                Next::GiveUp(error) => error,
                Next::Retry(_) if waited_to_the_end(&error, given, time_left()) => error,
                Next::Retry(wait) => {
                    last = Some(route.more_telling(last, error));
                    tokio::time::sleep(wait.min(time_left())).await;
                    continue;
                }
            };
            let error = route.out_of_time(route.more_telling(last, error));
            return Err(route.in_the_end(error).after_attempts(attempts, started.elapsed()));
        }
    }

    /// Connects to one node, and makes a single attempt there.
    pub(crate) async fn attempt<T, E: Failure, F: Future<Output = Result<T, E>>>(
        &self,
        address: &str,
        call: Call<'_>,
        time_left: Duration,
        run: impl Fn(Attempt) -> F,
    ) -> Result<T, Failed> {
        let (started, time_left) = (Instant::now(), self.attempt_time(call, time_left));
        let connection = self.connect_to(address, time_left).await.map_err(Failed::Unsent)?;
        let time_left = time_left.saturating_sub(started.elapsed());
        if time_left < self.config().attempt_time_min {
            return Err(Failed::Unsent(ClientError::too_late(call.deadline)));
        }
        self.carry_out(Attempt::new(connection, time_left, self), call, run).await
    }

    /// Runs an attempt on its connection until it completes or times out. Drops the connection if it may be
    /// broken.
    async fn carry_out<T, E: Failure, F: Future<Output = Result<T, E>>>(
        &self,
        attempt: Attempt,
        call: Call<'_>,
        run: impl Fn(Attempt) -> F,
    ) -> Result<T, Failed> {
        let connection = attempt.connection.clone();
        let address = connection.batches.address();
        let answer = tokio::time::timeout(attempt.time_left, run(attempt));
        let answered = tokio::select! {
            biased;
            answered = answer => match answered {
                Ok(answered) => answered.map_err(|failure| failure.at(address)),
                Err(_) => Err(Failed::Lost(ClientError::too_late(call.deadline))),
            },
            error = seldom(|| self.frozen(address)), if call.repeat == Repeat::Harmless => Err(Failed::Lost(error)),
        };
        answered.inspect_err(|failed| {
            // An open stream keeps the token that it was opened with.
            let has_old_token = |error: &ClientError| {
                error.reason == reason::TOKEN_INVALID && self.connections().credentials().has_source()
            };
            if !matches!(failed, Failed::Told(error) if !has_old_token(error)) {
                self.connections().forget(address, &connection);
            }
        })
    }

    /// Waits until the node fails to respond even on a new connection, which distinguishes a hung node from a
    /// slow request.
    async fn frozen(&self, address: &str) -> ClientError {
        let patience = self.config().connect_timeout;
        loop {
            tokio::time::sleep(patience).await;
            if let Err(error) = self.connections().open(address, self.config(), patience).await {
                return error;
            }
        }
    }
}
