//! Runs the queries of one `Batch` message that differ only in their payloads and their `Route`s (routing
//! keys).
//!
//! Such queries share one quorum confirmation, and are passed between threads as a unit.

use super::answers::query_answer;
use crate::ApiError;
use bytes::Bytes;
use quorate_catalog::Allowed;
use quorate_proto::v1;
use quorate_runtime::{Consistency, Deadline, Destination, NodeHandle, RequestError};
use quorate_types::{Caller, GroupName, Route};

/// The maximum number of queries that run as a unit. Larger sets are split, so that several threads can
/// answer them.
pub(super) const QUERY_BATCH_MAX: usize = 64;

/// A non-empty set of queries that run as a unit.
pub(super) struct QueryBatch {
    pub(super) group: Allowed<GroupName>,
    pub(super) caller: Option<Caller>,
    pub(super) consistency: Consistency,
    pub(super) deadline: Deadline,
    /// The client's sequence number for each request.
    pub(super) sequences: Vec<u64>,
    pub(super) requests: Vec<Bytes>,
    pub(super) routes: Vec<Option<Route>>,
}

/// The result of one future of a `Batch` stream.
pub(super) struct Completion {
    pub(super) answers: Vec<v1::BatchedAnswer>,
    /// The queries that have not run yet, and must be started again.
    pub(super) remaining: Vec<QueryBatch>,
}

impl From<v1::BatchedAnswer> for Completion {
    fn from(answer: v1::BatchedAnswer) -> Self {
        Self { answers: vec![answer], remaining: Vec::new() }
    }
}

impl QueryBatch {
    /// Answers the first query, and as many of the following ones as fit into a short time slice.
    pub(super) async fn run(mut self, node: NodeHandle) -> Completion {
        let result = match node.routing.resolve(&self.group, self.deadline).await {
            Ok(Destination::Sharded(_)) => return Box::pin(self.run_sharded(&node)).await,
            Ok(Destination::Group(group)) => {
                node.requests
                    .queries(
                        group,
                        &self.requests,
                        &self.routes,
                        self.caller.as_ref(),
                        self.consistency,
                        self.deadline,
                    )
                    .await
            }
            Err(error) => Err(error),
        };
        let sequences = self.sequences.iter().copied();
        let answers: Vec<_> = match result {
            Ok(answers) => sequences
                .zip(answers)
                .map(|(sequence, answer)| {
                    query_answer(sequence, answer.map(|answer| (answer, None)).map_err(ApiError::from))
                })
                .collect(),
            Err(error) => {
                let affected =
                    if matches!(error, RequestError::RequestTooLarge { .. }) { 1 } else { usize::MAX };
                let error = ApiError::from(error);
                sequences.take(affected).map(|sequence| query_answer(sequence, Err(error.clone()))).collect()
            }
        };
        let mut rest = self.split_off(answers.len());
        // The queries are evidently slow, so split the remainder to answer both halves concurrently.
        let half = rest.split_off(rest.requests.len() / 2);
        Completion {
            answers,
            remaining: [rest, half].into_iter().filter(|rest| !rest.requests.is_empty()).collect(),
        }
    }

    /// Routes each query separately, so that a query whose key is moving between ranges (shards) does not
    /// delay the others.
    async fn run_sharded(mut self, node: &NodeHandle) -> Completion {
        if self.requests.len() > 1 {
            let remaining = (0..self.requests.len()).rev().map(|index| self.split_off(index)).collect();
            return Completion { answers: Vec::new(), remaining };
        }
        let (request, route, caller) = (self.requests.remove(0), self.routes.remove(0), self.caller.as_ref());
        let outcome =
            node.routing.query(&self.group, request, route, caller, self.consistency, self.deadline).await;
        query_answer(self.sequences[0], outcome.map_err(ApiError::from)).into()
    }

    fn split_off(&mut self, index: usize) -> Self {
        let (sequences, requests) = (self.sequences.split_off(index), self.requests.split_off(index));
        let routes = self.routes.split_off(index);
        Self { group: self.group.clone(), caller: self.caller.clone(), sequences, requests, routes, ..*self }
    }
}
