//! The state that all API services share, and the steps that every call passes through.

use super::{
    ApiError,
    asker::Asker,
    asks::{Act, Asks},
    deadline,
    forks::Forks,
    gate::Gate,
    http::Leaders,
    trace,
};
use futures::future::BoxFuture;
use quorate_catalog::{Anything, Needs};
use quorate_runtime::{Deadline, ManagementPermit, NodeHandle, in_trace, on_behalf_of};
use std::{future::Future, sync::Arc, time::Instant};
use tokio::sync::Mutex;
use tonic::{Request, Response, Status};

/// Implements every service of `quorate.v1`. The handlers of each service are in their own module.
#[derive(Clone)]
pub(super) struct Api {
    pub(super) node: NodeHandle,
    pub(super) gate: Gate,
    pub(super) started: Instant,
    pub(super) leaders: Arc<Leaders>,
    pub(super) forks: Arc<Forks>,
    /// Held while metrics are collected, so that all scrapers together use at most one core.
    pub(super) scraping: Arc<Mutex<()>>,
}

impl Api {
    pub(super) fn new(node: NodeHandle) -> Self {
        Self {
            node,
            gate: Gate::default(),
            started: Instant::now(),
            leaders: Arc::default(),
            forks: Arc::default(),
            scraping: Arc::default(),
        }
    }

    /// Runs a call's handler with the common steps: passes the shutdown gate, authenticates and authorizes
    /// the caller, derives the deadline, and converts errors to a gRPC status.
    ///
    /// The future is boxed so that the compiler proves it `Send` only once. Proving that for each of a
    /// hundred methods takes minutes.
    pub(super) fn answer<'a, Asked, Answer, Work>(
        &'a self,
        request: Request<Asked>,
        work: impl FnOnce(Asked, Deadline) -> Work + Send + 'a,
    ) -> BoxFuture<'a, Result<Response<Answer>, Status>>
    where
        Asked: Asks + Send + 'a,
        Answer: Send + 'a,
        Work: Future<Output = Result<Answer, ApiError>> + Send + 'a,
    {
        self.answer_to(request, |asked, deadline, _| work(asked, deadline))
    }

    /// Like `handle`, but also passes the caller's `AuthContext` to the handler.
    pub(super) fn answer_to<'a, Asked, Answer, Work>(
        &'a self,
        request: Request<Asked>,
        work: impl FnOnce(Asked, Deadline, Asker) -> Work + Send + 'a,
    ) -> BoxFuture<'a, Result<Response<Answer>, Status>>
    where
        Asked: Asks + Send + 'a,
        Answer: Send + 'a,
        Work: Future<Output = Result<Answer, ApiError>> + Send + 'a,
    {
        Box::pin(async move {
            let mut span =
                self.node.traces.start_server_span(|| Asked::ACT.method().to_owned(), trace::of_call(request.metadata()));
            let context = span.as_ref().map(|span| span.context().clone());
            let answered = in_trace(context, self.answer_in_trace(request, work)).await;
            if let (Some(span), Err(status)) = (&mut span, &answered) {
                span.set_error(status.message());
            }
            answered
        })
    }

    async fn answer_in_trace<Asked, Answer, Work>(
        &self,
        request: Request<Asked>,
        work: impl FnOnce(Asked, Deadline, Asker) -> Work + Send,
    ) -> Result<Response<Answer>, Status>
    where
        Asked: Asks + Send,
        Work: Future<Output = Result<Answer, ApiError>> + Send,
    {
        let _inside = self.gate.enter()?;
        let deadline = deadline::of(request.metadata(), &self.node.config.current());
        let asker =
            Asker::find(&self.node, request.metadata(), request.extensions(), Asked::ACT, deadline).await?;
        let mut asked = request.into_inner();
        asked.check(&asker)?;
        let _permit = self.pace(Asked::ACT, asked.subject(), &asker, deadline).await?;
        let note = asked.note(&asker);
        // Errors are redacted only for operators, who cannot make any other calls.
        let is_of_operators = matches!(Asked::ACT.needs(), Needs::Operator | Needs::RoleOrOperator(_));
        let may_redact = is_of_operators.then(|| asker.clone());
        let caller = asker.caller();
        let answered = on_behalf_of(caller, work(asked, deadline, asker)).await;
        if Asked::IS_LIST {
            // The list may come from a newer catalog state, in which the caller's tenant was deleted and its
            // name reused.
            self.node.authorizer.allow(&caller, Asked::ACT, Anything).map_err(ApiError::from)?;
        }
        if let Some(note) = note {
            note.finish(answered.as_ref().err().map(ApiError::reason));
        }
        let answered = answered.map_err(|error| match may_redact {
            Some(asker) => asker.redact_error(error),
            None => error,
        });
        Ok(Response::new(answered?))
    }

    /// Waits until the node admits a tenant's management call. Other calls pass immediately.
    pub(super) async fn pace(
        &self,
        act: Act,
        subject: &str,
        asker: &Asker,
        deadline: Deadline,
    ) -> Result<Option<ManagementPermit<'_>>, ApiError> {
        let Some(kind) = act.management_kind() else { return Ok(None) };
        let Some(tenant) = asker.charged_tenant(subject) else { return Ok(None) };
        let permit = tokio::select! {
            biased;
            permit = Box::pin(self.node.quotas.admit_management(tenant.as_str(), kind, deadline)) => permit?,
            error = self.gate.closed() => return Err(error),
        };
        // The token may have been revoked during the wait.
        asker.may(Anything)?;
        Ok(Some(permit))
    }

    /// Returns the numbers of active uploads and watches.
    pub(super) fn in_use(&self) -> (usize, usize) {
        self.node.quotas.uploads_and_watches()
    }
}
