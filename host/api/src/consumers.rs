//! `quorate.v1.Consumers`.

use super::{ApiError, api::Api, asker::Asker, asks::asks, validate};
use quorate_proto::{
    entry::{ConsumerChange, ConsumerCommand},
    v1,
};
use quorate_replica::ports::ConsumerStatus;
use quorate_runtime::Deadline;
use tonic::{Request, Response, Status};

asks! {
    v1::CreateConsumerRequest => CreateConsumer untold of group, group by may_group;
    v1::DeleteConsumerRequest => DeleteConsumer untold of group, group by may_group;
    // These are too frequent for the audit log. `Asker::resolve` authorizes their group.
    v1::ListConsumersRequest => ListConsumers;
    v1::AcknowledgeRequest => Acknowledge;
}

impl Api {
    /// Returns whether the consumer changed.
    async fn change_consumer(
        &self,
        asker: &Asker,
        group: &str,
        name: &str,
        change: ConsumerChange,
        deadline: Deadline,
    ) -> Result<bool, ApiError> {
        let command = ConsumerCommand { name: validate::parse("name", name)?, change };
        let group = asker.resolve(group, deadline).await?;
        Ok(self.node.requests.change_consumer(group, command, deadline).await?)
    }
}

#[tonic::async_trait]
impl v1::consumers_server::Consumers for Api {
    async fn create(
        &self,
        request: Request<v1::CreateConsumerRequest>,
    ) -> Result<Response<v1::CreateConsumerResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let change = ConsumerChange::Create { from_oldest: request.from_oldest };
            let created =
                self.change_consumer(&asker, &request.group, &request.name, change, deadline).await?;
            Ok(v1::CreateConsumerResponse { created })
        })
        .await
    }

    async fn list(
        &self,
        request: Request<v1::ListConsumersRequest>,
    ) -> Result<Response<v1::ListConsumersResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let group = asker.resolve(&request.group, deadline).await?;
            let stream = self.node.requests.retained_events(group, deadline).await?;
            Ok(stream.map_or_else(Default::default, |stream| v1::ListConsumersResponse {
                consumers: stream.consumers().map(consumer).collect(),
                newest_cursor: stream.newest().to_string(),
            }))
        })
        .await
    }

    async fn acknowledge(
        &self,
        request: Request<v1::AcknowledgeRequest>,
    ) -> Result<Response<v1::AcknowledgeResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let change = ConsumerChange::Acknowledge(validate::parse("cursor", &request.cursor)?);
            self.change_consumer(&asker, &request.group, &request.name, change, deadline).await?;
            Ok(v1::AcknowledgeResponse {})
        })
        .await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteConsumerRequest>,
    ) -> Result<Response<v1::DeleteConsumerResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let change = ConsumerChange::Delete;
            let deleted =
                self.change_consumer(&asker, &request.group, &request.name, change, deadline).await?;
            Ok(v1::DeleteConsumerResponse { deleted })
        })
        .await
    }
}

fn consumer(status: ConsumerStatus) -> v1::Consumer {
    let ConsumerStatus { name, cursor, pending_events, pending_bytes, oldest_pending_ms } = status;
    let (name, cursor) = (name.to_string(), cursor.to_string());
    v1::Consumer { name, cursor, pending_events, pending_bytes, oldest_pending_ms }
}
