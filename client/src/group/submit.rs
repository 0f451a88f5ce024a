//! Submits commands with a session, with an idempotency key, or without deduplication.

use super::{
    GroupHandle,
    key_expiry::{USER_DEADLINE_MAX, until_key_may_expire},
    routing::Deduplication,
    sessions::SharedSession,
};
use crate::{
    ClientError, Submitted, attempt::Call, boxed::run_boxed, ranges::wire_route, reason, retry::RetryPolicy,
};
use bytes::Bytes;
use quorate_proto::v1::SubmitRequest;
use quorate_types::{Backoff, IdempotencyKey};
use std::{
    hash::{BuildHasher, RandomState},
    pin::pin,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::time::{Instant, sleep};

const UNKNOWN_OUTCOME_REMEDY: &str = "query the state before submitting the command again";

impl GroupHandle {
    /// Submits a command, and retries until its outcome is known. The group applies it only once.
    ///
    /// The client opens a session for the first command, and a new one whenever that has expired. Concurrent commands
    /// are applied in any order. Dropping the future abandons the result, but the command may still be applied.
    ///
    /// End users have no sessions. Their commands get a random idempotency key, and a deadline of at most four minutes.
    ///
    /// # Errors
    /// [`ClientError::outcome_unknown`] returns `true` if a response was lost, and no retry succeeded before the
    /// deadline or the expiry of the session. After any other error, the command was not applied and will not be.
    pub async fn submit(&self, command: impl Into<Bytes>) -> Result<Submitted, ClientError> {
        let (command, started) = (command.into(), Instant::now());
        let credentials = self.client.connections().credentials();
        if !credentials.is_user() {
            let send = |range, deadline| self.submit_in_session(range, &command, deadline);
            match self.send_routed(Deduplication::Session, send).await {
                Err(error) if error.is_denied_to_users() => credentials.mark_as_user(),
                result => return result,
            }
        }
        run_boxed(|| self.submit_as_user(command, started)).await
    }

    async fn submit_as_user(&self, command: Bytes, started: Instant) -> Result<Submitted, ClientError> {
        let deadline = self.client.config().deadline.saturating_sub(started.elapsed());
        let random = RandomState::new();
        let key = format!("{:016x}{:016x}", random.hash_one(0), random.hash_one(1));
        let submitted = self.with_deadline(deadline).submit_with_key(&key, command).await;
        submitted.map_err(|error| error.with_remedy_if_unknown(UNKNOWN_OUTCOME_REMEDY))
    }

    async fn submit_in_session(
        &self,
        session: Arc<SharedSession>,
        command: &Bytes,
        deadline: Duration,
    ) -> Result<Submitted, ClientError> {
        let (config, started) = (self.client.config(), Instant::now());
        let time_left = || deadline.saturating_sub(started.elapsed());
        let mut backoff = Backoff::new(config.backoff_min, config.backoff_max);
        loop {
            let client = self.open_client()?;
            let sequence = match session.try_acquire_sequence() {
                Some(sequence) => sequence,
                None => run_boxed(|| session.acquire_sequence(client, time_left())).await?,
            };
            let request =
                || SubmitRequest { ticket: Some(sequence.ticket()), ..self.request(&session, command) };
            let call = self.call(&session, RetryPolicy::Deduplicated, time_left());
            let error = match client.send_request(call, request).await {
                Ok(response) => return response.try_into(),
                Err(error) => error,
            };
            // After an attempt with an unknown outcome, the reason is `OUTCOME_UNKNOWN`. With the two reasons
            // below, the command was thus not applied, and a new ticket cannot cause a duplicate.
            match error.reason.as_str() {
                reason::SESSION_EXPIRED => session.invalidate(&sequence.window),
                reason::SESSION_WINDOW_FULL => {}
                _ => {
                    return Err(error.with_remedy_if_unknown(UNKNOWN_OUTCOME_REMEDY));
                }
            }
            drop(sequence);
            let delay = backoff.next_delay();
            if time_left().saturating_sub(delay) <= config.attempt_time_min {
                return Err(error);
            }
            run_boxed(|| sleep(delay)).await;
        }
    }

    /// Submits a command with an idempotency key of 1 to 255 printable ASCII characters, without a session.
    ///
    /// For the group's `idempotency_retention_ms`, any client that repeats the key and the command receives the first
    /// outcome, even a rejection or a trap, with [`Submitted::repeated`] set.
    ///
    /// An end user's keys are their own, and last for `user_idempotency_retention_ms`, at least five minutes. Once the
    /// client has learned that it is an end user, it limits the deadline to four minutes.
    ///
    /// # Errors
    /// Returns `IDEMPOTENCY_KEY_REUSED` if the key belongs to a different command, `IDEMPOTENCY_KEYS_FULL` if the group
    /// cannot store it, and `NOT_FINALIZED` if the cluster does not support keys yet. After an
    /// [unknown outcome](ClientError::outcome_unknown), it is safe to repeat the call.
    pub async fn submit_with_key(
        &self,
        key: &str,
        command: impl Into<Bytes>,
    ) -> Result<Submitted, ClientError> {
        key.parse::<IdempotencyKey>().map_err(|error| ClientError::invalid(error.to_string()))?;
        let (client, command) = (&self.client, &command.into());
        let send = |range: Arc<SharedSession>, deadline| async move {
            let request =
                || SubmitRequest { idempotency_key: key.to_owned(), ..self.request(&range, command) };
            client.send_request(self.call(&range, RetryPolicy::Deduplicated, deadline), request).await
        };
        let is_user = client.connections().credentials().is_user();
        let limited = (is_user && client.config().deadline > USER_DEADLINE_MAX)
            .then(|| self.with_deadline(USER_DEADLINE_MAX));
        let attempts =
            pin!(limited.as_ref().unwrap_or(self).send_routed(Deduplication::IdempotencyKey, send));
        let response =
            until_key_may_expire(attempts, client.connections().credentials(), SystemTime::now).await;
        let response = response.map_err(|error| {
            error.with_remedy_if_unknown("retry with the same idempotency key, before it expires")
        })?;
        client.connections().key_support.confirm();
        response.try_into()
    }

    /// Submits a command without a session, and never retries it after a lost response.
    ///
    /// # Errors
    /// If [`ClientError::outcome_unknown`] returns `true`, the command may have been applied, or may be applied later.
    /// After any other error, the command was not applied and will not be.
    pub async fn submit_at_most_once(&self, command: impl Into<Bytes>) -> Result<Submitted, ClientError> {
        let command = &command.into();
        let send = |range: Arc<SharedSession>, deadline| async move {
            self.client
                .send_request(self.call(&range, RetryPolicy::AtMostOnce, deadline), || {
                    self.request(&range, command)
                })
                .await
        };
        self.send_routed(Deduplication::None, send).await?.try_into()
    }

    fn request(&self, range: &SharedSession, command: &Bytes) -> SubmitRequest {
        SubmitRequest {
            group: range.group.clone(),
            command: command.clone(),
            route: self.route.as_ref().map(wire_route),
            ..SubmitRequest::default()
        }
    }

    fn call<'a>(&self, range: &'a SharedSession, retry_policy: RetryPolicy, deadline: Duration) -> Call<'a> {
        Call { deadline, retries_entry_full: true, ..self.client.leader_call(&range.group, retry_policy) }
    }
}
