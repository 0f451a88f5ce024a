//! Serves one endpoint: makes one HTTP request for each call, and decides its outcome. The nodes schedule the retries.

mod conflicts;
mod request;
mod response;

pub(crate) use conflicts::Conflicts;
pub(crate) use request::{AllowList, RESERVED_HEADERS};
pub(crate) use response::Secrets;

use crate::{
    http,
    metrics::{EndpointMetrics, Metrics},
    retry::call_delay,
};
use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use quorate_client::{CallOutcome, Client, ClientError, ReceivedCall, v1::EndpointCall};
use quorate_types::CALL_KEY_HEADER;
use reqwest::{Request, StatusCode};
use serde_json::json;
use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

/// How long after its retry period a call is still sent. It exceeds the longest delay and timeout of one attempt, so
/// that the last regular attempt is made.
const LATE_ATTEMPT_MAX: Duration = Duration::from_secs(20 * 60);

/// An HTTP server that the plugins of one tenant may call.
pub(crate) struct Endpoint {
    /// As `tenant/name`.
    pub(crate) name: String,
    pub(crate) allowed: AllowList,
    pub(crate) secrets: Secrets,
    /// Adds the secret headers, and enforces `timeout`.
    pub(crate) http: reqwest::Client,
    pub(crate) timeout: Duration,
    pub(crate) retry_for: Duration,
    /// The maximum number of requests in flight, for all nodes together.
    pub(crate) concurrency: u32,
    pub(crate) conflicts: Mutex<Conflicts>,
}

/// A request without a final response.
struct Failure {
    message: String,
    retry_after: Option<Duration>,
}

impl Endpoint {
    /// Runs until the gateway stops. The requests in flight are completed and reported first.
    pub(crate) async fn serve(&self, client: &Client, metrics: &Metrics, stop: &CancellationToken) {
        tracing::info!(endpoint = %self.name, "sending calls to {}", self.allowed.origin());
        let metrics = metrics.endpoint(&self.name);
        let mut worker = client.serve_endpoint(&self.name, self.concurrency);
        let mut in_flight = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                Some(()) = in_flight.next() => {}
                next = worker.next(), if in_flight.len() < self.concurrency as usize => match next {
                    Ok(call) => in_flight.push(self.handle(call, &metrics)),
                    Err(error) => self.record_cluster_failure(&error, &metrics),
                },
            }
        }
        while in_flight.next().await.is_some() {}
        worker.close().await;
    }

    fn conflicts(&self) -> MutexGuard<'_, Conflicts> {
        self.conflicts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_cluster_failure(&self, error: &ClientError, metrics: &EndpointMetrics) {
        metrics.cluster_failures.inc();
        tracing::warn!(endpoint = %self.name, reason = %error.reason, remedy = %error.cure, "{error}");
    }

    async fn handle(&self, call: ReceivedCall, metrics: &EndpointMetrics) {
        let outcome = self.attempt(call.request(), metrics).await;
        let counter = match outcome {
            CallOutcome::Reply(_) => Some(&metrics.replies),
            CallOutcome::Rejection(_) => Some(&metrics.rejections),
            CallOutcome::Unknown => Some(&metrics.unknown),
            CallOutcome::RetryAfter(_) => None,
        };
        if let Some(counter) = counter {
            counter.inc();
        }
        if let Err(error) = call.finish(outcome) {
            self.record_cluster_failure(&error, metrics);
        }
    }

    async fn attempt(&self, call: &EndpointCall, metrics: &EndpointMetrics) -> CallOutcome {
        let (endpoint, sender, key) = (&self.name, &call.sender, &call.idempotency_key);
        let request = match self.allowed.request(call) {
            Ok(request) => request,
            Err(message) => {
                tracing::warn!(%endpoint, %sender, %key, "refused a call: {message}");
                // A gateway with another configuration may have sent an earlier attempt.
                if call.failures > 0 {
                    return CallOutcome::Unknown;
                }
                let rejection = json!({ "code": "REQUEST_REFUSED", "message": message });
                return CallOutcome::Rejection(rejection.to_string().into());
            }
        };
        // Log the key that the server sees, so that an operator can look the call up there.
        let sent_key = request.headers().get(CALL_KEY_HEADER).and_then(|value| value.to_str().ok());
        let key = sent_key.unwrap_or(key).to_owned();
        let failing_for = Duration::from_millis(call.failing_for_ms);
        // After a long outage or hold, the server may have forgotten the idempotency key.
        if failing_for > self.retry_for + LATE_ATTEMPT_MAX {
            tracing::warn!(%endpoint, %sender, %key, "the call's retry period has passed, so its outcome is unknown");
            return CallOutcome::Unknown;
        }
        let started_at = Instant::now();
        self.conflicts().begin(&key, call.failures == 0, started_at);
        metrics.in_flight.inc();
        let result = self.send(request).await;
        metrics.in_flight.dec();
        metrics.durations.observe(started_at.elapsed().as_secs_f64());
        let Failure { message, retry_after } = match result {
            Ok((status, reply)) => {
                if self.conflicts().settle(&key, status, Instant::now()) {
                    return CallOutcome::Reply(reply);
                }
                let delay = call_delay(call.failures, None).min(conflicts::RETRY_DELAY_MAX);
                tracing::warn!(
                    %endpoint, %sender, %key, status = status.as_u16(),
                    "the server may still be processing an earlier request with this key; retrying in {delay:.1?}"
                );
                return CallOutcome::RetryAfter(delay);
            }
            Err(failure) => failure,
        };
        self.conflicts().record_failure(&key);
        metrics.server_failures.inc();
        if failing_for >= self.retry_for {
            tracing::warn!(%endpoint, %sender, %key, "call failed: {message}; giving up, so its outcome is unknown");
            return CallOutcome::Unknown;
        }
        let delay = call_delay(call.failures, retry_after).min(self.retry_for.saturating_sub(failing_for));
        tracing::warn!(%endpoint, %sender, %key, "call failed: {message}; retrying in {delay:.1?}");
        CallOutcome::RetryAfter(delay)
    }

    /// Sends a request once, and returns the status and the reply for the plugin.
    async fn send(&self, request: Request) -> Result<(StatusCode, Bytes), Failure> {
        let failed = |error| Failure { message: http::describe(error, self.timeout), retry_after: None };
        let mut response = self.http.execute(request).await.map_err(failed)?;
        let status = response.status();
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            let message = format!("the server responded with status {}", status.as_u16());
            return Err(Failure { message, retry_after: http::retry_after(&response) });
        }
        let mut body = Vec::new();
        while body.len() < self.secrets.body_bytes_needed()
            && let Some(chunk) = response.chunk().await.map_err(failed)?
        {
            body.extend_from_slice(&chunk);
        }
        body.truncate(self.secrets.body_bytes_needed());
        Ok((status, response::encode(status, response.headers(), &body, &self.secrets)))
    }
}

#[cfg(test)]
mod tests;
