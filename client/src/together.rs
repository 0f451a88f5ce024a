//! Commands and queries, which travel together with those of other callers.
//!
//! Nearly all go to a node that is known and speaks, and are answered there at once. That much is done here, with no
//! timer and little memory: a caller's future is read whenever it wakes, and hundreds of large ones fit into no cache of
//! a processor. Any other call goes on [as all calls do](Client::call).

use crate::{
    Client, ClientError,
    attempt::{Attempt, Begun, Call},
    batch::{Asked, REQUEST_BYTES_MAX},
    failed::Failed,
    seldom::seldom,
};
use quorate_proto::v1::{
    Outcome, QueryRequest, QueryResponse, SubmitRequest, SubmitResponse, batched_answer::Result as Answer,
    outcome,
};
use tokio::time::Instant;
use tonic::{Response, Status};

/// A command or a query.
pub(crate) trait Request: Sized {
    type Response;

    /// The bytes for the plugin.
    fn bytes(&self) -> usize;

    fn into_asked(self) -> Asked;

    /// The answer if it is one to such a request.
    fn response(answer: Answer) -> Result<Self::Response, Answer>;

    /// Makes it a call of its own.
    async fn alone(self, attempt: &Attempt) -> Result<Response<Self::Response>, Status>;
}

impl Request for SubmitRequest {
    type Response = SubmitResponse;

    fn bytes(&self) -> usize {
        self.command.len()
    }

    fn into_asked(self) -> Asked {
        Asked::Submit(self)
    }

    fn response(answer: Answer) -> Result<SubmitResponse, Answer> {
        if let Answer::Applied(applied) = answer { Ok(applied) } else { Err(answer) }
    }

    async fn alone(self, attempt: &Attempt) -> Result<Response<SubmitResponse>, Status> {
        attempt.commands().submit(attempt.request(self)).await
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

    async fn alone(self, attempt: &Attempt) -> Result<Response<QueryResponse>, Status> {
        attempt.commands().query(attempt.request(self)).await
    }
}

/// The bytes that the plugin has answered.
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

impl Client {
    /// Makes a call with the request that `request` gives for each attempt.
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
                Ok(answer) if said_bytes(&answer) <= self.config().answer_bytes_max => {
                    match R::response(answer) {
                        Ok(response) => return Ok(response),
                        Err(other) => Ok(other),
                    }
                }
                other => other,
            };
            sent.put_back(other);
        }
        seldom(|| self.go_on(call, started, begun, |attempt| self.attempt_with(attempt, &request))).await
    }

    /// Sends a request, if there is nothing to find out or to wait for before that.
    fn begin(&self, call: Call<'_>, request: impl Request, now: Instant) -> Option<Begun> {
        if !self.travels_together(&request) || call.deadline < self.config().attempt_time_min {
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

    async fn attempt_with<R: Request>(
        &self,
        mut attempt: Attempt,
        request: impl Fn() -> R,
    ) -> Result<R::Response, Failed> {
        let together = self.travels_together(&request());
        let answer = if together { attempt.together(|| request().into_asked()).await } else { None };
        let Some(answer) = answer.transpose()? else {
            let answered = seldom(|| request().alone(&attempt)).await;
            return answered
                .map(Response::into_inner)
                .map_err(|status| Failed::of(attempt.address(), &status));
        };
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
