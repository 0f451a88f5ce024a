//! Joins successive `LiveQuery` calls into one stream of answers.

use super::{GroupHandle, routing::Deduplication, sessions::SharedSession};
use crate::{
    Client, ClientError, Outcome, Queried,
    attempt::{Attempt, Call},
    attempt_error::AttemptError,
    boxed::run_boxed,
    items::ItemStream,
    ranges::{range_id, wire_route},
    reason,
    retry::RetryPolicy,
};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use quorate_proto::v1::{LiveQueryRequest, LiveQueryResponse, QueryResponse};
use quorate_types::Backoff;
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::{sleep, timeout};
use tonic::{Status, Streaming};

/// Three times the interval at which a node sends keep-alive messages.
const IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// The options of [`GroupHandle::live`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct LiveOptions {
    idle_timeout: Option<Duration>,
    fails_at_deadline: bool,
}

impl LiveOptions {
    /// Sets the time without a message after which the stream reconnects. Nodes send one every 10 s. Default: 30 s.
    pub fn idle_timeout(self, idle_timeout: Duration) -> Self {
        Self { idle_timeout: Some(idle_timeout), ..self }
    }

    /// Ends the stream with the last error if it cannot reconnect within the client's deadline. By default, it retries
    /// indefinitely.
    pub fn give_up_at_deadline(self) -> Self {
        Self { fails_at_deadline: true, ..self }
    }
}

/// The answers of a live query. Created by [`GroupHandle::live`].
///
/// Each answer replaces the previous one, and its outcome can be a rejection or a trap. The stream reconnects after a
/// transient error, when its routing key moves, and with the client's current token when the previous one expires. It
/// ends after a permanent error, or when the client is closed.
#[derive(Debug)]
pub struct Live(ItemStream<Queried>);

impl GroupHandle {
    /// Streams a query's current answer, which is linearizable, and then a new one whenever it differs. Intermediate
    /// answers can be skipped.
    ///
    /// # Errors
    /// Fails like [`GroupHandle::query`] if there is no first answer, and with `NOT_FINALIZED` if the node's release
    /// does not support live queries.
    pub async fn live(&self, query: impl Into<Bytes>, options: LiveOptions) -> Result<Live, ClientError> {
        let (query, config) = (query.into(), self.client.config());
        let (call, first) = run_boxed(|| self.start_live(&query)).await?;
        let reader = LiveReader {
            group: self.clone(),
            query,
            options,
            previous: first.outcome.clone(),
            backoff: Backoff::new(config.backoff_min, config.backoff_max),
        };
        let rest = stream::try_unfold((reader, call), |(mut reader, call)| async move {
            let (call, answer) = reader.next(call).await?;
            reader.previous = answer.outcome.clone();
            Ok(Some((answer, (reader, call))))
        });
        let answers = stream::iter([Ok(first)]).chain(rest);
        Ok(Live(ItemStream::new(answers.take_until(Client::clone(&self.client).closed()))))
    }

    /// Starts a call within the client's deadline.
    async fn start_live(&self, query: &Bytes) -> Result<(LiveCall, Queried), ClientError> {
        let start = |range: Arc<SharedSession>, deadline| async move {
            let route = self.route.as_ref().map(wire_route);
            let request = LiveQueryRequest { group: range.group.clone(), request: query.clone(), route };
            let read = self.client.leader_call(&range.group, RetryPolicy::Read);
            let call = Call { leader_only: false, deadline, ..read };
            self.client.call(call, |attempt| LiveCall::start(attempt, request.clone())).await
        };
        let (call, answer) = self.send_routed(Deduplication::None, start).await?;
        Ok((call, answer.try_into()?))
    }
}

/// A `LiveQuery` call that has delivered its first answer.
struct LiveCall {
    address: String,
    messages: Box<Streaming<LiveQueryResponse>>,
}

impl LiveCall {
    async fn start(
        attempt: Attempt,
        request: LiveQueryRequest,
    ) -> Result<(Self, QueryResponse), AttemptError> {
        let classify = |status| AttemptError::from_feature_status(attempt.address(), &status, "live queries");
        let response = attempt.commands().live_query(attempt.stream(request)).await.map_err(classify)?;
        let mut call =
            Self { address: attempt.address().to_owned(), messages: Box::new(response.into_inner()) };
        loop {
            if let Some(answer) = call.message().await.map_err(classify)?.answer {
                return Ok((call, answer));
            }
        }
    }

    async fn message(&mut self) -> Result<LiveQueryResponse, Status> {
        self.messages.message().await?.ok_or_else(|| Status::unavailable("the node closed the live query"))
    }
}

struct LiveReader {
    group: GroupHandle,
    query: Bytes,
    options: LiveOptions,
    previous: Outcome,
    backoff: Backoff,
}

impl LiveReader {
    /// Returns the next answer, and the call from which to read the one after it.
    async fn next(&mut self, mut call: LiveCall) -> Result<(LiveCall, Queried), ClientError> {
        let limit = self.options.idle_timeout.unwrap_or(IDLE_TIMEOUT_DEFAULT);
        loop {
            let status = match timeout(limit, call.message()).await {
                Ok(Ok(message)) => {
                    self.backoff.reset();
                    let Some(answer) = message.answer else { continue };
                    return Ok((call, answer.try_into()?));
                }
                Ok(Err(status)) => status,
                Err(_) => Status::unavailable(format!("no message within {limit:.1?}")),
            };
            // The old call must stop counting towards the caller's quota of streams.
            drop(call.messages);
            let error = AttemptError::from_status(&call.address, &status).into_error();
            let (started, answer) = Box::pin(self.reconnect(&call.address, error)).await?;
            if answer.outcome != self.previous {
                return Ok((started, answer));
            }
            call = started;
        }
    }

    /// Replaces the call to `address` that ended with `error`, or returns the error that ends the stream.
    async fn reconnect(
        &mut self,
        address: &str,
        mut error: ClientError,
    ) -> Result<(LiveCall, Queried), ClientError> {
        if !(self.is_temporary(&error) || error.misroute.is_some() || error.reason == reason::TOKEN_INVALID) {
            return Err(error);
        }
        let client = Arc::new(self.group.client.starting_after(address));
        let group = GroupHandle { client, ..self.group.clone() };
        loop {
            sleep(self.backoff.next_delay().max(error.retry_after())).await;
            error = match group.start_live(&self.query).await {
                Err(error) if self.is_temporary(&error) && !self.options.fails_at_deadline => error,
                result => return result,
            };
            tracing::warn!(group = group.name(), %error, "failed to resume the live query; retrying");
        }
    }

    fn is_temporary(&self, error: &ClientError) -> bool {
        let has_moved = error.reason == reason::WRONG_RANGE && range_id(self.group.name()).is_none();
        // A node may still count the previous call towards a quota of streams.
        error.is_transient() || error.reason == reason::QUOTA_EXCEEDED || has_moved
    }
}

impl Live {
    /// Waits for the next answer. An error ends the stream. Cancelling this call loses no answer.
    pub async fn next(&mut self) -> Option<Result<Queried, ClientError>> {
        StreamExt::next(self).await
    }
}

impl Stream for Live {
    type Item = Result<Queried, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll(context)
    }
}
