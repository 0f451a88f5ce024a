//! Deleting and undeleting groups.

use crate::{Client, ClientError, Group, attempt::Attempt, retry::RetryPolicy};
use quorate_proto::v1::{
    DeleteGroupRequest, DeleteGroupResponse, DeleteRetentionRequest, UndeleteGroupRequest,
};
use std::time::Duration;

impl Client {
    /// Deletes a group, and returns its ID. During the cluster's [retention period](Client::delete_retention),
    /// [`Client::undelete_group`] can undo this.
    ///
    /// # Errors
    /// Fails if the group could not be deleted. If the response is lost, the call returns `OUTCOME_UNKNOWN` and is not
    /// retried.
    pub async fn delete_group(&self, name: &str) -> Result<u64, ClientError> {
        Ok(self.delete_group_with(DeleteGroupRequest { name: name.to_owned(), purge: false }).await?.id)
    }

    /// Deletes a group and all its data immediately, and returns its ID. This cannot be undone.
    ///
    /// # Errors
    /// As for [`Client::delete_group`].
    pub async fn purge_group(&self, name: &str) -> Result<u64, ClientError> {
        Ok(self.delete_group_with(DeleteGroupRequest { name: name.to_owned(), purge: true }).await?.id)
    }

    /// Deletes a group, and also reports until when its data is retained.
    ///
    /// # Errors
    /// As for [`Client::delete_group`].
    pub async fn delete_group_with(
        &self,
        request: DeleteGroupRequest,
    ) -> Result<DeleteGroupResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.groups().delete(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner())
    }

    /// Returns a deleted group to service, with its ID, state, timers and log.
    ///
    /// # Errors
    /// Fails with `GROUP_NOT_FOUND` if the group is not retained, and with `UNDELETE_REFUSED` if its name has been used
    /// since.
    pub async fn undelete_group(&self, name: &str) -> Result<Group, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(UndeleteGroupRequest { name: name.to_owned() });
            async move { attempt.groups().undelete(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner();
        response.group.ok_or_else(|| ClientError::response_lost("the node's response contains no group"))
    }

    /// Returns the period for which the cluster retains deleted groups, after setting it to `new`, if given.
    ///
    /// # Errors
    /// Fails without the operator role. Setting fails above 30 days, and in a cluster that is not finalized.
    pub async fn delete_retention(&self, new: Option<Duration>) -> Result<Duration, ClientError> {
        let retention_ms = new.map(|new| u64::try_from(new.as_millis()).unwrap_or(u64::MAX));
        let run = |attempt: Attempt| {
            let request = attempt.request(DeleteRetentionRequest { retention_ms });
            async move { attempt.groups().delete_retention(request).await }
        };
        Ok(Duration::from_millis(
            self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner().retention_ms,
        ))
    }
}
