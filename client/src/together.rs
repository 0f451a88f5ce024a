//! The fast path for commands and queries, which are batched with those of other callers.
//!
//! Nearly all requests go to a known, responsive node, which answers promptly. This module handles that case
//! with no timer and little memory: a caller's future is read whenever it wakes, and hundreds of large
//! futures do not fit into a CPU cache. All other cases continue on [the general path](Client::call).

use crate::{
    Client, ClientError,
    attempt::{Attempt, Begun, Call},
    batch::{Asked, REQUEST_BYTES_MAX},
    failed::Failed,
    key_support,
    seldom::seldom,
};
use quorate_proto::v1::{
    Outcome, QueryRequest, QueryResponse, SubmitRequest, SubmitResponse, TrapKind,
    batched_answer::Result as Answer, outcome,
};
use tokio::time::Instant;
use tonic::Status;

/// A command or a query, which can be sent in a batch or as a unary call.
pub(crate) trait Request: Sized {
    type Response;

    /// Returns the size of the payload for the plugin, in bytes.
    fn bytes(&self) -> usize;

    fn has_key(&self) -> bool {
        false
    }

    fn into_asked(self) -> Asked;

    /// Extracts the response, or returns `answer` unchanged if it has the wrong type for this request.
    fn response(answer: Answer) -> Result<Self::Response, Answer>;

    /// Sends the request as a unary call instead of in a batch.
    async fn alone(self, attempt: &Attempt) -> Result<Answer, Status>;
}

impl Request for SubmitRequest {
    type Response = SubmitResponse;

    fn bytes(&self) -> usize {
        self.command.len()
    }

    fn has_key(&self) -> bool {
        !self.idempotency_key.is_empty()
    }

    fn into_asked(self) -> Asked {
        Asked::Submit(self)
    }

    fn response(answer: Answer) -> Result<SubmitResponse, Answer> {
        if let Answer::Applied(applied) = answer { Ok(applied) } else { Err(answer) }
    }

    async fn alone(self, attempt: &Attempt) -> Result<Answer, Status> {
        Ok(Answer::Applied(attempt.commands().submit(attempt.request(self)).await?.into_inner()))
    }
}

impl Request for QueryRequest {
    type Response = QueryResponse;

    fn bytes(&self) -> usize {
        self.request.len()
    }

    fn into_asked(self) -> Asked {
        Asked::Query(self)
    }

    fn response(answer: Answer) -> Result<QueryResponse, Answer> {
        if let Answer::Queried(queried) = answer { Ok(queried) } else { Err(answer) }
    }

    async fn alone(self, attempt: &Attempt) -> Result<Answer, Status> {
        Ok(Answer::Queried(attempt.commands().query(attempt.request(self)).await?.into_inner()))
    }
}

/// Returns the size of the plugin's reply or rejection, in bytes.
fn said_bytes(answer: &Answer) -> usize {
    let outcome = match answer {
        Answer::Applied(applied) => &applied.outcome,
        Answer::Queried(queried) => &queried.outcome,
        Answer::Failure(_) => return 0,
    };
    match outcome {
        Some(Outcome {
            result: Some(outcome::Result::Reply(said) | outcome::Result::Rejection(said)),
            ..
        }) => said.len(),
        _ => 0,
    }
}

/// Returns whether the command did not run because its log entry was full, and the call retries in that case.
fn needs_next_entry(call: Call<'_>, answer: &Answer) -> bool {
    let Answer::Applied(SubmitResponse { outcome: Some(Outcome { result, .. }), .. }) = answer else {
        return false;
    };
    call.retries_entry_full
        && matches!(result, Some(outcome::Result::Trapped(trap)) if trap.kind() == TrapKind::EntryFull)
}

impl Client {
    /// Sends a command or query, with retries. `request` builds the request for each attempt.
    pub(crate) async fn ask<R: Request>(
        &self,
        call: Call<'_>,
        request: impl Fn() -> R,
    ) -> Result<R::Response, ClientError> {
        let started = Instant::now();
        let mut begun = self.begin(call, request(), started);
        if let Some(Begun { sent, .. }) = &mut begun
            && let Some(answer) = sent.answer_unless_reminded().await
        {
            let other = match answer {
                Ok(answer)
                    if said_bytes(&answer) <= self.config().answer_bytes_max
                        && !needs_next_entry(call, &answer) =>
                {
                    match R::response(answer) {
                        Ok(response) => return Ok(response),
                        Err(other) => Ok(other),
                    }
                }
                other => other,
            };
            sent.put_back(other);
        }
        seldom(|| self.go_on(call, started, begun, |attempt| self.attempt_with(call, attempt, &request)))
            .await
    }

    /// Sends the first attempt immediately. Returns `None` if it would first have to find the leader,
    /// connect, or wait.
    fn begin(&self, call: Call<'_>, request: impl Request, now: Instant) -> Option<Begun> {
        if !self.travels_together(&request)
            || self.needs_key_check(&request)
            || call.deadline < self.config().attempt_time_min
        {
            return None;
        }
        let speaking = |address: &str| self.connections().speaking(address, self.config(), now);
        let (connection, turn) = match self.leaders().with(call.group?, speaking) {
            Some(connection) => (connection?, None),
            None if call.leader_only => return None,
            None => {
                let turn = self.first_turn();
                (speaking(self.address_of(turn))?, Some(turn))
            }
        };
        let (time_left, remind_by) =
            (self.attempt_time(call, call.deadline), Some(now + self.patience(call)));
        let sent =
            connection.batches.send_at_once(request.into_asked(), self.trace(), time_left, remind_by)?;
        Some(Begun { connection, turn, sent })
    }

    fn travels_together(&self, request: &impl Request) -> bool {
        self.config().batches && request.bytes() <= REQUEST_BYTES_MAX
    }

    fn needs_key_check(&self, request: &impl Request) -> bool {
        request.has_key() && !self.connections().key_support.is_confirmed()
    }

    async fn attempt_with<R: Request>(
        &self,
        call: Call<'_>,
        mut attempt: Attempt,
        request: impl Fn() -> R,
    ) -> Result<R::Response, Failed> {
        if self.needs_key_check(&request()) {
            seldom(|| key_support::check(&attempt)).await?;
        }
        let together = self.travels_together(&request());
        let answer = if together { attempt.together(|| request().into_asked()).await } else { None };
        let answer = match answer {
            Some(Err(unsent @ Failed::Unsent(_))) => {
                // A malformed token ends the stream before it has a caller to report the error to.
                self.connections().credentials().header().map_err(Failed::Told)?;
                return Err(unsent);
            }
            Some(answer) => answer?,
            None => seldom(|| request().alone(&attempt))
                .await
                .map_err(|status| Failed::of(attempt.address(), &status))?,
        };
        if needs_next_entry(call, &answer) {
            return Err(Failed::Told(ClientError::entry_full()));
        }
        let lost = |what: &str| Failed::Lost(ClientError::unexpected(what));
        let (bytes, bytes_max) = (said_bytes(&answer), self.config().answer_bytes_max);
        if bytes > bytes_max {
            return Err(lost(&format!(
                "the response of {bytes} bytes exceeds this client's limit of {bytes_max}"
            )));
        }
        R::response(answer).map_err(|_| lost("unexpected response type from the node"))
    }
}
