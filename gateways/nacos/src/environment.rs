//! The interface to everything outside the gateway: the cluster, clocks, randomness and checked instances.
//! `system` implements it with the real ones, and the simulation with seeded ones. So that a seed can be repeated, the
//! code between this and the protocols uses no other clock, no `select!` without `biased`, and no order of a hash map.

use crate::refusal::Refusal;
use bytes::Bytes;
use nacos_rules::clusters::Checker;
use quorate_client::{Consistency, Outcome, Token};
use quorate_nacos_decisions::checks::CheckResult;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

#[tonic::async_trait]
pub(crate) trait Environment: Debug + Send + Sync {
    /// Returns the time since the gateway started.
    fn now(&self) -> Duration;

    async fn sleep(&self, duration: Duration);

    fn unix_ms(&self) -> u64;

    /// Returns 32 hexadecimal digits.
    fn random_id(&self) -> String;

    /// Returns a link that connects on first use.
    fn connect(&self, token: Option<&str>) -> Result<Arc<dyn Link>, Refusal>;

    async fn check(&self, address: SocketAddr, checker: &Checker) -> CheckResult;
}

impl dyn Environment {
    pub(crate) async fn sleep_until(&self, time: Duration) {
        self.sleep(time.saturating_sub(self.now())).await;
    }

    /// Returns `None` if `future` takes longer than `duration`.
    pub(crate) async fn timeout<T>(&self, duration: Duration, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            result = future => Some(result),
            () = self.sleep(duration) => None,
        }
    }
}

/// Sends requests to the cluster with one token. Without a `timeout`, the client's default applies.
#[tonic::async_trait]
pub(crate) trait Link: Debug + Send + Sync {
    async fn query(
        &self,
        group: &str,
        request: Bytes,
        consistency: Consistency,
        timeout: Option<Duration>,
    ) -> Result<Answered, Failure>;

    /// Retries a command until it has an outcome, also through an outage.
    async fn submit(&self, group: &str, command: Bytes, retries: Retries) -> Result<Answered, Refusal>;

    /// Opens a stream of the group's change events.
    async fn watch(&self, group: &str) -> Result<Box<dyn Events>, Failure>;

    /// Returns the group's ID and epoch, which increase when it is restored or recovered. A node's answer can lag.
    async fn incarnation(&self, group: &str, timeout: Duration) -> Result<(u64, u64), Failure>;

    /// Asks any node to describe the token. Returns `None` if the caller is served without one.
    async fn caller(&self, timeout: Option<Duration>) -> Result<Option<Token>, Failure>;
}

#[tonic::async_trait]
pub(crate) trait Events: Send {
    /// Returns `None` once the stream has ended.
    async fn next(&mut self) -> Option<Event>;
}

#[derive(Debug)]
pub(crate) enum Event {
    Changed { payload: Bytes, index: u64 },
    Missed,
}

#[derive(Debug)]
pub(crate) struct Answered {
    pub(crate) outcome: Outcome,
    /// The log index of the command, or of the state that the query has read.
    pub(crate) index: u64,
}

/// How the retries of a command are deduplicated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retries {
    /// Whether to use an idempotency key, for a token that may not open sessions.
    pub(crate) uses_key: bool,
    /// Whether the command may be repeated in a new session, if its own expires while the outcome is unknown.
    pub(crate) is_idempotent: bool,
}

/// A failed request to the cluster.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) cause: Cause,
    pub(crate) refusal: Refusal,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// No node was reachable, or there was no quorum.
    Outage,
    /// A limit was exceeded, or the group is missing, paused or frozen. The text includes the remedy.
    Refused(String),
    Other,
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        failure.refusal
    }
}
