//! Commands that are applied once, however often they are submitted.

use crate::{Client, ClientError, Submitted, attempt::Attempt, retry::Repeat};
use bytes::Bytes;
use quorate_proto::v1::{
    CloseSessionRequest, KeepSessionRequest, OpenSessionRequest, SessionId, SubmitRequest, Ticket,
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::Notify;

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
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    group: String,
    id: SessionId,
    timeout: Duration,
    commands_max: u64,
    sequences: Mutex<Sequences>,
    /// A sequence is done.
    done: Notify,
}

#[derive(Debug)]
struct Sequences {
    next: u64,
    /// Those that are not done.
    pending: BTreeSet<u64>,
}

/// A session command that can be resubmitted until its outcome is known. Created by [`Session::command`].
///
/// Dropping it before then abandons the result, but does not cancel an attempt in flight.
#[derive(Debug)]
pub struct OnceCommand {
    shared: Arc<Shared>,
    sequence: u64,
    command: Bytes,
    may_be_done: bool,
}

impl Sequences {
    fn answered_below(&self) -> u64 {
        self.pending.first().copied().unwrap_or(self.next)
    }

    /// The next sequence, unless it is too far ahead of what is not done.
    fn take(&mut self, commands_max: u64) -> Option<u64> {
        if self.next - self.answered_below() >= commands_max {
            return None;
        }
        let sequence = self.next;
        self.next += 1;
        self.pending.insert(sequence);
        Some(sequence)
    }
}

impl Shared {
    fn sequences(&self) -> MutexGuard<'_, Sequences> {
        self.sequences.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn take(&self) -> u64 {
        loop {
            let done = self.done.notified();
            if let Some(sequence) = self.sequences().take(self.commands_max) {
                return sequence;
            }
            done.await;
        }
    }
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
        let request = OpenSessionRequest { group: group.to_owned(), timeout_ms };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.commands().open_session(request).await }
        };
        // One that was opened by an attempt whose answer is lost ends by itself.
        let opened = self.call(self.at_leader(group, Repeat::Harmless), run).await?.into_inner();
        let nothing = || ClientError::unexpected("the node's response contains no session ID");
        let shared = Shared {
            client: self.clone(),
            group: group.to_owned(),
            id: opened.session.ok_or_else(nothing)?,
            timeout: Duration::from_millis(opened.timeout_ms),
            commands_max: opened.commands_max.max(1),
            sequences: Mutex::new(Sequences { next: 1, pending: BTreeSet::new() }),
            done: Notify::new(),
        };
        Ok(Session { shared: Arc::new(shared) })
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
        let sequence = self.shared.take().await;
        OnceCommand { shared: self.shared.clone(), sequence, command: command.into(), may_be_done: false }
    }

    /// Resets the session's idle timer without submitting a command. Every command also resets the timer.
    ///
    /// # Errors
    /// Fails if the session has ended, or the leader does not respond before the deadline.
    pub async fn keep_alive(&self) -> Result<(), ClientError> {
        let Shared { client, group, id, .. } = &*self.shared;
        let answered_below = self.shared.sequences().answered_below();
        let request = KeepSessionRequest { group: group.clone(), session: Some(*id), answered_below };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.commands().keep_session(request).await }
        };
        client.call(client.at_leader(group, Repeat::Harmless), run).await.map(drop)
    }

    /// Closes the session. Commands in flight are still applied if they reach the log first.
    ///
    /// # Errors
    /// Fails if the leader does not respond before the deadline. The session then expires after its timeout.
    pub async fn close(self) -> Result<(), ClientError> {
        let Shared { client, group, id, .. } = &*self.shared;
        let request = CloseSessionRequest { group: group.clone(), session: Some(*id) };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.commands().close_session(request).await }
        };
        client.call(client.at_leader(group, Repeat::Harmless), run).await.map(drop)
    }

    /// Returns the session ID used in logs and tickets: the Raft term in which the session was opened, and its number.
    #[must_use]
    pub fn id(&self) -> (u64, u64) {
        (self.shared.id.term, self.shared.id.number)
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
        self.sequence
    }

    /// Submits the command, and retries until its outcome is known or the client's deadline expires.
    ///
    /// It is safe to call this method again after an unknown outcome.
    ///
    /// # Errors
    /// [`ClientError::outcome_unknown`] returns `true` if the outcome could not be determined before the deadline or
    /// the end of the session. After any other error, the command was not applied and will not be.
    pub async fn submit(&mut self) -> Result<Submitted, ClientError> {
        let Shared { client, group, id, .. } = &*self.shared;
        let (sequence, command) = (self.sequence, self.command.clone());
        let request = || {
            let answered_below = self.shared.sequences().answered_below().min(sequence);
            let ticket = Some(Ticket { session: Some(*id), sequence, answered_below });
            SubmitRequest { group: group.clone(), command: command.clone(), ticket }
        };
        let repeat = Repeat::InSession { may_be_done: self.may_be_done };
        // Whoever drops this on its way does not learn what became of it.
        self.may_be_done = true;
        let answered = client.ask(client.at_leader(group, repeat), request).await;
        let answered = answered.and_then(Submitted::try_from);
        self.may_be_done = answered.as_ref().is_err_and(ClientError::outcome_unknown);
        answered
    }
}

impl Drop for OnceCommand {
    fn drop(&mut self) {
        self.shared.sequences().pending.remove(&self.sequence);
        self.shared.done.notify_waiters();
    }
}
