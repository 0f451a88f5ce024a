//! Forks groups: a node copies a group's state on the client's behalf.

use crate::{Client, ClientError, attempt::Attempt, attempt_error::AttemptError, retry::RetryPolicy};
use quorate_proto::v1::{ForkGroupRequest, ForkGroupResponse};

impl Client {
    /// Starts to copy a group within the cluster, or waits for the copy that `request.operation` identifies.
    ///
    /// Until the response has a `group`, repeat the call with the response's `operation`.
    ///
    /// # Errors
    /// Fails if the source does not exist or the name is in use. If the response to the first call is lost, that call
    /// returns `OUTCOME_UNKNOWN` and is not retried.
    pub async fn fork_group(&self, request: ForkGroupRequest) -> Result<ForkGroupResponse, ClientError> {
        let retry_policy =
            if request.operation.is_empty() { RetryPolicy::AtMostOnce } else { RetryPolicy::Idempotent };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                let response = attempt.forks().fork(request).await;
                response
                    .map_err(|status| AttemptError::from_feature_status(attempt.address(), &status, "forks"))
            }
        };
        Ok(self.call(self.any_node_call(retry_policy), run).await?.into_inner())
    }
}
