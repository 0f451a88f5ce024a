//! Explicit sessions, in which the group applies each command once, however often it is submitted.

use crate::{
    Client, ClientError, Submitted,
    attempt::Attempt,
    retry::RetryPolicy,
    window::{Sequence, Window},
};
use bytes::Bytes;
use quorate_proto::v1::{
    CloseSessionRequest, KeepSessionRequest, OpenSessionRequest, SessionId, SubmitRequest,
};
use std::{sync::Arc, time::Duration};

/// A client's identity within a group, used to deduplicate retries. Created by [`Client::open_session`].
///
/// The group applies each command of a session at most once, so the client retries commands after a lost response.
/// Commands may be submitted concurrently, and are applied in the order in which they reach the group's log.
///
/// A session expires when it has been idle for its timeout. The client sends no keep-alives automatically: see
/// [`Session::keep_alive`]. Once the session has ended, commands fail with `SESSION_EXPIRED` and are not applied. A
/// command with an unanswered earlier attempt fails with `OUTCOME_UNKNOWN` instead.
#[derive(Debug)]
pub struct Session {
    shared: Arc<SessionState>,
}

#[derive(Debug)]
struct SessionState {
    client: Client,
    group: String,
    timeout: Duration,
    window: Arc<Window>,
}

/// A session command that can be resubmitted until its outcome is known. Created by [`Session::command`].
///
/// Dropping it before then abandons the result, but does not cancel an attempt in flight.
#[derive(Debug)]
pub struct OnceCommand {
    shared: Arc<SessionState>,
    sequence: Sequence,
    command: Bytes,
    may_be_applied: bool,
}

impl Client {
    /// Opens a session in `group` (`tenant/name`) that expires after being idle for `timeout`.
    ///
    /// `timeout` is rounded down to whole milliseconds. It must be between 1 second and the group's maximum.
    ///
    /// # Errors
    /// Fails if the group has reached its session limit, or no session can be opened before the deadline.
    pub async fn open_session(&self, group: &str, timeout: Duration) -> Result<Session, ClientError> {
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX).max(1);
        let (window, timeout) = self.open_window(group, timeout_ms, RetryPolicy::Idempotent).await?;
        Ok(Session {
            shared: Arc::new(SessionState { client: self.clone(), group: group.to_owned(), timeout, window }),
        })
    }

    /// Opens a session. Returns the `Window` that tracks the sequence numbers of its pending commands, and
    /// its idle timeout.
    pub(crate) async fn open_window(
        &self,
        group: &str,
        timeout_ms: u64,
        retry_policy: RetryPolicy,
    ) -> Result<(Arc<Window>, Duration), ClientError> {
        let request = OpenSessionRequest { group: group.to_owned(), timeout_ms };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.commands().open_session(request).await }
        };
        // Retrying is safe: a session opened by an attempt whose response was lost simply expires.
        let opened = self.call(self.leader_call(group, retry_policy), run).await?.into_inner();
        let missing_id_error = || ClientError::unexpected("the node's response contains no session ID");
        let window = Window::new(opened.session.ok_or_else(missing_id_error)?, opened.commands_max);
        Ok((window, Duration::from_millis(opened.timeout_ms)))
    }

    pub(crate) async fn close_session(&self, group: &str, session: SessionId) -> Result<(), ClientError> {
        let request = CloseSessionRequest { group: group.to_owned(), session: Some(session) };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.commands().close_session(request).await }
        };
        self.call(self.leader_call(group, RetryPolicy::Idempotent), run).await.map(drop)
    }
}

impl Session {
    /// Submits a command, and retries until its outcome is known or the client's deadline expires.
    ///
    /// To be able to retry beyond the deadline, use [`Session::command`] instead.
    ///
    /// # Errors
    /// [`ClientError::outcome_unknown`] returns `true` if the outcome could not be determined before the deadline or
    /// the end of the session. After any other error, the command was not applied and will not be.
    pub async fn submit(&self, command: impl Into<Bytes>) -> Result<Submitted, ClientError> {
        self.command(command).await.submit().await
    }

    /// Assigns the next sequence number to a command, without submitting it.
    ///
    /// Waits while the session's window of pending commands is full. The group sets the size of the window, which
    /// starts at the oldest [`OnceCommand`] that has not been dropped.
    pub async fn command(&self, command: impl Into<Bytes>) -> OnceCommand {
        let sequence = self.shared.window.acquire().await;
        OnceCommand { shared: self.shared.clone(), sequence, command: command.into(), may_be_applied: false }
    }

    /// Resets the session's idle timer without submitting a command. Every command also resets the timer.
    ///
    /// # Errors
    /// Fails if the session has ended, or the leader does not respond before the deadline.
    pub async fn keep_alive(&self) -> Result<(), ClientError> {
        let SessionState { client, group, window, .. } = &*self.shared;
        let answered_below = window.answered_below();
        let request =
            KeepSessionRequest { group: group.clone(), session: Some(window.session), answered_below };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.commands().keep_session(request).await }
        };
        client.call(client.leader_call(group, RetryPolicy::Idempotent), run).await.map(drop)
    }

    /// Closes the session. Commands in flight are still applied if they reach the log first.
    ///
    /// # Errors
    /// Fails if the leader does not respond before the deadline. The session then expires after its timeout.
    pub async fn close(self) -> Result<(), ClientError> {
        let SessionState { client, group, window, .. } = &*self.shared;
        client.close_session(group, window.session).await
    }

    /// Returns the session ID, as it appears in logs and requests: the Raft term in which the session was
    /// opened, and the session's number.
    #[must_use]
    pub fn id(&self) -> (u64, u64) {
        let SessionId { term, number } = self.shared.window.session;
        (term, number)
    }

    /// Returns the idle time after which the session expires.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.shared.timeout
    }
}

impl OnceCommand {
    /// Returns the command's sequence number within its session, starting at 1.
    #[must_use]
    pub fn sequence(&self) -> u64 {
        self.sequence.number
    }

    /// Submits the command, and retries until its outcome is known or the client's deadline expires.
    ///
    /// It is safe to call this method again after an unknown outcome.
    ///
    /// # Errors
    /// [`ClientError::outcome_unknown`] returns `true` if the outcome could not be determined before the deadline or
    /// the end of the session. After any other error, the command was not applied and will not be.
    pub async fn submit(&mut self) -> Result<Submitted, ClientError> {
        let SessionState { client, group, .. } = &*self.shared;
        let request = || SubmitRequest {
            group: group.clone(),
            command: self.command.clone(),
            ticket: Some(self.sequence.ticket()),
            ..SubmitRequest::default()
        };
        let retry_policy = RetryPolicy::InSession { may_be_applied: self.may_be_applied };
        // Set the flag first: if the caller drops this future in flight, the outcome is unknown.
        self.may_be_applied = true;
        let result = client.send_request(client.leader_call(group, retry_policy), request).await;
        let result = result.and_then(Submitted::try_from);
        self.may_be_applied = result.as_ref().is_err_and(ClientError::outcome_unknown);
        result
    }
}
