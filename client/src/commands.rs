//! The client's basic methods for submitting commands and running queries.

use crate::{
    Client, ClientError, Consistency, Queried, Submitted, attempt::Call, ranges::wire_route,
    retry::RetryPolicy,
};
use bytes::Bytes;
use quorate_proto::v1::{QueryRequest, QueryResponse, SubmitRequest};
use quorate_types::Route;
use std::time::Duration;

impl Client {
    /// Submits a command to `group` (`tenant/name`) and waits until it is applied.
    ///
    /// The command is applied at most once. It is not retried after a lost response; for that, use
    /// [`GroupHandle::submit`](crate::GroupHandle::submit).
    ///
    /// # Errors
    /// If [`ClientError::outcome_unknown`] returns `true`, the command may have been applied, or may be applied later.
    /// After any other error, the command was not applied and will not be.
    pub async fn submit(&self, group: &str, command: impl Into<Bytes>) -> Result<Submitted, ClientError> {
        let command = command.into();
        let request = || SubmitRequest {
            group: group.to_owned(),
            command: command.clone(),
            ..SubmitRequest::default()
        };
        self.send_request(self.leader_call(group, RetryPolicy::AtMostOnce), request).await?.try_into()
    }

    /// Runs a read-only query on the state machine of `group` (`tenant/name`), at the given consistency level.
    ///
    /// # Errors
    /// Fails if the group does not exist, or no node can answer the query before the deadline.
    pub async fn query(
        &self,
        group: &str,
        request: impl Into<Bytes>,
        consistency: Consistency,
    ) -> Result<Queried, ClientError> {
        self.query_at(group, None, &request.into(), consistency, self.config().deadline).await?.try_into()
    }

    /// Queries a group, or one key range of a sharded group, without following redirects to other ranges.
    pub(crate) async fn query_at(
        &self,
        group: &str,
        route: Option<&Route>,
        request: &Bytes,
        consistency: Consistency,
        deadline: Duration,
    ) -> Result<QueryResponse, ClientError> {
        let (consistency, max_staleness_ms) = consistency.to_wire();
        let request = || QueryRequest {
            group: group.to_owned(),
            request: request.clone(),
            consistency: consistency.into(),
            max_staleness_ms,
            route: route.map(wire_route),
        };
        let call = Call { leader_only: false, deadline, ..self.leader_call(group, RetryPolicy::Read) };
        self.send_request(call, request).await
    }

    pub(crate) fn leader_call<'a>(&self, group: &'a str, retry_policy: RetryPolicy) -> Call<'a> {
        Call { group: Some(group), leader_only: true, ..self.any_node_call(retry_policy) }
    }

    pub(crate) fn any_node_call(&self, retry_policy: RetryPolicy) -> Call<'static> {
        Call {
            group: None,
            leader_only: false,
            retry_policy,
            deadline: self.config().deadline,
            retries_entry_full: false,
        }
    }
}
