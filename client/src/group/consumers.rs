//! Manages consumers, which are named positions in a group's retained events.

use super::GroupHandle;
use crate::{
    ClientError, ListConsumersResponse,
    attempt::{Attempt, Call},
    retry::RetryPolicy,
};
use quorate_proto::v1::{
    AcknowledgeRequest, CreateConsumerRequest, DeleteConsumerRequest, ListConsumersRequest,
};

impl GroupHandle {
    /// Creates a consumer that starts with the oldest retained event, or else after the newest.
    ///
    /// The group retains every event until all its consumers have acknowledged it. Returns `false` if the consumer
    /// already existed, possibly from an attempt whose response was lost. Its position is then unchanged.
    ///
    /// # Errors
    /// Returns `EVENTS_NOT_RETAINED` if retention is disabled, and `CONSUMERS_FULL` at the limit of consumers.
    pub async fn create_consumer(&self, name: &str, from_oldest: bool) -> Result<bool, ClientError> {
        let request =
            CreateConsumerRequest { group: self.name().to_owned(), name: name.to_owned(), from_oldest };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.consumers().create(request).await }
        };
        Ok(self.open_client()?.call(self.consumer_change(), run).await?.into_inner().created)
    }

    /// Lists the consumers and their backlogs, with a linearizable read.
    ///
    /// # Errors
    /// Fails if the group does not exist, or no node can answer before the deadline.
    pub async fn list_consumers(&self) -> Result<ListConsumersResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(ListConsumersRequest { group: self.name().to_owned() });
            async move { attempt.consumers().list(request).await }
        };
        let call = Call { leader_only: false, ..self.client.leader_call(self.name(), RetryPolicy::Read) };
        Ok(self.open_client()?.call(call, run).await?.into_inner())
    }

    /// Acknowledges all events up to and including `cursor`. A cursor before the consumer's position has no effect.
    ///
    /// # Errors
    /// Returns `CONSUMER_NOT_FOUND`, or `CURSOR_UNKNOWN` if the cursor is not in the group's history.
    pub async fn acknowledge(&self, consumer: &str, cursor: &str) -> Result<(), ClientError> {
        let request = AcknowledgeRequest {
            group: self.name().to_owned(),
            name: consumer.to_owned(),
            cursor: cursor.to_owned(),
        };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.consumers().acknowledge(request).await }
        };
        self.open_client()?.call(self.consumer_change(), run).await.map(drop)
    }

    /// Deletes a consumer. Returns `false` if it did not exist, or was deleted by an attempt whose response was lost.
    ///
    /// # Errors
    /// Fails if the group does not exist, or its leader does not respond before the deadline.
    pub async fn delete_consumer(&self, name: &str) -> Result<bool, ClientError> {
        let request = DeleteConsumerRequest { group: self.name().to_owned(), name: name.to_owned() };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.consumers().delete(request).await }
        };
        Ok(self.open_client()?.call(self.consumer_change(), run).await?.into_inner().deleted)
    }

    fn consumer_change(&self) -> Call<'_> {
        self.client.leader_call(self.name(), RetryPolicy::FastIdempotent)
    }
}
