//! Shows and controls the messages that a group has sent to other groups.

use crate::{Client, ClientError, attempt::Attempt, attempt_error::AttemptError, retry::RetryPolicy};
use quorate_proto::v1::{
    DropMessagesRequest, GetOutboxRequest, GetOutboxResponse, HoldOutboxRequest, ReleaseOutboxRequest,
};
use tonic::Status;

impl Client {
    /// Summarizes a group's pending messages. The response lists the ranges that are missing from its sums.
    ///
    /// # Errors
    /// Fails if the group does not exist, or the cluster is not finalized.
    pub async fn outbox(&self, name: &str) -> Result<GetOutboxResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(GetOutboxRequest { name: name.to_owned() });
            async move {
                attempt.groups().outbox(request).await.map_err(|status| classify_error(&attempt, &status))
            }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Stops delivering a group's messages. Those in flight may still run.
    ///
    /// # Errors
    /// Fails without the tenant's admin role. After `OUTBOX_CHANGE_INCOMPLETE`, some ranges may have made the change.
    pub async fn hold_outbox(&self, name: &str) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(HoldOutboxRequest { name: name.to_owned() });
            async move {
                attempt
                    .groups()
                    .hold_outbox(request)
                    .await
                    .map_err(|status| classify_error(&attempt, &status))
            }
        };
        self.call(self.any_node_call(RetryPolicy::Idempotent), run).await.map(drop)
    }

    /// Resumes delivering a group's messages.
    ///
    /// # Errors
    /// As for [`Client::hold_outbox`].
    pub async fn release_outbox(&self, name: &str) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(ReleaseOutboxRequest { name: name.to_owned() });
            async move {
                attempt
                    .groups()
                    .release_outbox(request)
                    .await
                    .map_err(|status| classify_error(&attempt, &status))
            }
        };
        self.call(self.any_node_call(RetryPolicy::Idempotent), run).await.map(drop)
    }

    /// Gives up on a group's pending messages to one destination. **They may or may not have run.**
    ///
    /// # Errors
    /// As for [`Client::hold_outbox`], and unless the request sets `accept_loss`. If the response is lost, the call
    /// returns `OUTCOME_UNKNOWN`, because a retry would also drop newer messages.
    pub async fn drop_messages(&self, request: DropMessagesRequest) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                attempt
                    .groups()
                    .drop_messages(request)
                    .await
                    .map_err(|status| classify_error(&attempt, &status))
            }
        };
        self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await.map(drop)
    }
}

fn classify_error(attempt: &Attempt, status: &Status) -> AttemptError {
    AttemptError::from_feature_status(attempt.address(), status, "messages between groups")
}
