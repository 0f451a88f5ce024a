//! Submits commands through a session, so that retries are deduplicated.

use super::{is_outage, random_id};
use crate::log_throttle::LogThrottle;
use crate::refusal::{Refusal, RefusalKind};
use bytes::Bytes;
use quorate_client::{Client, ClientError, Session, Submitted, reason};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tonic::Code;

/// A session expires after being idle for this long.
const SESSION_TIMEOUT: Duration = Duration::from_secs(600);
/// Retries with an idempotency key stop well before the group forgets the key, after five minutes.
const KEY_RETRY_TIME: Duration = Duration::from_secs(120);
/// The delay before a failed request to the cluster is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Submits commands to one group through a session, and retries them while the group has no leader.
#[derive(Debug)]
pub(super) struct Submitter {
    client: Client,
    group: String,
    session: Mutex<Option<Arc<Session>>>,
}

/// Returns whether a retry may succeed. An exceeded quota is not retried, because waiting does not resolve
/// it.
fn is_retryable(error: &ClientError) -> bool {
    let is_transient = matches!(
        error.code,
        Code::Unavailable | Code::DeadlineExceeded | Code::ResourceExhausted | Code::Aborted
    );
    error.outcome_unknown() || is_transient && error.reason != reason::QUOTA_EXCEEDED
}

impl Submitter {
    pub(super) fn new(client: &Client, group: &str) -> Self {
        Self { client: client.clone(), group: group.to_owned(), session: Mutex::new(None) }
    }

    async fn session(&self) -> Result<Arc<Session>, ClientError> {
        let mut session = self.session.lock().await;
        if let Some(open) = &*session {
            return Ok(open.clone());
        }
        let opened = Arc::new(self.client.open_session(&self.group, SESSION_TIMEOUT).await?);
        *session = Some(opened.clone());
        Ok(opened)
    }

    async fn discard_session(&self, expired: &Arc<Session>) {
        let mut session = self.session.lock().await;
        if session.as_ref().is_some_and(|open| Arc::ptr_eq(open, expired)) {
            *session = None;
        }
    }

    pub(super) async fn submit_with_key(&self, command: Bytes) -> Result<Submitted, Refusal> {
        let (group, key, started) = (self.client.group(&self.group), random_id(), Instant::now());
        loop {
            match group.submit_with_key(&key, command.clone()).await {
                Err(error)
                    if (error.outcome_unknown() || is_outage(&error))
                        && started.elapsed() < KEY_RETRY_TIME =>
                {
                    sleep(RETRY_DELAY).await;
                }
                result => return Ok(result?),
            }
        }
    }

    /// Submits a command, retrying until it has an outcome. If the session expires while the outcome is
    /// unknown, the command is resubmitted in a new session only if `is_idempotent` is set.
    pub(super) async fn submit(&self, command: Bytes, is_idempotent: bool) -> Result<Submitted, Refusal> {
        let mut log_throttle = LogThrottle::default();
        let mut warn = |error: &ClientError| {
            if log_throttle.should_log() {
                tracing::warn!(group = self.group, "waiting for the cluster: {error}");
            }
        };
        loop {
            let session = match self.session().await {
                Ok(session) => session,
                Err(error) if is_retryable(&error) => {
                    warn(&error);
                    sleep(RETRY_DELAY).await;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let mut pending = session.command(command.clone()).await;
            let mut is_outcome_unknown = false;
            loop {
                match pending.submit().await {
                    Ok(submitted) => return Ok(submitted),
                    Err(error) if error.reason == reason::SESSION_EXPIRED => {
                        self.discard_session(&session).await;
                        if is_outcome_unknown && !is_idempotent {
                            return Err(RefusalKind::Unavailable.with_message(
                                "the session expired, so the outcome of the request is unknown",
                            ));
                        }
                        break;
                    }
                    Err(error) if is_retryable(&error) => {
                        warn(&error);
                        is_outcome_unknown |= error.outcome_unknown();
                        sleep(RETRY_DELAY).await;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
        }
    }
}
